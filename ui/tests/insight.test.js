// The questions about running jobs, types, tenants, single jobs and changes. Each answer takes at
// most three clicks from the overview. The tests run in order and share one page.

import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { violations } from "./accessibility.js";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import { Client, MARKUP, run } from "./incidents.js";
import { Ui } from "./ui.js";

/** @typedef {import("playwright-core").Locator} Locator */

const CLICKS_MAX = 3;
const TYPE = `invoice:${MARKUP}`;
const TENANT = `a/b ${MARKUP}`;
const PERCENTILE = /≤ [\d.]+ m?s/;

const [broker, browser] = await Promise.all([
  Broker.start({ options: ["--attention-threshold", "1s"] }),
  launch(),
]);
after(() => Promise.all([browser.close(), broker.stop()]));

/** @param {string} name @param {string} tags @param {string} pattern */
async function addUser(name, tags, pattern, read = pattern) {
  await broker.api("PUT", `/api/users/${name}`, { password: "secret", tags });
  const permissions = { configure: pattern, write: pattern, read };
  await broker.api("PUT", `/api/permissions/%2F/${name}`, permissions);
}

/** @param {string} queue @param {string} tenant @param {string} type @param {string[]} rest */
const send = (queue, tenant, type, ...rest) =>
  run(broker, "send", queue, `--tenant=${tenant}`, `--header=kind=${type}`, ...rest);
/** @param {string} queue @returns {Promise<{ id: string, payload: string }[]>} */
const peek = async (queue) =>
  (await broker.api("GET", `/api/tanda/queues/${queue}/messages`)).messages;

await addUser("app", "", ".*");
await run(broker, "queue", "create", "billing", "--type-header=kind", "--max-attempts=1");
await run(broker, "queue", "create", "open");
await send("billing", TENANT, TYPE, "fail", "fail");
await send("billing", TENANT, "mail", "fail");
await send("billing", "acme", "mail", "--idempotency-key=7", "done");
await send("billing", "acme", TYPE, "hold");
await send("open", "globex", "mail", "1", "2", "3");
const completed = (await peek("billing")).find((it) => it.payload === "done")?.id ?? "";
const worker = await Client.open(broker, "billing", `worker ${MARKUP}`);
await worker.consume(5, (it) => (it === "done" ? "ack" : it === "hold" ? "hold" : "fail"));
await (await Client.open(broker, "open")).consume(1, () => "hold");
while ((await peek("billing.dlq")).length < 3) {
  // The worker settles its jobs in the background.
}

const ui = await Ui.open(browser, broker.url);
const { page } = ui;
const dialog = page.getByRole("dialog");
await ui.logInWithKey(ROOT_KEY);
await ui.heading("Overview");
afterEach(async () => {
  assert.equal(await page.locator("main img, dialog img").count(), 0);
  assert.deepEqual(ui.problems.splice(0), []);
});

/** @param {string | RegExp} name */
const row = (name) => page.getByRole("row", { name });
/** @param {string} name */
const queueLink = (name) => page.locator("main").getByRole("link", { name, exact: true }).first();

/** Starts at the overview, and clicks each control. @param {Locator[]} controls */
async function follow(...controls) {
  assert.ok(controls.length <= CLICKS_MAX);
  await ui.go("");
  await ui.heading("Overview");
  for (const it of controls) await it.click();
}

test("the types show which kind of job fails, below the wait of quiet tenants", async () => {
  await follow(queueLink("billing"));
  const quiet = ui.region("Times").locator(".stat").nth(1);
  await quiet.filter({ hasText: "quiet tenants" }).getByText(PERCENTILE).first().waitFor();
  await ui.region("Times").getByText("has counted since").waitFor();
  await row(`${TYPE} 3 0 2 2 ≤`).waitFor();
  await row("mail 2 1 1 1 ≤").waitFor();
  assert.deepEqual(await violations(page), []);
});

test("a running job shows its time, and leads to its cancellation", async () => {
  await follow(ui.link("Running jobs"));
  await row(/ billing acme worker <img.* 1 \d+ m?s$/).waitFor();
  await ui.link(TYPE).click();
  await ui.button("Cancel job").waitFor();
  await page.locator(".crumb").click();
  await page.getByText(/^running for \d/).waitFor();
  await page.locator("summary").getByText(TYPE).waitFor();
  await follow(ui.link("Running jobs"), ui.link(TYPE), ui.button("Cancel job"));
  await dialog.getByRole("button", { name: "Cancel job" }).click();
  await page.getByText("The job has left billing.").waitFor();
});

test("the tenants are sorted by backlog or failures, and each shows its wait", async () => {
  const first = page.locator("tbody tr").first();
  await follow(ui.link("Tenants"));
  await first.filter({ hasText: "globex" }).waitFor();
  await ui.button("Failures").click();
  await first.getByRole("link", { name: TENANT }).click();
  for (const period of ["Last hour 3", "Last day 3"]) {
    await row(period).getByText(PERCENTILE).first().waitFor();
  }
});

test("a partial list of tenants says so", async (context) => {
  const pattern = "**/vhosts/*/tenants?sort=*";
  const json = await broker.api("GET", "/api/tanda/tenants?limit=1");
  json.warnings = [`The list is partial: ${MARKUP}`];
  await page.route(pattern, (route) => route.fulfill({ json }));
  context.after(() => page.unroute(pattern));
  await follow(ui.link("Tenants"));
  await page.getByText(json.warnings[0]).waitFor();
  await page.getByText("The list omits 2 tenants.").waitFor();
});

