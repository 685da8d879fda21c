// Forms store what was meant. The tests run in order and share one page.

import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { violations } from "./accessibility.js";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import { Ui } from "./ui.js";

/** A float would end in 800. */
const LARGE = "1234567890123456789";
const QUEUES = "/api/tanda/vhosts/%2F/queues";

const [broker, browser] = await Promise.all([Broker.start(), launch()]);
after(() => Promise.all([browser.close(), broker.stop()]));

const ui = await Ui.open(browser, broker.url);
const { page } = ui;
const dialog = page.getByRole("dialog");
await ui.logInWithKey(ROOT_KEY);
await ui.heading("Overview");
afterEach(async () => {
  await page.keyboard.press("Escape");
  assert.deepEqual(ui.problems.splice(0), []);
});

/** Creates a queue and opens one of its tabs. @param {string} name @param {string} tab */
async function openNew(name, tab, settings = {}) {
  await broker.api("POST", `${QUEUES}/${name}/settings`, settings);
  await ui.go("queues", "/", name, tab);
  await ui.heading(name);
}

/** @param {string} queue @param {string} name */
async function setting(queue, name) {
  return (await broker.api("GET", `${QUEUES}/${queue}/settings`)).settings[name];
}

/** The response as text, in which numbers have all their digits. @param {string} path */
async function textOf(path, init = {}) {
  const headers = { authorization: `Bearer ${ROOT_KEY}` };
  return (await fetch(broker.url + path, { headers, ...init })).text();
}

/** @param {string} group */
const edit = (group) => ui.region(group).getByRole("button", { name: "Edit" }).click();

/** @param {string} name */
const press = (name) => dialog.getByRole("button", { name, exact: true }).click();

/** @param {string} button */
async function submit(button) {
  await press(button);
  await dialog.waitFor({ state: "detached" });
}

/** @param {Record<string, string>} fields @param {string} button @param {string | RegExp} error */
async function assertRefused(fields, button, error) {
  await ui.fill(fields);
  await press(button);
  await dialog.getByRole("alert").getByText(error).waitFor();
}

test("a new queue keeps its failed jobs, unless another type is chosen", async () => {
  await ui.go("queues");
  await ui.button("Create queue").click();
  await dialog.getByText("Retries", { exact: true }).click();
  await ui.fill({ Name: " mail ", "max-attempts": "5" });
  await submit("Create");
  assert.equal((await broker.api("GET", `${QUEUES}/mail/settings`)).dead_letter_queue, "mail.dlq");

  await ui.go("queues");
  await ui.button("Create queue").click();
  await dialog.getByLabel("Type", { exact: true }).selectOption("classic");
  await dialog.getByText("drops a job that runs out of attempts").waitFor();
  await ui.fill({ Name: "declared" });
  await submit("Create");
  assert.equal((await setting("declared", "queue-type")).value, "classic");
});

test("a queue that exists is not created, whatever the type", async () => {
  await broker.api("PUT", "/api/queues/%2F/taken", { durable: true });
  await ui.go("queues");
  for (const type of ["fila", "classic", "quorum"]) {
    await ui.button("Create queue").click();
    await dialog.getByLabel("Type", { exact: true }).selectOption(type);
    await assertRefused({ Name: "taken" }, "Create", "already exists");
    await page.keyboard.press("Escape");
  }
});

test("a queue's badge names no type before that is known", async () => {
  const { promise: shown, resolve } = Promise.withResolvers();
  await page.route("**/slow/settings", (route) => shown.then(() => route.continue()));
  await openNew("slow", "bindings");
  const badges = page.locator(".badges");
  await badges.getByText("durable").waitFor();
  const early = await badges.innerText();
  resolve(undefined);
  assert.doesNotMatch(early, /classic/);
  await badges.getByText("fila").waitFor();
});

test("the top of Settings follows a change", async () => {
  const declared = { "x-max-attempts": 5, "x-max-length": 9, "x-own": 1 };
  await broker.api("PUT", "/api/queues/%2F/changed", { durable: true, arguments: declared });
  await broker.api("PATCH", `${QUEUES}/changed/settings`, { "max-length": null });
  await ui.go("queues", "/", "changed", "settings");
  await edit("Retries");
  await ui.fill({ "max-attempts": "7" });
  await press("Preview");
  await submit("Save");
  const top = ui.region("Arguments and policies");
  await top.getByText("x-max-attempts: 7").waitFor();
  assert.deepEqual(await top.locator("code").allInnerTexts(), ["x-max-attempts: 7", "x-own: 1"]);
});

