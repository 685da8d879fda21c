import assert from "node:assert/strict";
import { test } from "node:test";
import { Queues } from "../dist/esm/jobs/queues.js";
import { ManagementError } from "../dist/esm/management/errors.js";
import { turn } from "./support.js";

test("after a creation, a call does not share a read that began before it", async () => {
  const requests = [];
  const request = () => new Promise((resolve, reject) => requests.push({ resolve, reject }));
  const queues = new Queues({ queuePath: (queue) => queue, request });
  const missing = new ManagementError(404, "queue_not_found", "");
  const created = queues.creating("q", () => queues.read("q"));
  requests[0].reject(missing);
  await turn();
  const early = queues.read("q");
  requests[1].resolve();
  await turn();
  requests[2].reject(missing);
  requests[3]?.resolve({ max_attempts: 35 });
  const [, settings] = await Promise.all([assert.rejects(early, missing), created]);
  assert.deepEqual(settings, { max_attempts: 35 });
});
