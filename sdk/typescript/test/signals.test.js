// Real signals, each case in its own process.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

const PRELUDE = `
  import { mock } from "node:test";
  import { runWorkers } from "tanda-client";
  import { turn } from "./support.js";
  const stops = [];
  const ended = Promise.withResolvers();
  const stop = ({ timeoutMs }) => stops.push(timeoutMs);
  const worker = { done: ended.promise, subscriptionEnded: ended.promise, stop };
  const run = () => runWorkers([worker], { timeoutMs: 9 });
  // A signal to the own process arrives at once, and the next poll of the event loop handles it.
  const kill = (name) => process.kill(process.pid, name);
  const handle = () => turn().then(turn).then(turn);
  const send = (name) => handle(kill(name));
  mock.timers.enable({ apis: ["setTimeout"] });
`;

const CASES = {
  "a repeat counts once, whichever signal it is": [
    `run(); for (const name of ["SIGINT", "SIGINT", "SIGTERM", "SIGHUP"]) await send(name);`,
    [9],
  ],
  "a repeat counts once although a handler has blocked the event loop since": [
    `run(); await send("SIGINT"); kill("SIGINT"); mock.timers.tick(1000); await handle();`,
    [9],
  ],
  "a repeat does not end the process after the workers have stopped": [
    `const ran = run(); await send("SIGTERM"); ended.resolve(); await ran; await send("SIGTERM");`,
    [9],
  ],
  "SIGHUP stops each of two runs": [`run(); run(); await send("SIGHUP");`, [9, 9]],
  "SIGHUP is left to an earlier listener": [
    `process.once("SIGHUP", () => {}); run(); await send("SIGHUP");`,
    [],
  ],
  "SIGHUP is left to a later listener": [
    `run(); process.on("SIGHUP", () => {}); await send("SIGHUP");`,
    [],
  ],
  "another listener of SIGTERM changes nothing": [
    `process.on("SIGTERM", () => {}); run(); await send("SIGTERM");`,
    [9],
  ],
};

for (const [title, [code, expected]] of Object.entries(CASES)) {
  test(title, () => {
    const program = `${PRELUDE} ${code} process.stdout.write(JSON.stringify(stops));`;
    const options = { cwd: import.meta.dirname, encoding: "utf8", timeout: 60_000 };
    const result = spawnSync(process.execPath, ["--input-type=module", "-e", program], options);
    assert.deepEqual([result.signal, result.status], [null, 0], result.stderr);
    assert.deepEqual(JSON.parse(result.stdout), expected);
  });
}
