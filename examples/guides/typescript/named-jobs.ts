import { defineJob, Jobs } from "tanda-client";
import { signalWhen } from "./wait.ts";

const jobs = new Jobs();

const resize = defineJob<{ asset: string; width: number }>("resize", { queue: "media" });
const handler = resize.handle(({ asset, width }, job) => {
  console.log(`resizing ${asset} to ${width} for ${job.tenant}`);
});

const scan = defineJob<{ library: string }>("scan", {
  queue: "libraries",
  unique: ({ library }) => library,
});

jobs.queue("media", { rate: { limit: 10, perMs: 1000, each: "tenant" }, runningPerTenant: 4 });
await jobs.applyQueues(); // In a deployment.

await jobs.send(resize, { asset: "a1", width: 200 }, { tenant: "acme" });

const { handle } = await jobs.send(resize, { asset: "a2", width: 200 }, { track: true });
console.log((await jobs.status(handle)).state); // waiting
await jobs.cancel(handle);

const scans: string[] = [];
while (scans.length < 3) {
  scans.push((await jobs.send(scan, { library: "photos" }, { track: true })).handle);
}
const states = () => Promise.all(scans.map(async (it) => (await jobs.status(it)).state));
const scanner = jobs.start([scan.handle(() => {})]);
const latest = scans[2] as string;
const { state } = await jobs.wait(latest, { timeoutMs: 30_000 });
console.log("latest scan:", state);
await scanner.stop();

const libraries = Array.from({ length: 300 }, (_, index) => `${index}`);
await jobs.sendMany(libraries.map((library) => scan.entry({ library })));
console.log("waiting scans:", (await jobs.list(scan, "waiting")).length);

// A job without a key has no handle, so a dry run counts it.
const count = () => jobs.management.remove("media", { fairnessKey: "acme" }, { dryRun: true });
void signalWhen(async () => (await count()).matched === 0, "SIGTERM");

await jobs.run([handler], { concurrency: 8 });

console.log("tracked job:", (await jobs.status(handle)).state);
console.log("scans:", ...(await states()));
await jobs.close();
