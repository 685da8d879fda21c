// A job with an argument that the worker's schema lacks waits for a newer worker.

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineJob } from "tanda-client";
import { TestJobs } from "tanda-client/testing";
import * as v from "valibot";
import { z } from "zod";
import { deliver } from "./deliver.js";

const shape = (library, object) =>
  object({
    order: library.number(),
    extra: library.optional(library.any()),
    homes: library.optional(
      library.record(library.string(), library.array(object({ city: library.string() }))),
    ),
  });
const SCHEMAS = {
  zod: shape(z, z.object),
  "strict zod": shape(z, z.strictObject),
  "asynchronous zod": shape(z, z.object).refine(async () => true),
  "renaming zod": shape(z, z.object).transform(({ order, ...rest }) => ({ id: order, rest })),
  valibot: shape(v, v.object),
  "strict valibot": shape(v, v.strictObject),
};

for (const [kind, schema] of Object.entries(SCHEMAS)) {
  const job = defineJob("refund", { schema, formerArguments: ["gone", "homes.gone"] });
  const run = (args) => deliver(job, JSON.stringify(args));

  test(`${kind}: an unknown argument postpones the job, and fails a send`, async () => {
    for (const [args, path] of [
      [{ order: 1, gone: 1, cents: 500, more: 1 }, "cents"],
      [{ extra: { a: 1 }, renamed: 1 }, "renamed"],
      [{ order: 1, homes: { secret: [{ city: "a" }, { city: "b", zip: 1 }] } }, "homes.zip"],
    ]) {
      const { state, received, lines } = await run(args);
      const reason = `the worker does not know the argument "${path}" of the job "refund"`;
      assert.deepEqual([state, received], ["waiting", undefined]);
      assert.ok(lines[0].endsWith(reason), lines[0]);
      await assert.rejects(new TestJobs().send(job, args), TypeError);
    }
  });

  test(`${kind}: known and former arguments run`, async () => {
    const known = { order: 1, extra: { a: { b: 1 } }, homes: { secret: [{ city: "a" }] } };
    const former = { ...known, gone: { a: 1 }, homes: { secret: [{ city: "a", gone: 1 }] } };
    const { value } = await schema["~standard"].validate(known);
    for (const args of [known, former]) assert.deepEqual((await run(args)).received, value);
  });

  test(`${kind}: a wrong argument fails the job`, async () => {
    for (const args of [
      {},
      { order: { a: 1 } },
      { order: "1", gone: 1, extra: { a: 1 } },
      { order: 1, homes: { secret: 1 } },
    ]) {
      assert.equal((await run(args)).state, "failed", JSON.stringify(args));
    }
  });
}
