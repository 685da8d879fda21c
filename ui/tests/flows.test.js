// The main flows of the UI, against a real broker. The tests run in order and share one page.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { after, afterEach, test } from "node:test";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import { Ui } from "./ui.js";

const [broker, browser] = await Promise.all([Broker.start(), launch()]);
after(() => Promise.all([browser.close(), broker.stop()]));

const ui = await Ui.open(browser, broker.url);
const { page } = ui;
afterEach(() => assert.deepEqual(ui.problems.splice(0), []));

const SCRIPT = "<script>";
const MARKUP = '<img src=x onerror="alert(1)">';
/** @param {string} name */
const queuePath = (name) => `/api/queues/%2F/${encodeURIComponent(name)}`;
/** @param {string} queue */
const depth = async (queue) => (await broker.api("GET", queuePath(queue))).messages;
/** @param {string} queue @param {string} payload */
const publish = (queue, payload, properties = {}) =>
  broker.api("POST", "/api/exchanges/%2F/amq.default/publish", {
    routing_key: queue,
    properties,
    payload,
    payload_encoding: "string",
  });

test("a wrong password is refused, and the right one logs in", async () => {
  await broker.api("PUT", "/api/users/zoë", { password: "pass:wörd", tags: "administrator" });
  await ui.logIn("zoë", "wrong");
  await page.getByRole("alert").getByText("password is wrong").waitFor();
  await ui.logIn("zoë", "pass:wörd");
  await ui.heading("Overview");
  await page.reload();
  await ui.heading("Overview");
  assert.equal(await page.evaluate(() => document.cookie + JSON.stringify(localStorage)), "{}");
});

test("a queue named <script> is created, published to, explained and browsed", async () => {
  await ui.link("Queues").click();
  await ui.act("Create queue", { Name: SCRIPT }, "Create");
  await ui.heading(SCRIPT);
  const headers = JSON.stringify({ [MARKUP]: MARKUP, "x-fairness-key": SCRIPT });
  await ui.act("Publish", { Payload: MARKUP, Headers: headers });
  await ui
    .region("Explanation")
    .getByText(/no consumer/i)
    .first()
    .waitFor();
  await ui.region("Tenants").getByText(SCRIPT).waitFor();
  await ui.link("Jobs").click();
  await page.locator("summary").click();
  assert.equal(await page.locator("pre").textContent(), MARKUP);
  await page.getByText(`${MARKUP}: ${MARKUP}`).waitFor();
  assert.equal(await page.locator("main img, main script").count(), 0);
  assert.equal(await depth(SCRIPT), 1);
});

test("a queue's charts open with the last hour, in which a gap has no value", async (context) => {
  const isHistory = (/** @type {URL} */ url) =>
    url.pathname.endsWith("/history") && url.searchParams.get("age") === "3600";
  // A test cannot wait for an hour, so it adds old samples to the broker's answer.
  await page.route(isHistory, async (route) => {
    const { pathname, search } = new URL(route.request().url());
    const json = await broker.api("GET", pathname + search);
    const present = json.samples.at(-1);
    for (let step = 300; step <= 360; step++) {
      const at_ms = present.at_ms - step * 10_000;
      json.samples.unshift({ ...present, at_ms, messages: 42, ready: 42 });
    }
    await route.fulfill({ json });
  });
  context.after(() => page.unroute(isHistory));
  await ui.link("Activity").click();
  const chart = page.getByRole("figure", { name: "Depths over time" });
  const ready = chart.getByRole("listitem").filter({ hasText: "Ready" });
  await chart.locator(".u-over").hover({ position: { x: 10, y: 50 } });
  await ready.getByText("42").waitFor();
  await chart.locator(".u-over").hover();
  await ready.getByText("–").waitFor();
  await ui.link("Jobs").click();
});

