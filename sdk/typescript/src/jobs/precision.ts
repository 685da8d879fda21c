// Finds the integers of a payload that a JavaScript number cannot hold.

import { toText } from "../core/bytes.js";
import type { Path } from "./encoding.js";

/** Every shorter integer is below 2^53. */
const DIGITS_MIN = 16;
const LONG_INTEGER = /(?<![\w".+-])-?\d{16,}(?![\d.eE])/g;
const IMPRECISE = Symbol();

/** Returns the path of one such integer for each argument that has any. */
export function impreciseIntegers(payload: Uint8Array): Path[] {
  if (!hasLongNumber(payload)) return [];
  const text = toText(payload);
  // A reviver is slow, and most long numbers are fractions, times or IDs in strings.
  if (!text.match(LONG_INTEGER)?.some(isImprecise)) return [];
  try {
    const args = JSON.parse(text, (_, it, { source }) => (isImprecise(source) ? IMPRECISE : it));
    const paths = Object.entries(args).map(([name, it]) => reversePath(name, it)?.reverse());
    return paths.filter((it) => it !== undefined);
  } catch {
    // The job fails when its handler decodes the payload.
    return [];
  }
}

/** Tests each range of `DIGITS_MIN` bytes from its end, which skips most bytes of a text. */
function hasLongNumber(payload: Uint8Array): boolean {
  for (let start = 0; start + DIGITS_MIN <= payload.length;) {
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
function isImprecise(source = ""): boolean {
  const number = Number(source);
  if (!/^-?\d+$/.test(source) || `${number}` === source) return false;
  return !Number.isFinite(number) || BigInt(number) !== BigInt(source);
}

function reversePath(key: Path[number], value: unknown): Path | undefined {
  if (typeof value !== "object" || value === null) return value === IMPRECISE ? [key] : undefined;
  for (const [inner, item] of Array.isArray(value) ? value.entries() : Object.entries(value)) {
    const path = reversePath(inner, item);
    path?.push(key);
    if (path) return path;
  }
  return undefined;
}