test("a throttle for each tenant is entered in fields, by keyboard", async () => {
  await openNew("api", "settings");
  await edit("Delivery");
  await dialog.getByRole("button", { name: "Add throttle" }).press("Enter");
  for (const text of ["partner ", "each t", "10", "60"]) {
    await page.keyboard.type(text);
    await page.keyboard.press("Tab");
  }
  await assertRefused({}, "Preview", "“Window” needs a unit");
  await assertRefused({ Window: "1min", Limit: "-1" }, "Preview", /“Limit”.* 1 or more/);
  assert.deepEqual(await violations(page), []);
  await ui.fill({ Limit: "10" });
  await press("Preview");
  await dialog.getByText("partner: 10 per minute for each tenant").waitFor();
  await submit("Save");
  const throttle = {
    name: "partner",
    key: ["fairness-key"],
    max_deliveries: 10,
    window_ms: 60_000,
  };
  assert.deepEqual((await setting("api", "throttles")).value, [throttle]);

  await ui.region("Delivery").getByText("partner: 10 per minute for each tenant").waitFor();
  await edit("Delivery");
  await ui.fill({ Limit: "11" });
  await press("Preview");
  await dialog.getByText("11 per minute").waitFor();
  // The preview no longer describes the form.
  await press("Remove throttle");
  await press("Preview");
  await submit("Save");
  assert.equal((await setting("api", "throttles")).value, null);
});

test("an edit keeps the other throttles, and copies none from a policy", async () => {
  const limit = { max_deliveries: 1, window_ms: 1000 };
  const limits = [limit, { max_deliveries: 5, window_ms: 90_000 }];
  const kept = { name: "a", key: "account", limits: [limit] };
  const options = { counts: "cost", when_key_missing: "unthrottled" };
  const changed = { name: "b", key: ["header:x", "fairness-key"], limits, ...options };
  const definition = { throttles: [{ name: "c", ...limit }] };
  await broker.api("PUT", "/api/policies/%2F/rates", { pattern: "^llm$", definition });
  await openNew("llm", "settings", { "cost-header": "tokens", throttles: [kept, changed] });
  await edit("Delivery");
  await press("Preview");
  await dialog.getByText("No field has changed").waitFor();
  await dialog.getByLabel("Limit", { exact: true }).nth(2).fill("6");
  await press("Preview");
  await submit("Save");
  const { value, queue_value: own = value } = await setting("llm", "throttles");
  const raised = [limit, { max_deliveries: 6, window_ms: 90_000 }];
  assert.deepEqual(own, [kept, { ...changed, limits: raised }]);
});

test("a policy's form has the same fields, and keeps digits and stored spaces", async () => {
  const path = "/api/policies/%2F/exact";
  const script = JSON.stringify("function on_failure(msg) return {} end\n");
  const keys = `"max-length":${LARGE},"on-failure":${script},"ha-params":${LARGE}`;
  await textOf(path, { method: "PUT", body: `{"pattern":"^a ","definition":{${keys}}}` });
  await ui.go("policies");
  await ui.link("exact").click();
  await ui.heading("exact");
  await ui.button("Edit").click();
  await assertRefused({ "message-ttl": "3600" }, "Preview", "“message-ttl” needs a unit");
  await dialog.getByText("Delivery", { exact: true }).click();
  await press("Add throttle");
  await dialog.getByLabel("Applies to").last().selectOption("each value of a header");
  const throttle = { "Throttle name": "t", Header: "account ", Limit: "2", Window: "1s" };
  await ui.fill({ ...throttle, "message-ttl": "0", "max-length-bytes": LARGE });
  await press("Preview");
  await submit("Save");
  const stored = await textOf(path);
  const added = [`"max-length-bytes":${LARGE}`, '"message-ttl":0', '"key":["account"]'];
  for (const part of [...keys.split(","), ...added, '"^a "'])
    assert.ok(stored.includes(part), part);
});

test("an override needs a unit and a positive limit", async () => {
  const throttles = [{ name: "rate", key: ["fairness-key"], max_deliveries: 1, window_ms: 1000 }];
  await broker.api("POST", `${QUEUES}/limited/settings`, { throttles });
  await ui.go("throttles", "/", "rate");
  await ui.button("Set override").click();
  await assertRefused(
    { Tenant: "acme ", Deliveries: "5", Window: "60" },
    "Preview",
    "needs a unit",
  );
  await assertRefused({ Window: "0" }, "Preview", /“Window”.* 1 ms or more/);
  await assertRefused({ Deliveries: "-5", Window: "60s" }, "Preview", /“Deliveries”.* 1 or more/);
  await ui.fill({ Deliveries: "5" });
  await ui.button("Preview").click();
  await submit("Save");
  await page.getByRole("row", { name: "acme 5 per minute" }).waitFor();
});

/** @param {string} queue */
function takeJobs(queue) {
  const body = JSON.stringify({ count: 9, ackmode: "ack_requeue_false", encoding: "auto" });
  return textOf(`/api/queues/%2F/${queue}/get`, { method: "POST", body });
}