/** Waits for a value in a chart's legend. @param {string} name @param {string} label @param {string} value */
const charted = (name, label, value) =>
  page
    .getByRole("figure", { name })
    .getByRole("listitem")
    .filter({ hasText: label })
    .getByText(value, { exact: true })
    .waitFor();

test("a queue's page shows retries, outcomes and each tenant's failures", async () => {
  const [name, previous, hour] = ["outcomes", page.url(), 3_600_000];
  await broker.api("PUT", queuePath(name), { durable: true });
  await broker.api("PATCH", `/api/tanda/queues/${name}/settings`, {
    "retry-backoff": "fixed",
    "retry-initial-ms": hour,
    "retry-max-ms": hour,
  });
  await ui.go("queues", "/", name);
  // The totals begin with the broker's first sample of the queue.
  await page.getByText(/^totals of the last/).waitFor();
  await publish(name, "fails", { headers: { "x-fairness-key": MARKUP } });
  await once(broker.spawn("consume", name, "--count=1", "--exec=false"), "exit");
  await publish(name, "later", { headers: { "x-delay": hour } });
  await publish(name, "expires", { expiration: "0" });
  for (const [label, value] of Object.entries({ Total: "2", Retrying: "1", Delayed: "1" })) {
    await charted("Depths over time", label, value);
  }
  await charted("Outcomes over time", "Dropped", "1 total");
  await charted("Outcomes over time", "Completed", "0 total");
  await ui.region("Ledger").getByText("Dropped: expired1").waitFor();
  const tenant = ui.region("Tenants").getByRole("row").filter({ hasText: MARKUP });
  await tenant.getByRole("cell", { name: "100% 1 total" }).waitFor();
  await page.goto(previous);
  await ui.heading(SCRIPT);
  await broker.api("DELETE", queuePath(name));
});

test("the overview's charts end with its totals, however old the last sample is", async (context) => {
  const previous = page.url();
  await page.route("**/api/tanda/history", async (route) => {
    const json = await broker.api("GET", "/api/tanda/history");
    for (const it of json.samples) Object.assign(it, { messages: 77, publish_rate: 77 });
    await route.fulfill({ json });
  });
  context.after(() => page.unroute("**/api/tanda/history"));
  const loaded = page.waitForResponse("**/api/tanda/history");
  await ui.go("");
  await loaded;
  const chart = page.getByRole("figure", { name: "Depths over time" });
  await chart.locator(".u-over").hover({ position: { x: 5, y: 50 } });
  await charted("Depths over time", "Total", "77");
  await page.mouse.move(0, 0);
  await charted("Depths over time", "Total", "1");
  const pairs = await page.evaluate(() =>
    [
      ["Jobs", "Total"],
      ["Published", "Published"],
    ].map((labels) =>
      [".stat", ".legend li"].map((selector, index) => {
        const all = [...document.querySelectorAll(selector)];
        return all.find((it) => it.firstChild?.textContent === labels[index])?.lastChild
          ?.textContent;
      }),
    ),
  );
  for (const [total, last] of pairs) assert.equal(last, total ?? "a total");
  await page.goto(previous);
  await ui.heading(SCRIPT);
});

test("backticks in a name do not mark a command in an explanation", async () => {
  const [name, exchange] = ["expiring", "`tanda x`"];
  const segment = encodeURIComponent(exchange);
  await broker.api("PUT", `/api/exchanges/%2F/${segment}`, { type: "fanout" });
  await broker.api("PUT", queuePath("expired"), { durable: true });
  await broker.api("POST", `/api/bindings/%2F/e/${segment}/q/expired`, {});
  await broker.api("PUT", queuePath(name), {
    durable: true,
    arguments: { "x-message-ttl": 0, "x-dead-letter-exchange": exchange },
  });
  await publish(name, "x");
  const previous = page.url();
  await ui.link("Queues").first().click();
  await ui.link(name).click();
  const explanation = ui.region("Explanation");
  await explanation.getByText(/^Show all/).click();
  await explanation.getByText(`"${exchange}"`).waitFor();
  assert.equal(await explanation.locator("code", { hasText: /^tanda x$/ }).count(), 0);
  await page.goto(previous);
  await ui.heading(SCRIPT);
  for (const queue of [name, "expired"]) await broker.api("DELETE", queuePath(queue));
});

