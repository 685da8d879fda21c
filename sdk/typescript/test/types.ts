// `make lint` compiles this file, and fails if the compiler accepts one of the marked mistakes.

import { type DeadLetter, defineJob, type Jobs, type StandardSchema } from "../src/index.js";

declare const jobs: Jobs;
declare const schema: StandardSchema<{ at: string; width?: number }, { at: Date; width: number }>;

const notify = defineJob<{ album: string; count: number }>("notify");
const resize = defineJob("resize", { schema, unique: ({ at }) => at.getTime() });
// @ts-expect-error `unique` receives the schema's output.
defineJob("resize", { schema, unique: ({ at }) => at.toLowerCase() });
const args = { album: "a", count: 1 };

await jobs.send(notify, args);
// @ts-expect-error A field has the wrong type.
await jobs.send(notify, { album: 7, count: 1 });
// @ts-expect-error A field is missing.
await jobs.send(notify, { album: "a" });
// @ts-expect-error A field is misspelled.
await jobs.send(resize, { at: "2030", witdh: 1 });
// @ts-expect-error A sender passes the schema's input.
await jobs.send(resize, { at: new Date() });
// @ts-expect-error The same types apply to a bare message.
notify.message({ album: "a" });
// @ts-expect-error They apply to a schedule.
await jobs.schedule(notify, "daily", { album: "a" }, { cron: "@daily" });
await jobs.setSchedules("shop", [
  notify.scheduleEntry("daily", args, { cron: "@daily" }),
  // @ts-expect-error They apply to each entry of a list.
  resize.scheduleEntry("hourly", args, { cron: "@hourly" }),
]);

await jobs.sendBatch(resize, "b", [{ at: "2030" }], { final: { job: notify, args } });
// @ts-expect-error An item is wrong.
await jobs.sendBatch(resize, "b", [args]);
// @ts-expect-error The final job lacks a field.
await jobs.sendBatch(resize, "b", [], { final: { job: notify, args: { album: "a" } } });

await jobs.run([resize.handle(({ at, width }) => at.getTime() + width), notify.handle(() => {})]);
// @ts-expect-error A handler receives the schema's output.
resize.handle((it: { at: string }) => it);
(await jobs.list(resize, "failed"))[0]?.args?.at satisfies Date | undefined;

await jobs.status((await jobs.send(notify, args, { track: true })).handle);
// @ts-expect-error Only a tracked job has a handle.
await jobs.status((await jobs.send(notify, args)).handle);

declare class Point {
  x: number;
  distance(): number;
}
const plot = defineJob<{ at: Temporal.Instant; points: Point[]; id: string & { brand: 1 } }>(
  "plot",
);
plot.handle(({ at, points, id }) => [Temporal.Instant.from(at), points[0]?.x, id.length]);
// @ts-expect-error Without a schema, a time arrives as text.
plot.handle(({ at }) => at.epochMilliseconds);
// @ts-expect-error Without a schema, an instance has no methods.
plot.handle(({ points }) => points[0]?.distance());

const count = defineJob<{ text: string }>("count").returns<number>();
const stamp = defineJob("stamp").returns(schema);
count.handle(async ({ text }, job) => (text ? text.length : job.delivery.postpone(1)));
count.handle((it, job) => job.continueWith([count.entry(it)], stamp.entry({})));
// @ts-expect-error The handler returns another type.
count.handle(({ text }) => text);
// @ts-expect-error An object is no continuation.
count.handle(async () => ({}));
stamp.handle(async (_, job) => {
  (await Array.fromAsync(job.batch?.results(count) ?? [])) satisfies number[];
  return { at: "2030" };
});
await jobs.send(count, { text: "a" });
(await jobs.result("", { job: stamp, timeoutMs: 1 })).at satisfies Date;
// @ts-expect-error A reader gets the definition's type.
(await jobs.result("", { job: count, timeoutMs: 1 })) satisfies string;

defineJob("split", { onDeadLetter: defineJob<DeadLetter>("alert") });
defineJob("split", { onDeadLetter: defineJob<DeadLetter<{ upload: string }>>("alert") });
// @ts-expect-error That job takes other arguments.
defineJob("split", { onDeadLetter: notify });
