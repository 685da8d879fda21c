// The layout of FireMQ frames.

import { EMPTY, Reader, type Writer } from "../core/bytes.js";
import { ProtocolError } from "../core/errors.js";
import type { Properties, Table } from "./model.js";
import { decode, encode, isTable, widen } from "./msgpack.js";

export const Op = {
  hello: 0x01,
  welcome: 0x02,
  ping: 0x03,
  pong: 0x04,
  close: 0x05,
  ok: 0x06,
  error: 0x07,
  flow: 0x08,
  declareExchange: 0x10,
  deleteExchange: 0x11,
  declareQueue: 0x12,
  deleteQueue: 0x13,
  purgeQueue: 0x14,
  bind: 0x15,
  unbind: 0x16,
  publish: 0x20,
  confirm: 0x21,
  return: 0x22,
  subscribe: 0x30,
  unsubscribe: 0x31,
  credit: 0x32,
  deliver: 0x33,
  cancelled: 0x34,
  ack: 0x35,
  nack: 0x36,
  get: 0x37,
  getOk: 0x38,
} as const;

const PREFIX_BYTES = 5;
const HEADER_BYTES_MAX = 4 * 1024 * 1024;

const PROPERTIES = Object.entries({
  contentType: "content_type",
  contentEncoding: "content_encoding",
  correlationId: "correlation_id",
  replyTo: "reply_to",
  expiration: "expiration",
  messageId: "message_id",
  timestamp: "timestamp",
  type: "type",
  userId: "user_id",
  appId: "app_id",
  priority: "priority",
}) as [keyof Properties, string][];
const NUMERIC_PROPERTIES = ["expiration", "timestamp", "priority"];

/** Typed access to a received map. An absent field has its zero value, and a wrong type throws. */
export class Fields {
  readonly raw: Table;

  constructor(raw: Table) {
    this.raw = raw;
  }

  /** An unsigned integer with all 64 bits. */
  long(name: string): number | bigint {
    const value = this.raw[name] ?? 0;
    const isInteger =
      typeof value === "bigint" || (typeof value === "number" && Number.isInteger(value));
    return isInteger && value >= 0 ? value : wrongType(name, "an unsigned integer");
  }

  uint(name: string): number {
    return Number(this.long(name));
  }

  string(name: string): string {
    const value = this.raw[name] ?? "";
    return typeof value === "string" ? value : wrongType(name, "a string");
  }

  flag(name: string): boolean {
    const value = this.raw[name] ?? false;
    return typeof value === "boolean" ? value : wrongType(name, "a boolean");
  }

  table(name: string): Table {
    const value = this.raw[name] ?? {};
    return isTable(value) ? value : wrongType(name, "a map");
  }

  properties(): Properties {
    const properties: Record<string, string | number> = {};
    if (!this.raw.props) return properties;
    const props = new Fields(this.table("props"));
    for (const [name, key] of PROPERTIES) {
      if (props.raw[key] === undefined) continue;
      properties[name] = NUMERIC_PROPERTIES.includes(key) ? props.uint(key) : props.string(key);
    }
    return properties;
  }
}

function wrongType(name: string, expected: string): never {
  throw new ProtocolError(`the broker sent a field "${name}" that is not ${expected}`);
}

export interface Frame {
  op: number;
  header: Fields;
  payload: Uint8Array;
}

/** Decodes a frame without its length prefix. */
export function readFrame(frame: Uint8Array): Frame {
  const input = new Reader(frame);
  const op = input.uint(1);
  const size = input.uint(4);
  if (size > HEADER_BYTES_MAX) throw input.invalid(`a header of ${size} bytes`);
  const header = size === 0 ? {} : decode(input.bytes(size));
  if (!isTable(header)) throw input.invalid("a header that is not a map");
  return { op, header: new Fields(header), payload: input.bytes() };
}

/** Writes a frame with its length prefix. If it throws, it has written nothing. */
export function writeFrame(
  output: Writer,
  maxFrame: number,
  op: number,
  header: object,
  payload = EMPTY,
): void {
  const encoded = encode(header);
  const size = PREFIX_BYTES + encoded.length + payload.length;
  if (size > maxFrame) {
    throw new RangeError(
      `the frame has ${size} bytes, but the broker accepts ${maxFrame}; send less`,
    );
  }
  output.uint(4, size);
  output.uint(1, op);
  output.uint(4, encoded.length);
  output.bytes(encoded);
  output.bytes(payload);
}

export function wireProperties(properties: Properties): object {
  return Object.fromEntries(PROPERTIES.map(([name, key]) => [key, widen(properties[name])]));
}