test("a page of another origin cannot write with the session", async (context) => {
  // Another port is the same site, so the browser does attach the cookie.
  const server = createServer((_, response) => response.end("<html></html>"));
  await new Promise((resolve) => server.listen(0, "127.0.0.1", () => resolve(null)));
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  context.after(() => server.close().closeAllConnections());
  const location = page.url();
  await page.goto(`http://127.0.0.1:${port}`);
  const purge = `${broker.url}/api/tanda/queues/${encodeURIComponent(SCRIPT)}/purge`;
  await page.setContent(`<form method="post" action="${purge}"><button>Win</button></form>`);
  await ui.button("Win").click();
  await page.getByText("cross_site").waitFor();
  assert.match(ui.problems.splice(0).join(), /status of 403/);
  assert.equal(await depth(SCRIPT), 1);
  await page.goto(location);
});

test("a purge needs confirmation, and Escape returns the focus", async () => {
  await ui.button("Purge").press("Enter");
  await page.getByRole("dialog").getByText("1 job").waitFor();
  await page.keyboard.press("Escape");
  await page.locator("button:focus", { hasText: "Purge" }).waitFor();
  assert.equal(await depth(SCRIPT), 1);
  await ui.act("Purge");
  await page.getByText("No jobs found").waitFor();
  assert.equal(await depth(SCRIPT), 0);
});

test("lists are paged and filtered, and any name works in a link", async () => {
  const name = "a/b %2F #?+&é";
  const names = [name, ...Array.from({ length: 55 }, (_, index) => `many-${100 + index}`)];
  for (const it of names) await broker.api("PUT", queuePath(it), { durable: true });
  await ui.go("queues");
  await ui.button("Next page").click();
  await ui.link("many-154").waitFor();
  await page.getByLabel("Filter by name").fill("%2F #?+&");
  await page.getByText("1 queue", { exact: true }).waitFor();
  await ui.link(name).click();
  await page.reload();
  await ui.heading(name);
  await ui.act("Delete");
  await ui.heading("Queues");
  await assert.rejects(depth(name), /404/);
});

