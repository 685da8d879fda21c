import { defineJob, Jobs } from "tanda-client";
import { until } from "./wait.ts";

const jobs = new Jobs();
const remind = defineJob<{ user: string }>("remind", { queue: "reminders" });
let runs = 0;
const handler = remind.handle(({ user }) => {
  console.log("reminding", user);
  runs++;
});

const sent = await jobs.send(remind, { user: "ada" }, { delayMs: 3_600_000 });

// A later job overtakes the delayed one, which runs only after its release.
await jobs.send(remind, { user: "bob" });
jobs.start([handler], { concurrency: 1 });
await until(() => runs >= 1);
await jobs.management.release("reminders", sent.id);
await until(() => runs === 2);
await jobs.close();
