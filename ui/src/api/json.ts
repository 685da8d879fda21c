// JSON whose integers keep all their digits, although a float holds only 53 bits.

/** Arithmetic sees the nearest float. Text and `JSON.stringify` get the exact digits. */
class LargeNumber extends Number {
  readonly #digits: string;

  constructor(digits: string) {
    super(digits);
    this.#digits = digits;
  }

  override toString() {
    return this.#digits;
  }

  toJSON() {
    return JSON.rawJSON(this.#digits);
  }
}

export function parseJson(text: string) {
  return JSON.parse(text, (_, value, { source }) =>
    typeof value === "number" && source && Math.abs(value) > Number.MAX_SAFE_INTEGER
      ? new LargeNumber(source)
      : value,
  );
}

export const exactNumber = (value: bigint): number => parseJson(String(value));