test("a dry run moves nothing, and the redrive moves what it reported", async () => {
  const deadLetters = { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead" };
  await broker.api("PUT", queuePath("dead"), { durable: true });
  await broker.api("PUT", queuePath("work"), { durable: true, arguments: deadLetters });
  for (const payload of ["retry 1", "retry 2", "poison"]) await publish("work", payload);
  const reject = { count: 3, ackmode: "reject_requeue_false", encoding: "auto" };
  await broker.api("POST", `${queuePath("work")}/get`, reject);
  await ui.go("queues", "/", "dead", "redrive");
  await page.getByText("No redrives yet").waitFor();
  while ((await depth("dead")) < 3) {
    // Dead letters move after the reply.
  }
  await page.getByLabel("Payload contains").fill("retry");
  await ui.button("Dry run").click();
  await page.getByText("2 jobs would move").waitFor();
  assert.equal(await depth("work"), 0);
  await ui.act("Start redrive");
  await page.locator("article", { hasText: "2 jobs moved" }).getByText("done").waitFor();
  assert.deepEqual([await depth("work"), await depth("dead")], [2, 1]);
});

/** Publishes a message and rejects it. @param {string} queue */
async function deadLetter(queue) {
  await publish(queue, "failed");
  const reject = { count: 1, ackmode: "reject_requeue_false", encoding: "auto" };
  await broker.api("POST", `${queuePath(queue)}/get`, reject);
}

/** Redrives from a queue's tab, which must offer one message. @param {string} queue */
async function redriveOne(queue, destination = "") {
  await ui.go("queues", "/", queue, "redrive");
  await ui.heading(queue);
  await page.getByLabel("Destination").fill(destination);
  await ui.button("Dry run").click();
  await ui.button("Start redrive").waitFor();
  const latest = page.locator("article").first();
  await latest.getByText("1 job would move").waitFor();
  await ui.act("Start redrive");
  await latest.filter({ hasText: "1 job moved" }).getByText("done").waitFor();
}

test("a Fila queue's tab redrives its dead-letter queue, and no live message", async () => {
  await once(broker.spawn("queue", "create", "hooks", "--max-attempts", "1"), "exit");
  await broker.api("PUT", queuePath("spare"), { durable: true });
  await deadLetter("hooks");
  for (const payload of ["live 1", "live 2"]) await publish("hooks", payload);
  await redriveOne("hooks", "spare");
  await page.getByText("hooks.dlq holds 0 dead letters").waitFor();
  assert.deepEqual(await Promise.all(["hooks", "spare"].map(depth)), [2, 1]);
});

test("a shared dead-letter target gives up only the dead letters in question", async () => {
  const queues = ["shop-a", "shop-b", "parked", "review"];
  for (const it of queues) await broker.api("PUT", queuePath(it), { durable: true });
  await broker.api("POST", "/api/bindings/%2F/e/amq.fanout/q/parked", {});
  const definition = { "dead-letter-exchange": "amq.fanout" };
  await broker.api("PUT", "/api/policies/%2F/shops", { pattern: "^shop-", definition });
  await publish("parked", "live");
  for (const it of ["shop-b", "shop-a"]) await deadLetter(it);
  await publish("shop-a", "live");
  while ((await depth("parked")) < 3) {
    // Dead letters move after the reply.
  }
  await redriveOne("shop-a");
  assert.deepEqual(await Promise.all(queues.map(depth)), [2, 0, 2, 0]);
  await redriveOne("parked", "review");
  assert.deepEqual(await Promise.all(queues.map(depth)), [2, 0, 1, 1]);
});

test("a queue without dead letters offers none of its messages", async () => {
  await publish("many-102", "live");
  await ui.go("queues", "/", "many-102", "redrive");
  await page.getByText("many-102 has no dead-letter queue.").waitFor();
  await ui.button("Search the whole queue").click();
  await ui.button("Dry run").click();
  await page.getByText("1 skipped: they are not dead letters").waitFor();
  await page.getByLabel("Destination").fill("spare");
  await ui.button("Dry run").click();
  await page.getByRole("alert").getByText("may hold live jobs").waitFor();
  assert.equal(await ui.button("Start redrive").count(), 0);
});

test("the route tester follows a binding that is added and removed", async () => {
  await ui.go("exchanges");
  await ui.link("amq.topic").click();
  await ui.act("Add binding", { Name: SCRIPT, "Routing key": "order.#" });
  const tester = ui.region("Route tester");
  await tester.getByLabel("Routing key").fill("order.paid");
  await ui.button("Test route").click();
  await tester.getByRole("link", { name: SCRIPT }).waitFor();
  await ui.act("Unbind");
  await ui.button("Test route").click();
  await tester.getByText("would match no binding").waitFor();
});

test("a queue is created with settings, and an edit sends only the changes", async () => {
  const dialog = page.getByRole("dialog");
  await ui.go("queues");
  await ui.button("Create queue").click();
  await dialog.getByText("Limits", { exact: true }).click();
  await ui.fill({ Name: "jobs", "message-ttl": "soon", "max-length": "5" });
  await dialog.getByLabel("overflow", { exact: true }).selectOption("reject-publish");
  await dialog.getByLabel("Type", { exact: true }).selectOption("fila");
  await ui.button("Create").click();
  await page.getByRole("alert").getByText("“message-ttl” cannot be “soon”").waitFor();
  await ui.fill({ "message-ttl": "2h" });
  await ui.button("Create").click();
  await ui.link("Settings").click();
  await page.getByRole("row", { name: /^message-ttl.*2 h queue/ }).waitFor();
  await page.getByRole("row", { name: /^overflow.*reject-publish queue/ }).waitFor();
  await ui.region("Limits").getByRole("button", { name: "Edit" }).click();
  await ui.fill({ "max-length": "", "max-length-bytes": "1KiB", "ttl-header": "7" });
  const request = page.waitForRequest((it) => it.method() === "PATCH");
  await ui.button("Preview").click();
  await ui.button("Save").click();
  const expected = { "max-length": null, "max-length-bytes": 1024, "ttl-header": "7" };
  assert.deepEqual((await request).postDataJSON(), expected);
  await page.getByRole("row", { name: /^max-length .*not set default/ }).waitFor();
});

test("an automatic dead-letter queue offers only what it accepts", async () => {
  await ui.link("jobs.dlq").click();
  await ui.heading("jobs.dlq");
  await ui.link("Settings").click();
  await ui.region("Limits").getByRole("button", { name: "Edit" }).waitFor();
  await ui.button("Purge").waitFor();
  for (const hidden of [ui.button("Delete"), ui.button("Publish"), ui.region("Scripts")]) {
    assert.equal(await hidden.count(), 0);
  }
});

test("the redrive follows a dead-letter queue that an update named", async () => {
  await broker.api("PUT", queuePath("failures"), { durable: true });
  await broker.api("PATCH", "/api/tanda/queues/many-103/settings", {
    "dead-letter-queue": "failures",
  });
  await deadLetter("many-103");
  while ((await depth("failures")) < 1) {
    // Dead letters move after the reply.
  }
  await redriveOne("many-103");
  assert.equal(await depth("many-103"), 1);
});

test("the quota of a virtual host is set and cleared", async () => {
  await ui.link("Virtual hosts").click();
  await ui.link("/").click();
  await ui.act("Set limits", { Queues: "1000", "Stored bytes": "1073741824" }, "Save");
  await ui.region("Quota").getByText("1.0 GiB").waitFor();
  await ui.act("Set limits", { "Stored bytes": "" }, "Save");
  const expected = [{ vhost: "/", value: { "max-queues": 1000 } }];
  assert.deepEqual(await broker.api("GET", "/api/vhost-limits"), expected);
});

test("a consumer's connection is opened from its queue and closed", async () => {
  const consumer = broker.spawn("consume", "many-100", "--ack");
  try {
    await ui.go("queues", "/", "many-100");
    const link = ui.region("Consumers").getByRole("link").last();
    await link.waitFor();
    const [{ name }] = await broker.api("GET", "/api/connections");
    await link.click();
    await ui.act("Close connection");
    await ui.heading("Connections");
    await page.getByText(name).waitFor({ state: "detached" });
    await assert.rejects(broker.api("GET", `/api/connections/${encodeURIComponent(name)}`), /404/);
  } finally {
    consumer.kill();
  }
});

test("all warnings are visible, and a tenant's page counts only its own messages", async () => {
  for (const flags of [[], ["--tenant", "acme", "second"]]) {
    await once(broker.spawn("send", "many-110", "first", "--delay", "1h", ...flags), "exit");
  }
  for (const body of [{}, { fairness_key: "acme" }]) {
    await broker.api("PUT", `${queuePath("many-110")}/pause`, body);
  }
  await ui.go("queues", "/", "many-110");
  for (const subject of ["The queue", '"acme"'])
    await page.getByText(`${subject} was paused`).waitFor();
  await ui.link("Open the tenant").click();
  await page.locator(".stat", { hasText: /^Backlog2$/ }).waitFor();
  await ui.go("queues", "/", "many-110", "tenants", "");
  await page.locator(".stat", { hasText: /^Backlog1$/ }).waitFor();
  await ui.act("Remove jobs");
  await ui.region("Oldest waiting jobs").getByText("Nothing is waiting").waitFor();
  assert.equal(await depth("many-110"), 2);
});

test("exported definitions restore a deleted queue", async () => {
  await ui.go("definitions");
  const download = page.waitForEvent("download");
  await ui.button("Download").click();
  const buffer = readFileSync(await (await download).path());
  await broker.api("DELETE", queuePath("many-101"));
  const file = { name: "definitions.json", mimeType: "application/json", buffer };
  await page.getByLabel("Definitions file").setInputFiles(file);
  await ui.button("Dry run").click();
  await page.getByText("Would be imported").waitFor();
  await assert.rejects(depth("many-101"), /404/);
  await ui.act("Import");
  assert.equal(await depth("many-101"), 0);
});

test("a user without a password is created for certificate logins", async () => {
  await ui.link("Users").click();
  await ui.button("Add user").click();
  await page.getByText("can log in only with a client certificate").waitFor();
  await ui.fill({ Name: "sensor" });
  await ui.button("Save").click();
  await ui.heading("sensor");
  assert.equal((await broker.api("GET", "/api/users/sensor")).has_password, false);
});

test("a restricted user sees only what it may do, until its password changes", async () => {
  await ui.link("Users").click();
  await ui.button("Add user").click();
  await ui.fill({ Name: "anna", Password: "secret" });
  await page.getByLabel("management").check();
  await ui.button("Save").click();
  await ui.heading("anna");
  await ui.act("Grant access", { Configure: "", Write: "", Read: "^work$" }, "Save");
  await ui.button("Log out").click();
  await page.getByLabel("User name").waitFor();
  await page.reload();
  await ui.logIn("anna", "secret");
  await ui.link("Queues").click();
  await page.getByText("1 queue", { exact: true }).waitFor();
  await ui.link("work").click();
  await ui.link("Jobs").click();
  await page.getByText("retry 1").waitFor();
  await ui.link("Redrive").click();
  await page.getByText("that you may read").waitFor();
  for (const hidden of [
    ui.link("Users"),
    ui.link("Policies"),
    ui.button("Delete"),
    ui.button("Publish"),
  ]) {
    assert.equal(await hidden.count(), 0);
  }
  await broker.api("PUT", "/api/users/anna", { password: "changed" });
  await page.getByLabel("User name").waitFor();
});

test("an API key logs in under a service name, until it is revoked", async () => {
  const named = await Ui.open(browser, broker.url.replace("127.0.0.1", "broker.test"));
  await named.logInWithKey(ROOT_KEY);
  await named.link("API keys").click();
  await named.button("Create key").click();
  await named.fill({ Name: "deploy" });
  await named.page.getByLabel("Superadmin").check();
  await named.button("Create").click();
  const key = await named.page.getByRole("textbox", { name: "API key" }).inputValue();
  await named.button("Done").click();
  await named.button("Log out").click();
  await named.logInWithKey(key);
  await named.link("API keys").click();
  await named.page.getByRole("row", { name: "deploy" }).getByText("Revoke").click();
  await named.page.getByRole("dialog").getByRole("button", { name: "Revoke" }).click();
  await named.page.getByLabel("User name").waitFor();
  assert.deepEqual(named.problems, []);
});

test("without authentication, an alarm and a stopped broker are shown", async (context) => {
  const open = await Broker.start({ needsLogin: false, options: ["--disk-alarm", "1024TiB"] });
  context.after(() => open.stop());
  const anonymous = await Ui.open(browser, open.url);
  await anonymous.heading("Overview");
  await anonymous.page.locator(".banners").getByText(/disk/i).first().waitFor();
  assert.deepEqual(anonymous.problems, []);
  await open.stop();
  await anonymous.page.getByText("The broker does not answer.", { exact: true }).waitFor();
});
