// Fila's encoding primitives, as combinators from which `protocol.ts` builds every frame.

import { type Body, type Reader, toBytes, type Writer } from "../core/bytes.js";
import { integer } from "../core/errors.js";

/** Writing `undefined` writes the type's zero value, which selects the broker's default. */
export interface Codec<T> {
  read(input: Reader): T;
  /** `field` names the value in errors. */
  write(output: Writer, value: T | undefined, field: string): void;
}

export type Encoder<T> = Pick<Codec<T>, "write">;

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

function isShortAscii(text: string): boolean {
  if (text.length > 64) return false;
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 0x7f) return false;
  return true;
}

function utf8(size: number): Codec<string> {
  return {
    read: (input) => input.string(input.uint(size)),
    write(output, value = "", field) {
      if (typeof value !== "string") {
        throw new TypeError(`${field} has the type ${typeof value}; pass a string`);
      }
      const bytes = isShortAscii(value) ? undefined : toBytes(value);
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

/** A `u64` that is only compared, which is faster as bytes than as a `bigint`. */
export const id64: Codec<Uint8Array> = {
  read: (input) => input.bytes(8),
  write: (output, value = new Uint8Array(8)) => output.bytes(value),
};

const HEX = "0123456789abcdef";
/** Where the two digits of each byte are in the text of a UUID. */
const UUID_OFFSETS = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34];
const uuidCodes = Array.from({ length: 36 }, () => "-".charCodeAt(0));

function hexDigit(code: number): number {
  return (code & 0xf) + (code > 0x39 ? 9 : 0);
}

// Character codes avoid some twenty intermediate strings for each message.
export const uuid: Codec<string> = {
  read(input) {
    for (const at of UUID_OFFSETS) {
      const byte = input.uint(1);
      uuidCodes[at] = HEX.charCodeAt(byte >> 4);
      uuidCodes[at + 1] = HEX.charCodeAt(byte & 0xf);
    }
    return String.fromCharCode(...uuidCodes);
  },
  write(output, id = "") {
    for (const at of UUID_OFFSETS) {
      output.uint(1, 16 * hexDigit(id.charCodeAt(at)) + hexDigit(id.charCodeAt(at + 1)));
    }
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

/** A last field that the peer may omit. */
export function trailing<T>(codec: Codec<T>): Codec<T | undefined> {
  return {
    read: (input) => (input.remaining > 0 ? codec.read(input) : undefined),
    write(output, value, field) {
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
  write(output, [name, value] = ["", ""], field) {
    string.write(output, name, field);
    // Only an error needs the longer description.
    string.write(output, value, typeof value === "string" ? field : `${field}["${name}"]`);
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
