// Finds the integers of a payload that a JavaScript number cannot hold.

import { toText } from "../core/bytes.js";
import type { Path } from "./encoding.js";

/** Every shorter integer is below 2^53. */
const DIGITS_MIN = 16;
const LONG_INTEGER = /(?<![\w".+-])-?\d{16,}(?![\d.eE])/g;

/** Returns the path of one such integer for each argument that has any. */
export function impreciseIntegers(payload: Uint8Array): Path[] {
  if (!hasLongNumber(payload)) return [];
  const text = toText(payload);
  // The parser of Node 20 does not show a number's text, so Infinity marks these integers.
  const marked = text.replace(LONG_INTEGER, (it) => (isPreserved(it) ? it : "1e999"));
  if (marked === text) return [];
  try {
    const paths = Object.entries(JSON.parse(marked)).map(([name, it]) => findMark(it, [name]));
    return paths.filter((it) => it !== undefined);
  } catch {
    // The job fails when its handler decodes the payload.
    return [];
  }
}

function hasLongNumber(payload: Uint8Array): boolean {
  let digits = 0;
  for (let index = 0; index < payload.length && digits < DIGITS_MIN; index++) {
    const byte = payload[index] as number;
    digits = byte >= 0x30 && byte <= 0x39 ? digits + 1 : 0;
  }
  return digits === DIGITS_MIN;
}

/** JavaScript writes a large number with rounded digits, which give the same number again. */
function isPreserved(text: string): boolean {
  const number = Number(text);
  return `${number}` === text || (Number.isFinite(number) && BigInt(number) === BigInt(text));
}

function findMark(value: unknown, path: Path): Path | undefined {
  if (typeof value !== "object" || value === null) return value === Infinity ? path : undefined;
  for (const [key, item] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
    const found = findMark(item, [...path, key]);
    if (found) return found;
  }
  return undefined;
}