test("a named job is published as an SDK sends it, and only once", async () => {
  await openNew("media", "bindings");
  const fields = { "Job name": "größe ", Tenant: " acme", "Idempotency key": "a1 " };
  const args = `{"asset": ${LARGE}, "scale": 1.0}`;
  await ui.button("Publish").click();
  await assertRefused({ ...fields, Arguments: "[1]" }, "Publish", "“Arguments” must be a JSON");
  assert.deepEqual(await violations(page), []);
  await ui.fill({ Arguments: args });
  await assertRefused({ Headers: '{"tanda-job": "b"}' }, "Publish", "“Job name”");
  await ui.fill({ Headers: "" });
  await submit("Publish");
  await ui.act("Publish", fields);
  await page.getByText("Dropped as a duplicate").waitFor();
  const [job, ...others] = JSON.parse(await takeJobs("media"));
  assert.deepEqual([job.payload, others], [args, []]);
  assert.deepEqual(job.properties.headers, {
    "tanda-job": "größe",
    "x-fairness-key": "acme",
    "x-idempotency-key": "7:größe:4:acme:a1",
  });
});

test("a published number keeps its digits, and a payload its spaces", async () => {
  await openNew("plain", "bindings");
  await ui.button("Publish").click();
  await dialog.getByLabel("The payload is in base64").check();
  await assertRefused({ Payload: "!" }, "Publish", "“Payload” is not valid base64");
  await dialog.getByLabel("The payload is in base64").uncheck();
  await dialog.getByLabel("Persistent").uncheck();
  await assertRefused({ "Idempotency key": "k" }, "Publish", "“Persistent”");
  await dialog.getByLabel("Persistent").check();
  await ui.fill({ Payload: " a ", Headers: `{"x-fairness-key": ${LARGE}}` });
  await submit("Publish");
  const stored = await takeJobs("plain");
  for (const part of [LARGE, '"payload":" a "', '"x-idempotency-key":"k"']) {
    assert.ok(stored.includes(part), stored);
  }
});

test("a schedule's errors name its fields", async () => {
  await openNew("reports", "schedules");
  await ui.button("Add schedule").click();
  /** @type {[Record<string, string>, string | RegExp][]} */
  const cases = [
    [{ Name: "daily" }, "either “Cron pattern” or “Interval”"],
    [{ Interval: "1h", "Time zone": "UTC" }, "“Time zone”"],
    [{ "Cron pattern": "@daily" }, "either “Cron pattern” or “Interval”"],
    [{ Interval: "", TTL: "3600" }, "“TTL” needs a unit"],
    [{ TTL: "-1s" }, "“TTL”"],
    [{ TTL: "", Weight: "0" }, /“Weight”.* 1 to/],
    [{ Weight: "", Priority: "256" }, /“Priority”.* 0 to 255/],
    [{ Priority: "", Headers: "{" }, "“Headers” is not valid JSON"],
  ];
  for (const [fields, error] of cases) await assertRefused(fields, "Save", error);
});

test("a named job is scheduled, and its next runs are dates in its zone", async () => {
  await openNew("digests", "schedules");
  const path = `${QUEUES}/digests/schedules/daily`;
  const times = { Name: "daily ", "Cron pattern": "30 9 * * *", "Time zone": "Asia/Tokyo" };
  const job = { "Job name": "digest", Tenant: "acme ", Headers: `{"id": ${LARGE}}` };
  await ui.act("Add schedule", { ...times, ...job }, "Save");
  const runs = ui.region("Schedules").getByText(/09:30:00 GMT\+9/);
  await runs.first().waitFor();
  assert.equal(new Set(await runs.allInnerTexts()).size, 3);

  await ui.button("Edit").click();
  assert.equal(await dialog.getByLabel("Job name").inputValue(), "digest");
  assert.deepEqual(await violations(page), []);
  await ui.fill({ "Cron pattern": "@yearly" });
  await submit("Save");
  const stored = await textOf(path);
  assert.ok(stored.includes(`"headers":{"id":${LARGE},"tanda-job":"digest"}`), stored);
  const { payload, fairness_key } = JSON.parse(stored).message;
  assert.deepEqual([payload, fairness_key], ["{}", "acme"]);
});

test("a schedule is neither added twice, nor created by an edit", async () => {
  await openNew("polls", "schedules");
  const fields = { Name: "poll", Interval: "1h" };
  await ui.act("Add schedule", fields, "Save");
  await ui.button("Add schedule").click();
  await assertRefused(fields, "Save", "already exists");
  await page.keyboard.press("Escape");
  await ui.button("Edit").click();
  await broker.api("DELETE", `${QUEUES}/polls/schedules/poll`);
  await assertRefused({}, "Save", "no longer exists");
  assert.equal((await broker.api("GET", `${QUEUES}/polls/schedules`)).total, 0);
});
