// Reads the integers of a payload that a JavaScript number cannot hold.

import { isContainer } from "./path.js";

/** Every smaller integer is below 2^53, including a time in microseconds. */
const LONG_INTEGER = /[:,[]\s*-?(?:9\d{15}|\d{17,})\s*[,\]}]/;

/** Like `JSON.parse`, but an integer that a number would round becomes a `bigint`. */
export function parseExact(text: string): unknown {
  // A reviver is slow, and most long numbers are fractions or IDs in strings.
  return LONG_INTEGER.test(text) ? JSON.parse(text, revive) : JSON.parse(text);
}

/** Like `parseExact`, and `rounded` is the first argument that has a `bigint`. */
export function parseArguments(text: string): { json: unknown; rounded?: string } {
  if (!LONG_INTEGER.test(text)) return { json: JSON.parse(text) };
  const json = JSON.parse(text, revive);
  return { json, rounded: Object.entries(json ?? {}).find(([, it]) => hasBigInt(it))?.[0] };
}

/** Returns the integer that the payload had, if `parseExact` has made it a number. */
export function toBigInt(value: unknown): bigint | undefined {
  return typeof value === "number" && /^-?\d+$/.test(`${value}`) ? BigInt(`${value}`) : undefined;
}

/** A large float is written with rounded digits, which give the same number again. */
function revive(_: string, value: unknown, { source = "" }: { source?: string } = {}): unknown {
  if (typeof value !== "number" || Number.isSafeInteger(value)) return value;
  return `${value}` !== source && /^-?\d+$/.test(source) ? BigInt(source) : value;
}

export function hasBigInt(value: unknown): boolean {
  return isContainer(value) ? Object.values(value).some(hasBigInt) : typeof value === "bigint";
}
