import { defineJob, Jobs, PermanentError } from "tanda-client";
import { until } from "./wait.ts";

/** Replaces an HTTP client. The URL's path is the status of the response. */
async function post(url: string): Promise<number> {
  return Number(url.slice(1));
}

const deliver = defineJob<{ url: string }>("deliver", {
  queue: "webhooks",
  attempts: 25,
  backoff: { initialMs: 5000, maxMs: 600_000 },
});
const handler = deliver.handle(async ({ url }, job) => {
  const status = await post(url);
  if (status === 429) return job.delivery.coolDown(30_000);
  if (status === 410) throw new PermanentError("the endpoint is gone");
  if (status >= 300) throw new Error(`HTTP ${status}`);
});

const jobs = new Jobs();
jobs.start([handler]);
for (const status of [410, 429, 503]) {
  const { id } = await jobs.send(deliver, { url: `/${status}` }, { tenant: status });
  const events = async () => (await jobs.management.show("webhooks", id)).history.events;
  await until(async () => (await events()).length > 0);
  console.log(`HTTP ${status}: ${(await events())[0]?.event}`);
}
await jobs.close();
