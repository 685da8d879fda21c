import assert from "node:assert/strict";
import { test } from "node:test";
import { Dialer } from "../dist/esm/core/dialer.js";
import { ConnectionError } from "../dist/esm/core/errors.js";
import { FireError } from "../dist/esm/firemq/errors.js";
import { Recovery } from "../dist/esm/firemq/recovery.js";
import { Topology } from "../dist/esm/firemq/topology.js";
import { pauseClock } from "./support.js";

const { signal } = new AbortController();

// Each address lists its IP addresses, whose names select their behaviour.
for (const [expected, addresses, previous, known] of [
  ["dead 0, closed 250, up 250: up", ["dead+closed", "up"]],
  ["slow 0, up 1000, discard slow: up", ["slow", "up"]],
  ["up 250: up", ["nodns", "up"]],
  ["cached 0: cached", ["nodns"], undefined, [{ address: "nodns", ip: "cached" }]],
  ["b 0: b", ["a+b"], { address: "a+b", ip: "a" }],
  ["denied 0: 403", ["denied+up"]],
  ["electing 0, closed 0: 320", ["electing+closed"]],
  ["electing 0, dead 0, electing 1000: electing", ["electing+dead"]],
]) {
  test(`the dialer's schedule is ${expected}`, async (t) => {
    const advance = pauseClock(t);
    const events = [];
    const opener = {
      lookup: async (address) => (address === "nodns" ? new Promise(() => {}) : address.split("+")),
      discard: (ip) => events.push(`discard ${ip}`),
      async open(attempt, stop) {
        const { ip, isRepeat } = attempt;
        events.push(`${ip} ${performance.now()}`);
        attempt.accepted = ip === "slow";
        if (ip === "slow" || ip === "dead")
          await new Promise((resolve) => stop.addEventListener("abort", resolve));
        if (ip === "dead" || ip === "closed") throw new ConnectionError(ip);
        if (ip === "denied") throw new FireError(403, "");
        if (ip === "electing" && !isRepeat) throw new FireError(320, "");
        return ip;
      },
    };
    const dialer = new Dialer(opener, 10_000, previous, known);
    const outcome = dialer.dial(addresses, signal).catch((error) => error.code);
    await advance(250, 250, 250, 250);
    assert.equal(`${events.join(", ")}: ${await outcome}`, expected);
  });
}

test("the dialer overlaps a silent target with itself, a limited number of times", async (t) => {
  const advance = pauseClock(t);
  const starts = [];
  const opener = {
    silentRepeatsMax: 2,
    lookup: async () => ["balancer"],
    open(attempt) {
      starts.push(performance.now());
      attempt.accepted = true;
      return new Promise(() => {});
    },
  };
  void new Dialer(opener, 10_000).dial(["a"], signal);
  await advance(...Array(20).fill(250));
  assert.deepEqual(starts, [0, 1000, 2000]);
});

for (const [lost, seconds] of [
  [{ heartbeatMs: 30_000 }, 75],
  [{ heartbeatMs: 0 }, 105],
  [{ heartbeatMs: 1000, paused: true }, 105],
]) {
  test(`a lock ends a subscription ${seconds} s after ${JSON.stringify(lost)}`, async (t) => {
    const advance = pauseClock(t);
    const errors = [];
    const subscriber = {
      queue: "jobs",
      attach: () => Promise.reject(new FireError(405, "in use")),
      end: (error) => errors.push(error.message),
    };
    const recovery = new Recovery(new Topology(), {}, lost, { write() {} });
    await recovery.start([subscriber]);
    const retrying = recovery.retry(signal);
    await advance(1000 * seconds - 500);
    assert.deepEqual(errors, []);
    await advance(500);
    assert.equal(await retrying, true);
    assert.match(errors[0], new RegExp(`^405: in use; it was still locked ${seconds} s`));
  });
}

test("a missing queue is retried once", async (t) => {
  const advance = pauseClock(t);
  const attach = t.mock.fn(() => Promise.reject(new FireError(404, "")));
  const end = t.mock.fn();
  const recovery = new Recovery(new Topology(), {}, { heartbeatMs: 0 }, { write() {} });
  await recovery.start([{ queue: "jobs", attach, end }]);
  await Promise.all([recovery.retry(signal), advance(500)]);
  assert.deepEqual([attach.mock.callCount(), end.mock.callCount()], [2, 1]);
});
