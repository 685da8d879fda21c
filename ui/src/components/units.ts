// Whole numbers with units, as fields show and accept them.

/** The size of each unit, largest first. The unit "" allows a number without one. */
export type Units = Record<string, number>;

export const COUNT: Units = { "": 1 };
export const BYTES: Units = { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, B: 1, "": 1 };
export const DURATION: Units = { d: 864e5, h: 36e5, min: 60_000, m: 60_000, s: 1000, ms: 1 };

/** The exact value in its largest unit. Empty if there is none. */
export function withUnit(value: number | null | undefined, units: Units): string {
  const unit = Object.entries(units).find(([, size]) => value && value % size === 0);
  if (!unit || !Number.isSafeInteger(value)) return String(value ?? "");
  return `${Number(value) / unit[1]} ${unit[0]}`.trim();
}

/** Undefined unless the text is a whole number with one of the units. Zero needs no unit. */
export function withoutUnit(text: string, units: Units): bigint | undefined {
  const [, digits, unit] = /^(-?\d+) *([a-zA-Z]*)$/.exec(text) ?? [];
  const size = text === "0" ? 1 : Object.entries(units).find(([name]) => name === unit)?.[1];
  return digits && size ? BigInt(digits) * BigInt(size) : undefined;
}
