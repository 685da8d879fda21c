import { readFileSync } from "node:fs";

export const hex = (bytes) => Buffer.from(bytes).toString("hex");
export const unhex = (text) => new Uint8Array(Buffer.from(text, "hex"));

/** Lets pending promises and writes finish. */
export const turn = () => new Promise((resolve) => setImmediate(resolve));

export function vectors(protocol) {
  const text = readFileSync(
    new URL(`../../../test-vectors/${protocol}/frames.json`, import.meta.url),
    "utf8",
  );
  // JSON.parse would round the integers of 64 bits.
  const marked = text.replace(/"(?:[^"\\]|\\.)*"|-?\d{17,}/g, (token) =>
    token[0] === '"' ? token : `{"$long":"${token}"}`,
  );
  return JSON.parse(marked, (_, value) => (value?.$long ? BigInt(value.$long) : value));
}

/** An in-memory transport. `sent` has the client's frames, without their length prefixes. */
export function fakeSocket() {
  const socket = {
    sent: [],
    buffered: 0,
    dial(_, onOpen) {
      onOpen();
      return socket;
    },
    write(frames) {
      for (let rest = Buffer.from(frames); rest.length > 0; ) {
        const end = 4 + rest.readUInt32BE();
        socket.sent.push(rest.subarray(4, end));
        rest = rest.subarray(end);
      }
    },
    close() {},
  };
  return socket;
}

/** Yields copies of `bytes` with one byte changed. */
export function* mutations(bytes) {
  for (let index = 0; index < bytes.length; index++) {
    for (const value of [0, 0xdd, 0xff]) yield bytes.with(index, value);
  }
}
