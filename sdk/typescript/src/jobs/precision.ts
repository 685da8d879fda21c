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

/** Tests each range of `DIGITS_MIN` bytes from its end, which skips most bytes of a text. */
function hasLongNumber(payload: Uint8Array): boolean {
  for (let start = 0; start + DIGITS_MIN <= payload.length; ) {
    let index = start + DIGITS_MIN - 1;
    while (index >= start && isDigit(payload[index] as number)) index--;
    if (index < start) return true;
    start = index + 1;
  }
  return false;
}

function isDigit(byte: number): boolean {
  return byte >= 0x30 && byte <= 0x39;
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
