import { readFileSync } from "node:fs";

export const TIMEOUTS = { requestTimeoutMs: 60_000, tcpKeepaliveMs: 0 };

export const hex = (bytes) => Buffer.from(bytes).toString("hex");
export const unhex = (text) => new Uint8Array(Buffer.from(text, "hex"));

/** Lets pending promises and writes finish. */
export const turn = () => new Promise((resolve) => setImmediate(resolve));

/** Takes turns of the event loop until `condition` holds. */
export async function until(condition) {
  const deadline = Date.now() + 60_000;
  while (!condition()) {
    if (Date.now() > deadline) throw new Error(`this never held: ${condition}`);
    await turn();
  }
}

/** Stops the timers and the clock of leases. Returns a function that advances them, step by step. */
export function pauseClock(t) {
  let now = 0;
  t.mock.timers.enable({ apis: ["setInterval", "setTimeout"] });
  t.mock.method(performance, "now", () => now);
  // An in-memory exchange takes a fixed number of turns, however busy the machine is.
  const settle = async () => {
    for (let count = 0; count < 10; count++) await turn();
  };
  return async (...stepsMs) => {
    for (const ms of stepsMs) {
      await settle();
      now += ms;
      t.mock.timers.tick(ms);
    }
    await settle();
  };
}

export function vectors(protocol) {
  const text = readFileSync(
    new URL(`../../../test-vectors/${protocol}/frames.json`, import.meta.url),
    "utf8",
  );
  // A number would round the integers of 64 bits.
  return JSON.parse(text, (_, it, { source }) =>
    /^-?\d{17,}$/.test(source) ? BigInt(source) : it,
  );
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
      for (let rest = Buffer.from(frames); rest.length > 0;) {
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
