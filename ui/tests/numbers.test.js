// A number is true, or is shown as unknown, from a queue's first second on.

import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { violations } from "./accessibility.js";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import { Client, run } from "./incidents.js";
import { Ui } from "./ui.js";

const [broker, browser] = await Promise.all([Broker.start(), launch()]);
after(() => Promise.all([browser.close(), broker.stop()]));
await broker.api("PUT", "/api/users/app", { password: "secret", tags: "" });
await broker.api("PUT", "/api/permissions/%2F/app", { configure: ".*", write: ".*", read: ".*" });

const ui = await Ui.open(browser, broker.url);
const { page } = ui;
await ui.logInWithKey(ROOT_KEY);
await ui.heading("Overview");
afterEach(async () => {
  await page.unrouteAll({ behavior: "ignoreErrors" });
  assert.deepEqual(ui.problems.splice(0), []);
});

/** @param {string} label */
const stat = (label) => page.locator(".stat").filter({ hasText: label });

/** @param {string} queue @param {object} settings */
async function create(queue, settings = {}) {
  await broker.api("POST", `/api/tanda/queues/${queue}/settings`, settings);
  return Client.open(broker, queue);
}

/** @param {string} name @param {string[]} key */
const throttle = (name, key) => ({
  throttles: [{ name, key, limits: [{ max_deliveries: 100, window_ms: 3_600_000 }] }],
});

test("the failures of a queue's first second are counted", async () => {
  const client = await create("new", { "max-attempts": 1 });
  await client.publish([...Array(20).fill("good"), ...Array(10).fill("bad")]);
  await client.consume(5, (it) => (it === "bad" ? "fail" : "ack"));
  await ui.go("queues", "/", "new");
  await stat("Recent failures").getByText("10 of 30").waitFor();
  await page.getByRole("listitem").getByText("20 total").first().waitFor();
  await client.channel.close();
});

test("recent failures cover five minutes in any period, and one sample has no total", async () => {
  const json = await broker.api("GET", "/api/tanda/queues/new/history");
  const now = json.samples.at(-1);
  let hasPast = true;
  await page.route("**/history?*", async (route) => {
    const query = new URL(route.request().url()).searchParams;
    const [age, step] = [Number(query.get("age")), Number(query.get("step"))];
    // One job has failed in each second.
    const samples = Array.from({ length: hasPast ? age / step + 1 : 1 }, (_, index) => ({
      ...now,
      at_ms: now.at_ms - index * step * 1000,
      failures: { total: 100_000 - index * step, rate: 1 },
    })).reverse();
    await route.fulfill({ json: { ...json, samples } });
  });
  await page.getByLabel("Period").selectOption("Last day");
  await page.getByText("86,400 total").waitFor();
  await stat("Recent failures").getByText("300 of 300 in about 5 min").waitFor();
  hasPast = false;
  await page.reload();
  await ui.region("Failures").getByText("1/s", { exact: true }).first().waitFor();
  assert.equal(await page.locator(".legend").getByText("0 total").count(), 0);
});

test("a share of worker time is unknown while no job is seen in flight", async () => {
  const client = await create("short");
  await client.publish(Array(70).fill("x"), { "x-fairness-key": "acme" });
  await client.publish(Array(30).fill("x"), { "x-fairness-key": "globex" });
  await client.consume(1, () => "ack");
  while (client.done.length < 100) await broker.api("GET", "/api/tanda/queues/short");
  await ui.go("queues", "/", "short", "tenants", "acme");
  assert.equal(await stat("Share of worker time").locator(".stat-value").innerText(), "–");
  await client.channel.close();
});

test("jobs wait for an exhausted override while the worker is busy", async () => {
  const client = await create("calls", throttle("calls", ["fairness-key"]));
  const limits = [{ max_deliveries: 20, window_ms: 3_600_000 }];
  await broker.api("PUT", "/api/tanda/throttles/calls/limits", { bucket: ["acme"], limits });
  await client.publish(Array(120).fill("x"), { "x-fairness-key": "acme" });
  await client.consume(1, () => (client.done.length < 19 ? "ack" : "hold"));
  await ui.go("throttles", "/", "calls");
  await stat("Waiting jobs").getByText("100", { exact: true }).waitFor();
});

test("two throttles with one name have a page each", async () => {
  await create("by-tenant", throttle("api", ["fairness-key"]));
  await create("by-header", throttle("api", ["header:to"]));
  const queues = { tenant: "by-tenant", "header to": "by-header" };
  for (const [key, queue] of Object.entries(queues)) {
    await ui.go("throttles");
    await page.getByRole("row", { name: key }).getByRole("link", { name: "api" }).click();
    await ui.link(queue).waitFor();
  }
});

test("a queue's events have the result of a redrive, and a cancellation", async () => {
  await run(broker, "redrive", "new");
  const { messages } = await broker.api("GET", "/api/tanda/queues/new/messages");
  await broker.api("DELETE", `/api/tanda/queues/new/messages/${messages[0].id}`);
  await ui.go("events", "/", "new");
  await page.getByText("received 10 jobs from a redrive").waitFor();
  await page.getByText(`cancelled the job ${messages[0].id}`).waitFor();
});

test("a tenant's report pauses it by keyboard, and the list marks the pause", async () => {
  const marked = page.getByRole("row", { name: "acme paused" });
  for (const [pause, resume] of [
    ["Pause", "Resume"],
    ["Pause in all queues", "Resume in all queues"],
  ]) {
    await ui.go("tenants", "/", "acme");
    await ui.button(String(pause)).press("Enter");
    assert.deepEqual(await violations(page), []);
    await page.getByRole("dialog").getByRole("button", { name: "Pause" }).press("Enter");
    await ui.button(String(resume)).waitFor();
    await ui.go("tenants");
    await marked.waitFor();
    await ui.link("acme").click();
    await ui.act(String(resume), {}, "Resume");
  }
  await ui.go("tenants");
  await page.getByRole("row", { name: "globex" }).waitFor();
  assert.equal(await marked.count(), 0);
  await ui.go("events");
  await page.getByText("tenant acme: paused deliveries in all queues").waitFor();
});

test("on a phone, a running job shows its worker and its time", async () => {
  await page.setViewportSize({ width: 390, height: 800 });
  await ui.go("running");
  await ui.link("calls worker").waitFor();
  const overflow = await page.locator(".table").evaluate((it) => it.scrollWidth - it.clientWidth);
  assert.equal(overflow, 0);
});
