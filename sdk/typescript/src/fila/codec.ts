// Fila's encoding primitives, as combinators from which `protocol.ts` builds every frame.

import { type Body, type Reader, toBytes, type Writer } from "../core/bytes.js";
import { integer } from "../core/errors.js";

/** Writing `undefined` writes the type's zero value, which selects the broker's default. */
export interface Codec<T> {
  read(input: Reader): T;
  /** `field` names the value in errors. */
  write(output: Writer, value: T | undefined, field: string): void;
}

/** The type that a codec reads. */
export type Decoded<C> = C extends Codec<infer T> ? T : never;

function uint(size: number): Codec<number> {
  const max = 256 ** size - 1;
  return {
    read: (input) => input.uint(size),
    write: (output, value = 0, field) => output.uint(size, integer(field, value, 0, max)),
  };
}

export const u8 = uint(1);
export const u16 = uint(2);
export const u32 = uint(4);

/** A count, duration or time. None of them reaches 2 ** 53, so they need no `bigint`. */
export const u64: Codec<number> = {
  read: (input) => input.uint(4) * 2 ** 32 + input.uint(4),
  write(output, value = 0, field) {
    integer(field, value, 0, Number.MAX_SAFE_INTEGER);
    output.uint(4, Math.floor(value / 2 ** 32));
    output.uint(4, value);
  },
};

export const bigU64: Codec<bigint> = {
  read: (input) => (BigInt(input.uint(4)) << 32n) | BigInt(input.uint(4)),
  write(output, value = 0n, field) {
    if (BigInt.asUintN(64, value) !== value) {
      throw new RangeError(`${field} is ${value}; use an unsigned bigint of 64 bits`);
    }
    output.uint(4, Number(value >> 32n));
    output.uint(4, Number(value & 0xffff_ffffn));
  },
};

export const i64: Codec<number> = convert(
  bigU64,
  (bits) => Number(BigInt.asIntN(64, bits)),
  (value) => BigInt.asUintN(64, BigInt(value)),
);

export const bool: Codec<boolean> = {
  read(input) {
    const byte = input.uint(1);
    if (byte > 1) throw input.invalid(`the boolean ${byte}`);
    return byte === 1;
  },
  write: (output, value) => output.uint(1, value ? 1 : 0),
};

function writeLength(output: Writer, size: number, length: number, field: string): void {
  const max = size === 2 ? 0xffff : 0xffff_ffff;
  if (length > max) throw new RangeError(`${field} has the length ${length}; the limit is ${max}`);
  output.uint(size, length);
}

function utf8(size: number): Codec<string> {
  return {
    read: (input) => input.string(input.uint(size)),
    write(output, value = "", field) {
      if (typeof value !== "string") {
        throw new TypeError(`${field} has the type ${typeof value}; pass a string`);
      }
      const bytes = /^[ -~]{0,64}$/.test(value) ? undefined : toBytes(value);
      writeLength(output, size, (bytes ?? value).length, field);
      if (bytes) output.bytes(bytes);
      else output.ascii(value);
    },
  };
}

export const string = utf8(2);
export const text = utf8(4);

export const bytes: Codec<Uint8Array> = {
  read: (input) => input.bytes(input.uint(4)),
  write(output, value: Body = "", field) {
    const body = toBytes(value);
    writeLength(output, 4, body.length, field);
    output.bytes(body);
  },
};

const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));
const UUID_GROUPS = [4, 2, 2, 2, 6];

export const uuid: Codec<string> = {
  read(input) {
    let id = "";
    for (const size of UUID_GROUPS) {
      if (id) id += "-";
      for (let i = 0; i < size; i++) id += HEX[input.uint(1)];
    }
    return id;
  },
  write(output, id = "") {
    const hex = id.replaceAll("-", "");
    for (let i = 0; i < 32; i += 8) output.uint(4, Number.parseInt(hex.slice(i, i + 8), 16));
  },
};

export function optional<T>(codec: Codec<T>): Codec<T | undefined> {
  return {
    read: (input) => (bool.read(input) ? codec.read(input) : undefined),
    write(output, value, field) {
      bool.write(output, value !== undefined, field);
      if (value !== undefined) codec.write(output, value, field);
    },
  };
}

/** A sequence whose count takes `size` bytes. */
export function list<T>(size: 2 | 4, item: Codec<T>): Codec<T[]> {
  return {
    read(input) {
      const items: T[] = [];
      for (let left = input.count(size); left > 0; left--) items.push(item.read(input));
      return items;
    },
    write(output, items = [], field) {
      writeLength(output, size, items.length, field);
      for (const each of items) item.write(output, each, field);
    },
  };
}

/** The given fields, in their order. */
export function struct<T extends object>(fields: { [K in keyof T]: Codec<T[K]> }): Codec<T> {
  const entries = Object.entries(fields) as [keyof T & string, Codec<T[keyof T & string]>][];
  return {
    read(input) {
      const value = {} as T;
      for (const [name, codec] of entries) value[name] = codec.read(input);
      return value;
    },
    write(output, value) {
      for (const [name, codec] of entries) codec.write(output, value?.[name], name);
    },
  };
}

const pair: Codec<[string, string]> = {
  read: (input) => [string.read(input), string.read(input)],
  write(output, strings, field) {
    for (const each of strings ?? []) string.write(output, each, field);
  },
};

export function record(size: 2 | 4): Codec<Record<string, string>> {
  return convert<[string, string][], Record<string, string>>(
    list(size, pair),
    Object.fromEntries,
    Object.entries,
  );
}

/** One byte that selects a name. A value that a later broker adds stays a number. */
export function choice<const T extends string>(...names: T[]): Codec<T> {
  return {
    read(input) {
      const index = input.uint(1);
      return names[index] ?? (index as never);
    },
    write(output, value, field) {
      const index = typeof value === "string" ? names.indexOf(value) : value;
      if (index === -1) throw new RangeError(`${field} is "${value}"; use ${names.join(", ")}`);
      u8.write(output, index, field);
    },
  };
}

/** Presents a wire type as another type. */
export function convert<W, T>(
  codec: Codec<W>,
  fromWire: (wire: W) => T,
  toWire: (value: T) => W,
): Codec<T> {
  return {
    read: (input) => fromWire(codec.read(input)),
    write(output, value, field) {
      codec.write(output, value === undefined ? undefined : toWire(value), field);
    },
  };
}
