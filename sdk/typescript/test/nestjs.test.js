// Runs the code of the recipe for NestJS. With TANDA_RECIPE_URL, it also uses a broker.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Logger, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Test } from "@nestjs/testing";
import { Jobs } from "tanda-client";
import { TestJobs } from "tanda-client/testing";
import { tsc } from "../scripts/tsc.js";
import { FOLDER, files } from "./nestjs-page.js";

// Node does not run decorators, and esbuild does not write the metadata that NestJS needs.
const flags = [
  "--ignoreConfig",
  "--noCheck",
  "--experimentalDecorators",
  "--emitDecoratorMetadata",
];
tsc(...flags, ...files.map(({ name }) => fileURLToPath(new URL(name, FOLDER))));

const load = (name) => import(new URL(name, FOLDER));
const { AppModule } = await load("app.module.js");
const { AlbumsController } = await load("albums.module.js");
await load("albums.spec.js");

test("a further feature module gets the same client, which outlasts its hooks", async (t) => {
  const jobs = new TestJobs();
  const events = [];
  t.mock.method(jobs, "close", async () => events.push("closed"));
  const useFactory = (injected) => ({
    onModuleDestroy: () => events.push(injected === jobs ? "destroyed" : "another client"),
  });
  class Feature {}
  Module({ providers: [{ provide: "feature", inject: [Jobs], useFactory }] })(Feature);
  const builder = Test.createTestingModule({ imports: [AppModule, Feature] });
  const app = await builder.overrideProvider(Jobs).useValue(jobs).compile();
  await app.init();
  await app.close();
  assert.deepEqual(events, ["destroyed", "closed"]);
});

const url = process.env.TANDA_RECIPE_URL;

if (url) test("the application runs its jobs in a broker", { timeout: 60_000 }, withBroker);

async function withBroker(t) {
  process.env.TANDA_URL = url;
  const app = await NestFactory.createApplicationContext(AppModule, { logger: ["warn", "error"] });
  t.after(() => app.close());
  const { mock } = t.mock.method(Logger.prototype, "log", () => {});
  const albums = app.get(AlbumsController);
  const album = `${Date.now()}`;
  const { handle } = await albums.start("acme", album);
  while ((await albums.status(handle)).state !== "completed" || mock.callCount() < 2) {
    await sleep(20, undefined, { signal: t.signal });
  }
  const lines = mock.calls.map((call) => call.arguments[0]).sort();
  assert.deepEqual(lines, [`resizing ${album}-1 for acme`, `resizing ${album}-2 for acme`]);
}
