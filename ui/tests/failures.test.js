// An outage, retrying jobs and a hung job are visible without a search. The tests run in order and
// share one page.

import assert from "node:assert/strict";
import { hostname } from "node:os";
import { after, afterEach, test } from "node:test";
import { violations } from "./accessibility.js";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import { Client, MARKUP, run } from "./incidents.js";
import { Ui } from "./ui.js";

const TYPE = `invoice:${MARKUP}`;
const HOUR_MS = 3_600_000;
const INVOICES = 3;
const MAILS = 25;
/** More than the leader returns for one request, so that the search needs several. */
const SCHEDULED = 250;

const [broker, browser] = await Promise.all([
  Broker.start({ options: ["--attention-threshold", "1s"] }),
  launch(),
]);
after(() => Promise.all([browser.close(), broker.stop()]));

/** @param {string} queue @param {string} type @param {number} count @param {string[]} rest */
const send = (queue, type, count, ...rest) =>
  run(broker, "send", queue, `--header=kind=${type}`, ...rest, ...Array(count).fill("job"));
/** @param {string} queue @param {string} query */
const peek = (queue, query) => broker.api("GET", `/api/tanda/queues/${queue}/messages?${query}`);

await broker.api("PUT", "/api/users/app", { password: "secret", tags: "" });
await broker.api("PUT", "/api/permissions/%2F/app", { configure: ".*", write: ".*", read: ".*" });
await run(broker, "queue", "create", "billing", "--type-header=kind");
await broker.api("PATCH", "/api/tanda/queues/billing/settings", {
  "requeue-backoff": true,
  "retry-backoff": "fixed",
  "retry-initial-ms": HOUR_MS,
  "retry-max-ms": HOUR_MS,
});
await send("billing", "reminder", SCHEDULED, "--delay=1h");
await send("billing", TYPE, INVOICES);
await send("billing", "mail", MAILS);
await (await Client.open(broker, "billing")).consume(5, () => "fail");

const ui = await Ui.open(browser, broker.url);
const { page } = ui;
await ui.logInWithKey(ROOT_KEY);
await ui.heading("Overview");
afterEach(async () => {
  assert.equal(await page.locator("main img").count(), 0);
  assert.deepEqual(ui.problems.splice(0), []);
});

/** @param {string} state @param {string} type */
async function search(state, type = "") {
  await page.getByLabel("State").selectOption(state);
  await page.getByLabel("Type").fill(type);
  await ui.button("Search").click();
}

test("a queue leads with its failures, and has charts of failures and waits", async () => {
  await ui.go("queues", "/", "billing");
  const first = ui.region("Times").locator(".stat.critical:first-child");
  await first.getByText("100%").waitFor();
  await first.getByText(/^28 of 28 in .* 28 retrying$/).waitFor();
  const [failures, waits] = [0, 1].map((it) => page.getByRole("figure").nth(it));
  await failures
    ?.getByText(/Failed.*28 total/)
    .first()
    .waitFor();
  await waits?.getByText(/^up to \d/).waitFor();
  assert.deepEqual(await violations(page), []);
});

test("retrying jobs are not called delayed", async () => {
  await ui.go("queues");
  await page.getByRole("row", { name: `28 retrying ${SCHEDULED} delayed` }).waitFor();
  await ui.go("");
  await page.getByText("Retrying or delayed").waitFor();
  assert.equal(await page.getByText("Delayed", { exact: true }).count(), 0);
});

test("the jobs are filtered by retrying and by type, and a partial search says so", async () => {
  const partial = page.getByText("The search is partial.");
  await ui.go("queues", "/", "billing", "messages");
  await search("retrying");
  await partial.waitFor();
  await ui.button("Find more").click();
  await page.getByText("28 jobs found").waitFor();
  assert.equal(await partial.count(), 0);
  assert.equal(await page.locator("summary").getByText("retrying").count(), 28);
  await search("delayed", "mail");
  await page.getByText("No jobs found").waitFor();
  await search("retrying", TYPE);
  await page.getByText(`${INVOICES} jobs found`).waitFor();
});

test("the API's pages of retrying jobs omit and repeat none", async () => {
  const ids = [];
  for (let cursor = "0"; cursor;) {
    const { messages, next_cursor } = await peek(
      "billing",
      `retrying=true&limit=3&cursor=${cursor}`,
    );
    assert.ok(messages.length <= 3);
    for (const it of messages) ids.push(it.id);
    cursor = next_cursor;
  }
  assert.deepEqual([ids.length, new Set(ids).size], [28, 28]);
  await assert.rejects(peek("billing", "retrying=yes"), /400.*use true or false/);
});

test("a job's title is its type", async () => {
  await page.getByRole("link", { name: /^Open/ }).first().click();
  await ui.heading(TYPE);
  await page.locator(".subtitle").getByText("retrying").waitFor();
  await page.getByText("Next attempt", { exact: true }).waitFor();
});

test("dead letters are filtered by the type that they had in their queue", async () => {
  await run(broker, "queue", "create", "hooks", "--type-header=kind", "--max-attempts=1");
  await send("hooks", TYPE, 2);
  await send("hooks", "mail", 1);
  await (await Client.open(broker, "hooks")).consume(5, () => "fail");
  while ((await peek("hooks.dlq", "")).messages.length < 3) {
    // The worker settles its jobs in the background.
  }
  await ui.go("queues", "/", "hooks.dlq", "messages");
  await search("", TYPE);
  await page.getByText("2 jobs found").waitFor();
});

test("a hung job stands out, with the name and the address of its worker", async (context) => {
  await run(broker, "queue", "create", "reports", "--type-header=kind");
  await run(broker, "queue", "create", "renders", "--type-header=kind");
  await broker.api("PATCH", "/api/tanda/queues/renders/settings", { "max-wait": HOUR_MS });
  await send("renders", "video", 1);
  await (await Client.open(broker, "renders")).consume(1, () => "hold");
  await send("reports", "pdf", 1);
  const hang = "while kill -0 $PPID 2>/dev/null; do sleep 1; done";
  const worker = broker.spawn("consume", "reports", "--exec", hang);
  context.after(() => worker.kill("SIGKILL"));
  const name = `${hostname()}:${worker.pid}`;
  await ui.go("running");
  await page.getByRole("row", { name: "pdf overdue" }).getByRole("link", { name }).waitFor();
  await page.getByRole("row", { name: /pdf overdue .* 127\.0\.0\.1:\d+ 1 / }).waitFor();
  assert.doesNotMatch(await page.getByRole("row", { name: "video" }).innerText(), /overdue/);
  assert.deepEqual(await violations(page), []);
  await ui.link("pdf").click();
  await page.locator(".subtitle", { hasText: "overdue" }).getByText(`on ${name}`).waitFor();
  await page.locator(".crumb").click();
  await page.locator("summary").getByText("overdue").waitFor();
});

test("on a phone, the failures need no scrolling, and Purge and Delete come last", async () => {
  await page.setViewportSize({ width: 390, height: 800 });
  await ui.go("queues", "/", "billing");
  await ui.button("Delete").waitFor();
  const buttons = await page.locator(".page-header button").allInnerTexts();
  assert.deepEqual(buttons, ["Publish", "Pause", "Purge", "Delete"]);
  const failures = await page.locator(".stat.critical").boundingBox();
  assert.ok(failures && failures.y + failures.height < 800);
});
