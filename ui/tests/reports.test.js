// The reports of tracked jobs. The tests run in order and share one page.

import assert from "node:assert/strict";
import { once } from "node:events";
import { after, afterEach, test } from "node:test";
import { violations } from "./accessibility.js";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import { Client, MARKUP, run } from "./incidents.js";
import { Ui } from "./ui.js";

/** A handle counts bytes, and this name has more bytes than characters. */
const QUEUE = "bücher";
const API = `/api/tanda/queues/${QUEUE}`;

const [broker, browser] = await Promise.all([Broker.start(), launch()]);
after(() => Promise.all([browser.close(), broker.stop()]));

await broker.api("PUT", "/api/users/app", { password: "secret", tags: "" });
await broker.api("PUT", "/api/permissions/%2F/app", { configure: "", write: "", read: ".*" });
await run(broker, "queue", "create", QUEUE, "--max-attempts=1");
await run(broker, "queue", "create", "parts", "--batch-header=batch");

const ui = await Ui.open(browser, broker.url);
const { page } = ui;
const report = ui.region("Report");
await ui.logInWithKey(ROOT_KEY);
await ui.heading("Overview");
afterEach(() => assert.deepEqual(ui.problems.splice(0), []));

/** @param {string} queue @param {string} key @param {string[]} flags */
function send(queue, key, ...flags) {
  const tracking = [`--idempotency-key=${key}`, `--header=tanda-track=${key}`];
  return run(broker, "send", queue, ...tracking, ...flags, "payload");
}

/** @param {string} queue @param {string} text */
async function search(queue, text) {
  await ui.go("queues", "/", queue, "messages");
  await page.getByLabel("ID", { exact: true }).fill(text);
  await page.keyboard.press("Enter");
}

test("a job's page follows its report, and keeps it after a reload", async () => {
  await send(QUEUE, "a/1");
  await search(QUEUE, "a/1");
  await report.getByText("waiting").waitFor();
  await run(broker, "consume", QUEUE, "--count=1", "--ack");
  await report.getByText("No result").waitFor();
  await page.reload();
  await report.getByText("completed", { exact: true }).waitFor();
  assert.equal(await ui.button("Cancel job").count(), 0);
  await search(QUEUE, "a/1");
  await ui.link("report").click();
  await report.getByText(`7:${QUEUE}:a/1`).waitFor();
});

test("progress and results are text, with all their digits", async () => {
  // Only the SDKs send these values.
  const { id } = await broker.api("GET", `/api/tanda/reports/7:${QUEUE}:a%2F1`);
  const value = `[12345678901234567890123, 1.10, ${JSON.stringify(MARKUP)}]`;
  for (const fields of [`"running", "progress": ${value}`, `"completed", "result": ${value}`]) {
    const body = `{"id": "${id}", "state": ${fields}}`;
    await page.route("**/api/**/reports/*", (route) => route.fulfill({ body }));
    await page.reload();
    const shown = await report.locator("pre").innerText();
    assert.equal(shown.replaceAll(/\n */g, ""), value.replaceAll(", ", ","));
  }
  await page.unroute("**/api/**/reports/*");
});

test("a dead letter shows its error, and Cancel removes it", async () => {
  await send(QUEUE, "b");
  await once(broker.spawn("consume", QUEUE, "--count=1", "--exec=false"), "exit");
  await search(`${QUEUE}.dlq`, `7:${QUEUE}:b`);
  await report.getByText("Error", { exact: true }).waitFor();
  await ui.act("Cancel job");
  await page.getByText("The job has left").waitFor();
});

test("a handle finds a job that has continued, and Cancel removes its parts", async () => {
  await send(QUEUE, "c");
  const [{ id }] = (await broker.api("GET", `${API}/messages`)).messages;
  const worker = await Client.open(broker, QUEUE);
  const delivery = await worker.channel.get(QUEUE);
  assert.ok(delivery);
  // biome-ignore lint/suspicious/noThenProperty: the API's name of the final job
  const body = { queue: "parts", parts: 2, then: { queue: QUEUE, payload: "merge" } };
  /** @param {string} route */
  const post = (route) =>
    broker.api("POST", `${API}/messages/${id}/${route}?attempt=1&redrives=0`, body);
  const { batch } = await post("continuation");
  for (const index of [0, 1]) await send("parts", `${batch}:${index}`, `--header=batch=${batch}`);
  await post("continuation/close");
  worker.channel.ack(delivery);
  await run(broker, "consume", "parts", "--count=1", "--ack");

  await search("parts", `7:${QUEUE}:c`);
  await report.getByText("1 of 2 completed, 1 pending").waitFor();
  assert.deepEqual(await violations(page), []);
  await ui.button("Cancel job").click();
  const dialog = page.getByRole("dialog").filter({ hasText: "cancels the job's continuation" });
  await dialog.getByRole("button", { name: "Cancel job" }).click();
  await report.getByText("cancelled").waitFor();
  await report.getByText("1 of 2 completed, 1 removed").waitFor();
});

test("a key can have the grant track", async () => {
  await ui.go("api-keys");
  await ui.button("Create key").click();
  await ui.fill({ Name: "front", Track: "parts" });
  await ui.button("Create").click();
  await ui.button("Done").click();
  await page.getByRole("row", { name: /^front .* track parts/ }).waitFor();
});
