// The code of docs/guides/costs.md.

import { defineJob, Jobs } from "tanda-client";
import { until } from "./wait.ts";

const summarize = defineJob<{ document: string }>("summarize", { queue: "llm" });
const jobs = new Jobs();

await jobs.management.ensureQueue("llm", {
  "cost-header": "tanda-cost",
  throttles: [
    { name: "tpm", max_deliveries: 200_000, window_ms: 60_000, counts: "cost" },
    { name: "calls", max_deliveries: 60, window_ms: 60_000, key: ["fairness-key"] },
  ],
});

await jobs.management.setBucketLimits("calls", "acme", [{ maxDeliveries: 600, windowMs: 60_000 }]);

await jobs.send(summarize, { document: "contract" }, { tenant: "acme", cost: 150_000 });

const report = await jobs.send(summarize, { document: "report" }, { tenant: "acme", cost: 80_000 });

const firstRun = new Promise<string>((resolve) => {
  jobs.start([
    summarize.handle(({ document }, job) => resolve(`summarized the ${document} of ${job.tenant}`)),
  ]);
});
console.log(await firstRun);

await until(async () => {
  const { message } = await jobs.management.show("llm", report.id);
  return message?.state === "throttled";
});
console.log("the report is throttled");
await jobs.close();