test("one type of a group of dead letters is removed", async () => {
  const letters = ui.region("Dead letters by error");
  const invoices = letters.getByRole("row", { name: `${TYPE} 2` });
  await follow(queueLink("billing"), row(TYPE).getByRole("link"), invoices.getByRole("link"));
  await page.getByText("2 jobs found").waitFor();
  await page.goBack();
  await invoices.getByRole("button", { name: "Remove" }).click();
  await dialog.getByText("2 jobs would be removed").waitFor();
  await dialog.getByRole("button", { name: "Remove" }).click();
  await invoices.waitFor({ state: "detached" });
  await letters.getByRole("row", { name: /mail .* 1 Redrive/ }).waitFor();
});

test("a completed job is found by its key, and its ID explains how to track jobs", async () => {
  await follow(queueLink("billing"), ui.link("Jobs"));
  await page.getByLabel("ID", { exact: true }).fill("7");
  await page.getByLabel("Tenant", { exact: true }).fill("acme");
  await ui.button("Search").click();
  await page.getByText("a consumer acknowledged it").waitFor();
  assert.equal(await page.getByText("No jobs found").count(), 0);
  await page.getByLabel("ID", { exact: true }).fill(completed);
  await ui.button("Search").click();
  await page.getByText("The job may also have left the queue").waitFor();
  await ui.go("queues", "/", "billing", "messages", completed);
  await page.getByText("The job has left billing, or never existed.").waitFor();
  await page.getByText(/^The broker has no history of it since/).waitFor();
  await page.getByText("history: all").waitFor();
});

test("a change is listed with its values, and marked in the charts of a day", async () => {
  await broker.api("PUT", "/api/queues/%2F/billing/pause", { fairness_key: TENANT });
  await broker.api("PATCH", "/api/tanda/queues/billing/settings", { "ttl-header": MARKUP });
  const change = `ttl-header: default → ${MARKUP}`;
  await follow(ui.link("Events"));
  await row("billing: changed settings").getByText(change).waitFor();
  await row(`tenant ${TENANT}: paused`).waitFor();
  await page.getByText(/^Events before .* may be missing/).waitFor();
  for (const route of [[""], ["queues", "/", "billing"]]) {
    await ui.go(...route);
    await ui.heading(route[2] ?? "Overview");
    const day = page.waitForResponse(/history\?age=86400/);
    await page.getByLabel("Period").selectOption("Last day");
    assert.ok((await day).ok());
    const chart = page.getByRole("figure", { name: "Depths over time" });
    await chart.getByRole("img", { name: change }).waitFor();
  }
});

// It comes late, because the broker needs several seconds to report the job that is held.
test("a queue has one verdict, which links to its remedy and leaves the tabs in place", async (context) => {
  context.after(() => page.setViewportSize({ width: 1360, height: 860 }));
  await ui.go("queues", "/", "open");
  await page.setViewportSize({ width: 390, height: 800 });
  await page.getByText("has not acknowledged 1 job").waitFor();
  await page.locator(".verdict", { hasText: "stuck" }).waitFor();
  await ui.link("the setting max-wait").waitFor();
  const tabs = page.getByRole("navigation", { name: "Sections" });
  const before = await tabs.boundingBox();
  assert.ok(before && before.y + before.height < 400);

  // The explanation describes one moment, in which another consumer may be ready.
  const json = await broker.api("GET", "/api/tanda/queues/open/explain");
  // After 30 seconds these findings become warnings, which the page never folds.
  for (const it of json.findings) it.severity = "info";
  json.findings.push({ severity: "ok", cause: "No action is needed.", ends: "" });
  await page.route("**/open/explain", (route) => route.fulfill({ json }));
  await page.reload();
  await ui
    .region("Explanation")
    .getByText(/^Show all/)
    .click();
  await ui
    .region("Explanation")
    .getByRole("link", { name: /^[0-9a-f-]{36}$/ })
    .first()
    .waitFor();
  assert.equal(await page.getByText("No action is needed").count(), 0);

  await page.unroute("**/open/explain");
  await ui.act("Pause");
  await ui.region("Explanation").getByRole("button", { name: "Resume" }).click();
  await dialog.getByText("Resume open?").waitFor();
  await page.keyboard.press("Escape");
  assert.equal(await page.locator(".notice code", { hasText: "tanda" }).count(), 0);
  await page.evaluate(() => scrollTo(0, 0));
  assert.deepEqual(await tabs.boundingBox(), before);
});

test("the event of a problem has no code", async () => {
  await ui.go("events");
  await row("open: a problem started (a worker holds jobs without finishing them)")
    .first()
    .waitFor();
  assert.doesNotMatch(await page.locator("main").innerText(), /consumer_not_acking/);
});

test("a restricted user sees nothing of other queues", async () => {
  await send("billing", "acme", "mail", "hold");
  await addUser("reader", "management", "", "^open$");
  await ui.button("Log out").click();
  await ui.logIn("reader", "secret");
  for (const [name = "", text = ""] of [
    ["Running jobs", "globex"],
    ["Tenants", "globex"],
    ["Events", "paused deliveries"],
    ["open", "Wait of quiet tenants"],
  ]) {
    await ui.link(name).click();
    await ui.heading(name);
    await page.getByText(text).waitFor();
    assert.doesNotMatch(await page.locator("main").innerHTML(), /billing|acme|onerror/);
  }
  await ui.go("tenants", "/", "acme");
  await row("Last day 0").waitFor();
});
