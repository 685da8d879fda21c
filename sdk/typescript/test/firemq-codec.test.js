import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeTimestampExtension, ExtData } from "@msgpack/msgpack";
import { Writer } from "../dist/esm/core/bytes.js";
import { widened } from "../dist/esm/firemq/msgpack.js";
import { Op, readFrame, writeFrame } from "../dist/esm/firemq/protocol.js";
import { parseUrl } from "../dist/esm/firemq/url.js";
import { hex, unhex, vectors } from "./support.js";

const { frames, malformed } = vectors("firemq");

/** Converts the notation of the vectors. */
function native(value) {
  if (Array.isArray(value)) return value.map(native);
  if (value === null || typeof value !== "object") return value;
  if ("$bin" in value) return unhex(value.$bin);
  if ("$ext" in value) {
    const [type, data] = value.$ext;
    return type === -1 ? decodeTimestampExtension(unhex(data)) : new ExtData(type, unhex(data));
  }
  return Object.fromEntries(
    (value.$map ?? Object.entries(value)).map((entry) => entry.map(native)),
  );
}

function encodeFrame(op, header, payload) {
  const output = new Writer();
  writeFrame(output, 65_536, op, widened(header), payload);
  return output.take().subarray(4);
}

for (const vector of frames) {
  test(`vector: ${vector.name}`, () => {
    const bytes = unhex(vector.frame).subarray(4);
    const op = Op[vector.op.replace(/_(.)/, (_, char) => char.toUpperCase())];
    const header = native(vector.header);
    for (const encoded of [bytes, encodeFrame(op, header, unhex(vector.payload))]) {
      const frame = readFrame(encoded);
      assert.deepEqual(
        [frame.op, frame.header.raw, hex(frame.payload)],
        [op, header, vector.payload],
      );
    }
    for (let size = 0; size < bytes.length - vector.payload.length / 2; size++) {
      assert.throws(() => readFrame(bytes.subarray(0, size)), { name: "ProtocolError" });
    }
  });
}

// A broker must refuse these frames. A client has a harmless reading of each, or never reads the field.
const TOLERATED = [
  "larger than 64 KiB before welcome",
  "a key that is a number",
  "a tag that is a float",
  "text that is not UTF-8",
  "a priority of 256",
  "a key of props that is no text",
  "headers with text that is not UTF-8",
  "a password that is a number",
  "caps with a number",
];

for (const { name, frame } of malformed) {
  test(`malformed: ${name}`, () => {
    const read = () => {
      const { header } = readFrame(unhex(frame).subarray(4));
      return [
        header.long("tag"),
        header.flag("multiple"),
        header.string("queue"),
        header.properties(),
        header.table("headers"),
      ];
    };
    if (TOLERATED.includes(name)) assert.doesNotThrow(read);
    else assert.throws(read);
  });
}

test("an integer above 32 bits is written as an integer", () => {
  assert.equal(hex(encodeFrame(1, { n: 2 ** 32 })), "010000000c81a16ecf0000000100000000");
  assert.throws(() => encodeFrame(1, { n: 2n ** 64n }), RangeError);
});

test("no header that a publisher can send makes a delivery unreadable", () => {
  const headers = `82a9${hex(Buffer.from("__proto__"))}81a16101a174d4ff00`;
  const { header } = readFrame(unhex(`3300000014${headers}`));
  assert.deepEqual(header.raw, { __proto_: { a: 1 }, t: new ExtData(-1, Uint8Array.of(0)) });
});

test("declared array lengths allocate nothing", () => {
  const header = "ddffffffff".repeat(1000);
  assert.throws(() => readFrame(unhex(`3300001388${header}`)), /4294967295 items/);
});

test("an oversized frame writes nothing", () => {
  const output = new Writer();
  assert.throws(() => writeFrame(output, 100, Op.publish, {}, new Uint8Array(95)), /101 bytes/);
  assert.equal(output.length, 0);
});

test("URLs have defaults, and their errors have no password", () => {
  const parts = (url) => Object.values(parseUrl(url)).slice(1);
  assert.deepEqual(parts("fire://h").toSpliced(2, 1), ["h", 5673, "/", "guest", "guest"]);
  assert.deepEqual(parts("fires://u:p%40@[::1]/a%2Fb").toSpliced(2, 1), [
    "[::1]",
    5674,
    "a/b",
    "u",
    "p@",
  ]);
  assert.deepEqual(parts("ws://u:p@h:80?vhost=dev"), [
    "h",
    80,
    "ws://h:80/fire?vhost=dev",
    "dev",
    "u",
    "p",
  ]);
  assert.equal(parseUrl("wss://h:443/x").href, "wss://h:443/x");
  for (const url of ["amqp://u:hunter2@h", "fire://u:hunter2@h:x", "fire://u:hunter2%@h"]) {
    assert.throws(
      () => parseUrl(url),
      (error) => !error.stack.includes("hunter2") && !error.cause,
    );
  }
});
