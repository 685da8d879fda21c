// The code of docs/guides/schedules.md.

import { defineJob, Jobs } from "tanda-client";

const report = defineJob<{ kind: string }>("report", { queue: "reports" });
const jobs = new Jobs();

await jobs.schedule(report, "acme-live", { kind: "live" }, { everyMs: 1000, tenant: "acme" });
const firstRun = new Promise<string>((resolve) => {
  jobs.start([
    report.handle(({ kind }, job) => {
      const schedule = job.delivery.headers["x-schedule"];
      resolve(`the schedule ${schedule} sent the ${kind} report of ${job.tenant}`);
    }),
  ]);
});
console.log(await firstRun);
await jobs.management.deleteSchedule("reports", "acme-live");

const options = { cron: "0 9 * * mon-fri", timeZone: "Europe/Berlin", tenant: "acme" };
await jobs.schedule(report, "acme-daily", { kind: "daily" }, options);

await jobs.setSchedules("shop", [report.scheduleEntry("old", { kind: "old" }, { cron: "@daily" })]);
const deleted = await jobs.setSchedules("shop", [
  report.scheduleEntry("sales", { kind: "sales" }, { cron: "@daily" }),
  report.scheduleEntry("stock", { kind: "stock" }, { cron: "@hourly" }),
]);
console.log("deleted:", ...deleted);

for (const it of await jobs.management.schedules("reports")) {
  console.log(`${it.name} runs at ${it.cron} in ${it.timeZone}`);
}
await jobs.close();
