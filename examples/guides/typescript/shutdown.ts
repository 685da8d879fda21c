import { setTimeout } from "node:timers/promises";
import { defineJob, Jobs } from "tanda-client";
import { signalWhen } from "./wait.ts";

let hasStarted = false;
async function writeRow(_row: number): Promise<void> {
  hasStarted = true;
  await setTimeout(10);
}

const jobs = new Jobs();
const exportRows = defineJob<{ rows: number }>("export", { queue: "exports" });
const handler = exportRows.handle(async ({ rows }, job) => {
  for (let row = 0; row < rows; row++) {
    job.signal.throwIfAborted();
    await writeRow(row);
  }
});

const { handle } = await jobs.send(exportRows, { rows: 1_000_000 }, { track: true });
// The second signal ends the grace period.
void signalWhen(async () => hasStarted, "SIGTERM", "SIGINT");

await jobs.run([handler], { concurrency: 16, graceMs: 20_000 });

console.log("after the shutdown:", (await jobs.status(handle)).state);
await jobs.close();
