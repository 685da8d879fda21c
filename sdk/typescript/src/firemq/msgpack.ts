// MessagePack for frame headers, with the limits and integer types that the library lacks.

import {
  Decoder,
  decodeTimestampExtension,
  Encoder,
  ExtData,
  ExtensionCodec,
  encodeTimestampExtension,
} from "@msgpack/msgpack";
import { Reader, toText } from "../core/bytes.js";
import type { Table } from "./model.js";

const DEPTH_MAX = 64;

// A publisher controls the headers. If one of them failed to decode, the message would end every
// connection that it is delivered to. The library throws on a bad timestamp and on `__proto__`.
const extensionCodec = new ExtensionCodec();
extensionCodec.register({
  type: -1,
  encode: encodeTimestampExtension,
  decode: (data) =>
    [4, 8, 12].includes(data.length) ? decodeTimestampExtension(data) : new ExtData(-1, data),
});
const keyDecoder = {
  canBeCached: (length: number) => length === "__proto__".length,
  decode: (bytes: Uint8Array, offset: number, length: number) =>
    toText(bytes.subarray(offset, offset + length)).replace("__proto__", "__proto_"),
};
const decoder = new Decoder({
  extensionCodec,
  keyDecoder,
  mapKeyConverter: String,
  useBigInt64: true,
});
const encoder = new Encoder({
  extensionCodec,
  ignoreUndefined: true,
  useBigInt64: true,
  maxDepth: DEPTH_MAX,
});

/** Encodes a header. The result is valid until the next call. */
export function encode(header: object): Uint8Array {
  return encoder.encodeSharedRef(header);
}

export function decode(bytes: Uint8Array): unknown {
  const hasLongs = scan(new Reader(bytes), 0);
  const value = decoder.decode(bytes);
  return hasLongs ? mapLeaves(value, narrow) : value;
}

/** Copies a table for `encode`, which would write an integer above 32 bits as a float. */
export function widened(table: Table | undefined): Table | undefined {
  return table && (mapLeaves(table, widen) as Table);
}

export function widen(value: unknown): unknown {
  if (typeof value === "bigint" && (value < -(2n ** 63n) || value >= 2n ** 64n)) {
    throw new RangeError(`the integer ${value} does not fit 64 bits; send it as a string`);
  }
  const isLong = typeof value === "number" && (value >= 2 ** 32 || value < -(2 ** 31));
  return isLong && Number.isSafeInteger(value) ? BigInt(value) : value;
}

function narrow(value: unknown): unknown {
  return typeof value === "bigint" && Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

export function isTable(value: unknown): value is Table {
  const isObject = Object.prototype.toString.call(value) === "[object Object]";
  return isObject && !(value instanceof ExtData);
}

function mapLeaves(value: unknown, map: (leaf: unknown) => unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => mapLeaves(item, map));
  if (!isTable(value)) return map(value);
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, mapLeaves(item, map)]),
  );
}

/**
 * Skips one value, and returns whether it has a 64-bit integer. The library allocates each array
 * at its declared length, so it must see only input whose lengths and depth are checked.
 */
function scan(input: Reader, depth: number): boolean {
  const type = input.uint(1);
  let items = 0;
  if (type >= 0x80 && type <= 0x9f) items = (type & 0xf) * (type < 0x90 ? 2 : 1);
  else if (type >= 0xa0 && type <= 0xbf) input.skip(type & 0x1f);
  else if (type >= 0xc4 && type <= 0xc6) input.skip(input.uint(1 << (type - 0xc4)));
  else if (type >= 0xc7 && type <= 0xc9) input.skip(input.uint(1 << (type - 0xc7)) + 1);
  else if (type >= 0xca && type <= 0xd3) input.skip(1 << (type & 3));
  else if (type >= 0xd4 && type <= 0xd8) input.skip((1 << (type - 0xd4)) + 1);
  else if (type >= 0xd9 && type <= 0xdb) input.skip(input.uint(1 << (type - 0xd9)));
  else if (type >= 0xdc && type <= 0xdf)
    items = input.count(2 << (type & 1)) * (type < 0xde ? 1 : 2);
  if (items > 0 && depth >= DEPTH_MAX) throw input.invalid(`over ${DEPTH_MAX} levels of nesting`);
  let hasLongs = type === 0xcf || type === 0xd3;
  while (items-- > 0) hasLongs = scan(input, depth + 1) || hasLongs;
  return hasLongs;
}
