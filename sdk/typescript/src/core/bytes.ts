import { ProtocolError } from "./errors.js";

/** A message body. A string is sent as UTF-8. */
export type Body = Uint8Array | string;

export const EMPTY: Uint8Array = new Uint8Array(0);

const SLAB_BYTES = 64 * 1024;
const encoder = new TextEncoder();
const lenientDecoder = new TextDecoder();
const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export function toBytes(body: Body): Uint8Array {
  if (typeof body === "string") return encoder.encode(body);
  if (ArrayBuffer.isView(body) && body.length === body.byteLength) return body;
  throw new TypeError(`the body has the type ${typeof body}; pass a Uint8Array or a string`);
}

export function toText(bytes: Uint8Array): string {
  return lenientDecoder.decode(bytes);
}

export function concat(chunks: Uint8Array[]): Uint8Array {
  const joined = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0));
  let offset = 0;
  for (const chunk of chunks) {
    joined.set(chunk, offset);
    offset += chunk.length;
  }
  return joined;
}

/** Appends big-endian values to slabs. Bytes that `take` returned are never overwritten. */
export class Writer {
  #slab = EMPTY;
  #start = 0;
  #end = 0;

  get length(): number {
    return this.#end - this.#start;
  }

  /** Appends an unsigned integer of `size` bytes, at most 4. */
  uint(size: number, value: number): void {
    const at = this.#reserve(size);
    for (let i = 0; i < size; i++) this.#slab[at + i] = value >>> (8 * (size - 1 - i));
  }

  bytes(bytes: Uint8Array): void {
    const at = this.#reserve(bytes.length);
    this.#slab.set(bytes, at);
  }

  /** Appends a string of ASCII characters, which is much faster than `TextEncoder` if short. */
  ascii(text: string): void {
    const at = this.#reserve(text.length);
    for (let i = 0; i < text.length; i++) this.#slab[at + i] = text.charCodeAt(i);
  }

  /** Removes and returns what was appended. */
  take(): Uint8Array {
    const taken = this.#slab.subarray(this.#start, this.#end);
    this.#start = this.#end;
    if (this.#slab.length > 4 * SLAB_BYTES) {
      this.#slab = EMPTY;
      this.#start = this.#end = 0;
    }
    return taken;
  }

  #reserve(size: number): number {
    if (this.#end + size > this.#slab.length) {
      const slab = new Uint8Array(2 * this.length + size + SLAB_BYTES);
      slab.set(this.#slab.subarray(this.#start, this.#end));
      this.#slab = slab;
      this.#end = this.length;
      this.#start = 0;
    }
    this.#end += size;
    return this.#end - size;
  }
}

/** Reads big-endian values, and throws `ProtocolError` at the end of the input. */
export class Reader {
  readonly #bytes: Uint8Array;
  #offset = 0;
  // A decoded item takes far more memory than its bytes, so the frame limit is not enough.
  #itemsLeft = 2 ** 22;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get remaining(): number {
    return this.#bytes.length - this.#offset;
  }

  /** Reads an unsigned integer of `size` bytes. It is rounded above 2 ** 53. */
  uint(size: number): number {
    let value = 0;
    for (let i = this.skip(size); i < this.#offset; i++) {
      value = value * 256 + (this.#bytes[i] as number);
    }
    return value;
  }

  /** Reads the length of a collection. */
  count(size: number): number {
    const count = this.uint(size);
    this.#itemsLeft -= count;
    if (count > this.remaining || this.#itemsLeft < 0) throw this.invalid(`${count} items`);
    return count;
  }

  bytes(size = this.remaining): Uint8Array {
    return this.#bytes.subarray(this.skip(size), this.#offset);
  }

  string(size: number): string {
    const start = this.skip(size);
    // TextDecoder has a high fixed cost, and most strings are short names.
    let text = "";
    for (let i = start; size <= 32 && i < this.#offset; i++) {
      const byte = this.#bytes[i] as number;
      if (byte > 0x7f) break;
      text += String.fromCharCode(byte);
    }
    if (text.length === size) return text;
    try {
      return strictDecoder.decode(this.#bytes.subarray(start, this.#offset));
    } catch {
      throw this.invalid("a string that is not UTF-8");
    }
  }

  /** Advances by `size` bytes and returns the previous offset. */
  skip(size: number): number {
    if (size > this.remaining) throw this.invalid(`a truncated value of ${size} bytes`);
    this.#offset += size;
    return this.#offset - size;
  }

  invalid(what: string): ProtocolError {
    return new ProtocolError(`the broker sent ${what} near offset ${this.#offset} of a frame`);
  }
}
