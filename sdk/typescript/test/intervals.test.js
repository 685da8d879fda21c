import assert from "node:assert/strict";
import { test } from "node:test";
import { noop } from "../dist/esm/core/async.js";
import { Intervals } from "../dist/esm/core/intervals.js";
import { List } from "../dist/esm/core/list.js";
import { pauseClock } from "./support.js";

test("intervals that share a timer keep their own times", async (t) => {
  const advance = pauseClock(t);
  const intervals = new Intervals();
  const calls = [];
  const start = (name, ms) => intervals.start(ms, () => calls.push(name + performance.now()));
  const stopFirst = start("never", 30);
  await advance(10);
  const stopA = start("a", 30);
  await advance(10);
  start("b", 30);
  start("c", 70);
  stopFirst();
  await advance(10, 10, 10, 10, 10);
  stopA();
  await advance(10, 10, 10, 10);
  assert.deepEqual(calls, ["a40", "b50", "a70", "b80", "c90", "b110"]);
});

test("a blocked event loop causes one call, which can stop an overdue interval", async (t) => {
  const advance = pauseClock(t);
  const intervals = new Intervals();
  const calls = [];
  intervals.start(10, () => {
    calls.push("a");
    stopB();
  });
  const stopB = intervals.start(10, () => calls.push("b"));
  performance.now.mock.mockImplementation(() => 1000);
  await advance(10);
  assert.deepEqual(calls, ["a"]);
});

test("after close, a timer ends with its last interval", () => {
  const countTimers = () =>
    process.getActiveResourcesInfo().filter((it) => it === "Timeout").length;
  const others = countTimers();
  const intervals = new Intervals();
  intervals.start(60_000, noop)();
  const stop = intervals.start(70_000, noop);
  assert.equal(countTimers() - others, 2);
  intervals.close();
  assert.equal(countTimers() - others, 1);
  stop();
  intervals.start(60_000, noop)();
  assert.equal(countTimers() - others, 0);
});

test("a list can lose any value, also twice or during an iteration", () => {
  for (const removed of ["a", "b", "c", "ba", "bc", "cab"]) {
    const list = new List();
    const removers = Object.fromEntries([..."abc"].map((it) => [it, list.add(it)]));
    const isKept = (it) => !removed.includes(it);
    const visited = [];
    for (const value of list) {
      visited.push(value);
      for (const it of removed + removed) removers[it]();
    }
    assert.deepEqual(visited, ["a", ...[..."bc"].filter(isKept)]);
    list.add("d");
    assert.deepEqual([...list], [..."abcd"].filter(isKept));
  }
});
