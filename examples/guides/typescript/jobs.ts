import { once } from "node:events";
import { defineJob, Jobs, PermanentError } from "tanda-client";
import { until } from "./wait.ts";

const jobs = new Jobs();
const importRow = defineJob<{ row: number }>("import-row", { queue: "imports" });

async function cancelImport(tenant: string): Promise<boolean> {
  const filter = { fairnessKey: tenant, header: ["tanda-job:import-row"] };
  const live = await jobs.management.remove("imports", filter, { force: true, forgetKey: true });
  const dead = await jobs.management.remove("imports.dlq", filter, { forgetKey: true });
  return live.skipped + dead.skipped === 0;
}

/** Returns how many jobs the broker has dropped as duplicates. */
async function startImport(tenant: string): Promise<number> {
  let duplicates = 0;
  for (const row of [0, 1, 2]) {
    const sent = await jobs.send(importRow, { row }, { tenant, idempotencyKey: row });
    if (sent.duplicate) duplicates++;
  }
  return duplicates;
}

// The first row becomes a dead letter, the second one keeps running, and the third one waits.
let isRunning = false;
const handler = importRow.handle(async ({ row }, job) => {
  if (row === 0) throw new PermanentError("the row is invalid");
  isRunning = true;
  await once(job.signal, "abort");
});
await startImport("acme");
const worker = jobs.start([handler], { concurrency: 1 });
await until(async () => isRunning && (await jobs.list(importRow, "failed")).length > 0);
await startImport("globex");

if (await cancelImport("acme")) console.log("all jobs are gone");
for (const tenant of ["acme", "globex"]) {
  console.log(`duplicates of ${tenant}: ${await startImport(tenant)}`);
}
await worker.stop({ timeoutMs: 0 });
await jobs.close();
