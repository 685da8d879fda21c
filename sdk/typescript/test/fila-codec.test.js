import assert from "node:assert/strict";
import { test } from "node:test";
import { Reader, Writer } from "../dist/esm/core/bytes.js";
import { ProtocolError } from "../dist/esm/core/errors.js";
import { FilaError } from "../dist/esm/fila/errors.js";
import * as wire from "../dist/esm/fila/protocol.js";
import { Reassembly } from "../dist/esm/fila/reassembly.js";
import { hex, unhex, vectors } from "./support.js";

const { frames, malformed } = vectors("fila");

const codecs = new Map([
  [wire.Op.delivery, wire.delivery],
  [wire.Op.credit, wire.credit],
  [wire.Op.error, wire.error],
  [wire.Op.disconnect, wire.ping.request],
  [wire.Op.cancelConsume, wire.ping.request],
]);
for (const call of Object.values(wire)) {
  if (call.replyOp) codecs.set(call.op, call.request).set(call.replyOp, call.reply);
}

// The numbers of the names that the vectors use, from the specification.
const NUMBERS = {
  header: 0,
  fairnessKey: 1,
  attribute: 2,
  idempotencyKey: 3,
  payloadHash: 4,
  headersHash: 5,
  shared: 0,
  unthrottled: 1,
  unordered: 1,
  reject: 0,
  park: 1,
  committed: 0,
  fast: 1,
  default: 0,
  fixed: 2,
  exponential: 3,
  key: 2,
  all: 0,
  unclassified: 1,
  enabled: 0,
  paused: 1,
  disabled: 2,
  up: 0,
  unreachable: 1,
  draining: 2,
  none: 0,
};

/** The scalars of a decoded body, in wire order and in the notation of the vectors. */
function decodedLeaves(value, name, opcode) {
  if (opcode === "UpdateQueue" && /^on[A-Z]/.test(name)) {
    return [value === undefined ? 0 : value === null ? 2 : 1, value ?? ""];
  }
  if (value instanceof Uint8Array) return [hex(value)];
  if (name === "errno") return [value === 0 ? "Ok" : new FilaError(value, "").code];
  if (name === "id") return [value.replaceAll("-", "")];
  if (name === "shared") return [Number(value)];
  if (["headers", "metadata", "entries"].includes(name)) return Object.entries(value).flat();
  if (typeof value !== "object") return [value ?? null];
  return Object.entries(value).flatMap(([key, item]) => decodedLeaves(item, key, opcode));
}

const leaves = (value) =>
  value && typeof value === "object" ? Object.values(value).flatMap(leaves) : [value];

for (const { name, opcode, number, request_id, frame, fields } of frames) {
  test(`vector: ${name}`, () => {
    const codec = codecs.get(Number(number));
    const body = unhex(frame).subarray(10);
    const value = codec.read(new Reader(body));
    const expected = leaves(fields);
    const actual = decodedLeaves(value, "", opcode).map((leaf, index) =>
      typeof expected[index] === "number" ? Number(NUMBERS[leaf] ?? leaf) : leaf,
    );
    assert.deepEqual(actual, expected);

    const output = new Writer();
    wire.writeFrames(output, 2 ** 24, Number(number), request_id, wire.encode(codec, value));
    assert.equal(hex(output.take()), frame);

    assert.deepEqual(codec.read(new Reader(Uint8Array.of(...body, 7))), value);
    for (let size = 0; size < body.length; size++) {
      assert.throws(() => codec.read(new Reader(body.subarray(0, size))), ProtocolError);
    }
  });
}

for (const { name, opcode, body } of malformed) {
  test(`malformed: ${name}`, () => {
    const codec = codecs.get(Number(frames.find((frame) => frame.opcode === opcode).number));
    assert.throws(() => codec.read(new Reader(unhex(body))), ProtocolError);
  });
}

test("a value that does not fit names its field, and leaves no bytes behind", () => {
  const encode = (fields) => wire.encode(wire.enqueue.item, { queue: "q", payload: "", ...fields });
  const plain = hex(encode());
  assert.throws(() => encode({ weight: -1 }), /RangeError: weight is -1/);
  assert.throws(
    () => encode({ fairnessKey: "é".repeat(40_000) }),
    /fairnessKey has the length 80000/,
  );
  assert.throws(
    () => encode({ headers: { a: 1 } }),
    /TypeError: headers\["a"\] has the type number/,
  );
  assert.throws(() => encode({ payload: {} }), TypeError);
  assert.equal(hex(encode()), plain);
});

test("continuation frames carry a body in parts", () => {
  const body = Uint8Array.from({ length: 25 }, (_, index) => index);
  const output = new Writer();
  wire.writeFrames(output, 16, 0x10, 9, body);
  const input = new Reader(output.take());
  const reassembly = new Reassembly();
  const results = [];
  while (input.remaining > 0) {
    const frame = input.bytes(input.uint(4));
    results.push(reassembly.add(frame[0], 9, frame.subarray(6), frame[1] === 1));
  }
  assert.deepEqual(results, [undefined, undefined, body]);
});

test("unfinished replies are limited", () => {
  const reassembly = new Reassembly();
  for (let id = 1; id <= 64; id++) reassembly.add(0x11, id, Uint8Array.of(1), true);
  assert.throws(() => reassembly.add(0x14, 1, Uint8Array.of(1), false), /changed its opcode/);
  assert.throws(() => reassembly.add(0x11, 65, Uint8Array.of(1), true), /unfinished replies/);
});
