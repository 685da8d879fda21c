// Single messages, groups of dead letters, forms and destructive actions, against a real broker.
// The tests run in order and share one page.

import assert from "node:assert/strict";
import { once } from "node:events";
import { after, afterEach, test } from "node:test";
import { connect } from "amqplib";
import { violations } from "./accessibility.js";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import { Ui } from "./ui.js";

const [broker, browser] = await Promise.all([Broker.start(), launch()]);
after(() => Promise.all([browser.close(), broker.stop()]));

const ui = await Ui.open(browser, broker.url);
const { page } = ui;
const dialog = page.getByRole("dialog");
await ui.logInWithKey(ROOT_KEY);
await ui.heading("Overview");
afterEach(() => assert.deepEqual(ui.problems.splice(0), []));

const MARKUP = "<img src=x onerror=alert()>";
const JOBS = "<b>jobs";
const DEAD = `${JOBS}.dlq`;

/** @param {string} queue */
const pathOf = (queue) => `/api/tanda/vhosts/%2F/queues/${encodeURIComponent(queue)}`;
/** @param {string} queue @param {object} settings */
const create = (queue, settings = {}) =>
  broker.api("POST", `${pathOf(queue)}/settings`, { "queue-type": "fila", ...settings });
/** @param {string} queue @returns {Promise<{ id: string, payload: string, state: string }[]>} */
const peek = async (queue) => (await broker.api("GET", `${pathOf(queue)}/messages`)).messages;
/** @param {string} queue */
const payloads = async (queue) => (await peek(queue)).map((it) => it.payload).sort();
/** @param {string[]} args */
const cli = (...args) => once(broker.spawn(...args), "exit");
/** @param {string} queue @param {string} payload @param {object} properties */
const publish = (queue, payload, properties = {}, vhost = "%2F") =>
  broker.api("POST", `/api/exchanges/${vhost}/amq.default/publish`, {
    routing_key: queue,
    properties,
    payload,
    payload_encoding: "string",
  });

/**
 * Fails one new message for each error, which is also its payload. The queue must be empty.
 * @param {string} queue @param {string[]} errors
 */
async function fail(queue, errors) {
  for (const it of errors) await publish(queue, it, { delivery_mode: 2 });
  for (const { id, payload } of await peek(queue)) {
    await cli("amaquet", "queue.pop", queue);
    await cli("amaquet", "queue.nack", queue, id, `error=${payload}`);
  }
}

/** Checks accessibility, and that no name or error became an element. */
async function checkPage() {
  assert.equal(await page.locator(":is(main, dialog) :is(img, b)").count(), 0);
  assert.deepEqual(await violations(page), []);
}

/** @param {string} name */
async function confirm(name) {
  await dialog.getByRole("button", { name, exact: true }).click();
  await dialog.waitFor({ state: "detached" });
}

/** @param {string[]} names */
async function assertNoButtons(...names) {
  for (const name of names) assert.equal(await ui.button(name).count(), 0, name);
}

/** @param {string} queue @param {string} label @param {string} text */
async function search(queue, label, text) {
  await ui.go("definitions");
  await ui.heading("Definitions");
  await ui.go("queues", "/", queue, "messages");
  await ui.heading(queue);
  await page.locator("summary").first().waitFor();
  await page.getByLabel(label, { exact: true }).fill(text);
  await ui.button("Search").click();
}

/** @param {string} text */
const group = (text) => ui.region("Dead letters by error").getByRole("row", { name: text });

test("a schedule is created, edited, run, paused and deleted", async () => {
  await create("reports");
  await ui.go("queues", "/", "reports", "schedules");
  const name = `a/${MARKUP}`;
  const path = `${pathOf("reports")}/schedules/${encodeURIComponent(name)}`;
  await ui.button("Add schedule").click();
  await ui.fill({ Name: name, "Cron pattern": "0 0 30 2 *", Payload: MARKUP, TTL: "90s" });
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.getByText("matches no time").waitFor();
  await checkPage();
  await ui.fill({ "Cron pattern": "@yearly", "Time zone": "Europe/Berlin" });
  await confirm("Save");
  const { message, ...before } = await broker.api("GET", path);
  await ui.act("Edit", { Tenant: "acme" }, "Save");
  const after = { ...before, message: { ...message, fairness_key: "acme", ttl_ms: 90_000 } };
  assert.deepEqual(await broker.api("GET", path), after);
  await ui.act("Run");
  assert.deepEqual(await payloads("reports"), [MARKUP]);
  const list = ui.region("Schedules");
  await list.getByRole("button", { name: "Pause" }).click();
  await confirm("Pause");
  await list.getByText("paused").waitFor();
  await checkPage();
  await ui.act("Resume");
  await list.getByRole("searchbox").fill("other");
  await list.getByText("No schedule matches").waitFor();
  await list.getByRole("searchbox").fill("acme");
  await list.getByRole("button", { name: "Delete" }).click();
  await confirm("Delete");
  await list.getByText("No schedules").waitFor();
});

test("a batch shows its progress, and is cancelled for one tenant only", async () => {
  await create("pages", { "batch-header": "upload" });
  const name = `a/${MARKUP}`;
  for (const key of ["acme", "other"]) {
    await cli("send", "pages", `--tenant=${key}`, `--header=upload=${name}`, key, key);
  }
  await cli("batch", "close", "pages", name, "--tenant=acme", "--then", "pages", "last");
  await cli("consume", "pages", "--count=1", "--ack");
  await ui.go("tenants", "/", "acme");
  await page.getByText("1 of 2 · 1 completed").waitFor();
  await checkPage();
  await ui.link("1 active batch").click();
  const list = ui.region("Batches");
  assert.equal(await list.getByRole("progressbar").getAttribute("aria-valuenow"), "1");
  await checkPage();
  await ui.act("Cancel batch");
  await list.getByText("2 of 2 · 1 completed · 1 removed").waitFor();
  assert.deepEqual(await payloads("pages"), ["other", "other"]);
  await list.getByLabel("State").selectOption("open");
  await list.getByText("No batch matches").waitFor();
  await list.getByRole("searchbox", { name: "Name" }).fill(name);
  await list.getByText("2 of 2").waitFor();
});

test("a bucket of a throttle that counts cost gets an override, and loses it", async () => {
  const throttle = "--throttle=tokens=100/1h;counts=cost;key=fairness-key";
  await cli("queue", "create", "llm", "--cost-header=tokens", "--fairness=cost", throttle);
  await cli("send", "llm", `--tenant=${MARKUP}`, "--header=tokens=70", "x");
  await cli("consume", "llm", "--count=1", "--ack");
  await ui.go("throttles", "/", "tokens");
  await page.getByText("70 of 100 per hour").waitFor();
  const fields = { Tenant: MARKUP, "Total cost": "500", Window: "1h" };
  await ui.button("Set override").click();
  await ui.fill(fields);
  await ui.button("Preview").click();
  await dialog.getByText("removes no stored job").waitFor();
  await confirm("Save");
  await page.getByText("70 of 500 per hour").waitFor();
  await checkPage();
  await ui.go("tenants", "/", MARKUP);
  await ui.region("Throttle overrides").getByText("500 per hour").waitFor();
  await ui.act("Remove");
  await ui.go("throttles", "/", "tokens");
  await page.getByText("70 of 100 per hour").waitFor();
});

test("a schedule with a misleading pattern is saved with a warning", async () => {
  await create("polls");
  await ui.go("queues", "/", "polls", "schedules");
  await ui.button("Add schedule").click();
  await ui.fill({ Name: "poll", "Cron pattern": "15 10 ? * 6L" });
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.getByText("mean Friday").waitFor();
  await checkPage();
  await dialog.getByRole("button", { name: "Close" }).click();
  await ui.region("Schedules").getByText("mean Friday").waitFor();
  await checkPage();
});

test("a tenant's cooldown ends with Resume, and a purge can forget keys", async () => {
  await create("hooks", { "cooldown-after": 1, "cooldown-initial": 3_600_000 });
  const properties = { headers: { "x-fairness-key": "acme", "x-idempotency-key": "7" } };
  await publish("hooks", "first", properties);
  await cli("consume", "hooks", "--count=1", "--exec=false");
  await ui.go("queues", "/", "hooks");
  await page.getByText("demand 0").waitFor();
  await ui.link("acme").click();
  const notice = page.getByText("The tenant is cooling down after 1 failure.");
  await notice.waitFor();
  await ui.act("Resume");
  await notice.waitFor({ state: "detached" });
  await ui.go("queues", "/", "hooks");
  await ui.button("Purge").click();
  await dialog.getByLabel("Forget deduplication keys").check();
  await confirm("Purge");
  await publish("hooks", "again", properties);
  assert.deepEqual(await payloads("hooks"), ["again"]);
});

test("a search continues past empty pages, and its filter survives a reload", async () => {
  await create("long");
  const batch = Array(22_000).fill("x");
  for (const it of [batch, batch, batch]) await cli("send", "long", "--quiet", ...it);
  await publish("long", "needle", { message_id: "order-7", headers: { shop: MARKUP } });
  const first = await broker.api("GET", `${pathOf("long")}/messages?contains=needle`);
  assert.deepEqual(first.messages, [], "the queue must be longer than one request examines");
  const searches = { "Payload contains": "needle", Header: `shop:${MARKUP}`, ID: "order-7" };
  for (const [label, text] of Object.entries(searches)) {
    await search("long", label, text);
    await page.getByText("1 job found").waitFor();
  }
  await page.reload();
  await page.getByText("needle").waitFor();
  assert.equal(await page.getByLabel("ID", { exact: true }).inputValue(), "order-7");
  await search("long", "Payload contains", "x");
  await ui.button("Find more").click();
  await page.getByText("40 jobs so far").waitFor();
});

test("a failed message shows its attempts, and is released and cancelled", async () => {
  await create("retries", { "retry-initial-ms": 3_600_000, "retry-max-ms": 3_600_000 });
  await fail("retries", [MARKUP]);
  await ui.go("queues", "/", "retries", "messages");
  await page.locator(".last-error", { hasText: MARKUP }).waitFor();
  await checkPage();
  await search("retries", "ID", (await peek("retries"))[0]?.id ?? "");
  const events = ui.region("Timeline").getByRole("listitem");
  await events.filter({ hasText: "Attempt 1: failed" }).getByText(MARKUP).waitFor();
  await ui.button("Release").waitFor();
  await checkPage();
  await ui.act("Release");
  await events.getByText("Released").waitFor();
  await assertNoButtons("Release", "Redrive");
  await ui.act("Cancel job");
  await page.getByText("The job has left retries.").waitFor();
  await assertNoButtons("Cancel job");
  assert.deepEqual(await peek("retries"), []);
});

test("an idempotency key finds its message", async () => {
  await cli("send", "retries", "--quiet", "--idempotency-key", "scene/7", "render");
  await search("retries", "ID", "scene/7");
  await ui.region("Content").getByText("render").waitFor();
});

test("one group of dead letters is redriven, and another is removed", async () => {
  await create(JOBS, { "max-attempts": 1 });
  await fail(JOBS, ["order 1234 timed out", "order 5678 timed out", "spam", MARKUP, MARKUP]);
  await ui.go("queues", "/", JOBS, "redrive");
  await group("timed out").getByRole("link", { name: "2", exact: true }).click();
  await page.getByText("2 jobs found").waitFor();
  await page.goBack();
  await group(MARKUP).waitFor();
  await checkPage();
  await group("timed out").getByRole("button", { name: "Redrive" }).click();
  await dialog.getByText("2 jobs would move").waitFor();
  await confirm("Redrive");
  await group("timed out").waitFor({ state: "detached" });
  await group("spam").getByRole("button", { name: "Remove" }).click();
  await dialog.getByText("1 job would be removed").waitFor();
  await checkPage();
  await confirm("Remove");
  await group("spam").waitFor({ state: "detached" });
  assert.deepEqual(await payloads(JOBS), ["order 1234 timed out", "order 5678 timed out"]);
  assert.deepEqual(await payloads(DEAD), [MARKUP, MARKUP]);
});

test("a dead letter is found from its source queue, and redriven alone", async () => {
  const [older, newer] = (await peek(DEAD)).map((it) => it.id);
  await search(JOBS, "ID", newer ?? "");
  await ui.act("Redrive");
  await ui.region("Timeline").getByText("Redriven").waitFor();
  assert.deepEqual(
    (await peek(DEAD)).map((it) => it.id),
    [older],
  );
});

test("a removal from a shared target spares other queues, live messages and late arrivals", async () => {
  await create("shared", { "queue-type": "classic" });
  await publish("shared", "live");
  const expires = { "queue-type": "classic", "message-ttl": 0, "dead-letter-queue": "shared" };
  /** @param {string} queue @param {string} payload */
  const expire = async (queue, payload) => {
    await publish(queue, payload);
    while (!(await payloads("shared")).includes(payload)) {
      // Dead letters move after the reply.
    }
  };
  for (const name of ["other", "own"]) {
    await create(name, expires);
    await expire(name, name);
  }
  await ui.go("queues", "/", "own", "redrive");
  await group("expired").getByRole("link", { name: "1", exact: true }).waitFor();
  await ui.button("Remove").click();
  await dialog.getByText("1 job would be removed").waitFor();
  await expire("own", "late");
  await confirm("Remove");
  await page.locator("article", { hasText: "1 job removed" }).waitFor();
  assert.deepEqual(await payloads("shared"), ["late", "live", "other"]);
});

test("a group that may include live messages cannot be removed", async () => {
  await create("wait", { "queue-type": "classic" });
  await create("inbox", { "queue-type": "classic", "dead-letter-queue": "wait" });
  await broker.api("PATCH", `${pathOf("wait")}/settings`, {
    "message-ttl": 0,
    "dead-letter-queue": "inbox",
  });
  await publish("wait", "back from the delay queue");
  for (const name of ["s1", "s2", "s3", "s4", "s5"]) {
    await create(name, { "queue-type": "classic", "max-length": 0, "dead-letter-queue": "inbox" });
    await publish(name, name);
  }
  while ((await peek("inbox")).length < 6) {
    // Dead letters move after the reply.
  }
  await ui.go("queues", "/", "inbox", "redrive");
  await group("s5").getByRole("button", { name: "Redrive" }).waitFor();
  assert.deepEqual([await group("expired").count(), await ui.button("Remove").count()], [0, 0]);
});

test("an exclusive queue cannot be unbound, and counts when its connection closes", async () => {
  await broker.api("PUT", "/api/users/app", { password: "secret", tags: "" });
  await broker.api("PUT", "/api/permissions/%2F/app", { configure: ".*", write: ".*", read: ".*" });
  const client = await connect(`amqp://app:secret@${broker.addresses.amqp}`, {
    clientProperties: { connection_name: "billing" },
  });
  client.on("error", () => {});
  const channel = await client.createChannel();
  await channel.assertQueue("a-reply", { exclusive: true });
  for (const it of ["a-reply", "inbox"]) await channel.bindQueue(it, "amq.direct", it);
  await publish("a-reply", "x");
  await ui.go("exchanges", "/", "amq.direct");
  await page.getByRole("row", { name: "inbox" }).getByText("Unbind").waitFor();
  assert.equal(await page.getByText("Unbind").count(), 1);
  await ui.go("users", "app");
  await ui.heading("app");
  await ui.button("Delete").click();
  await dialog.getByText("That removes 1 message.").waitFor();
  await page.goto(`${broker.url}/#/connections?name=bill`);
  await ui.link("billing").click();
  await ui.button("Close connection").click();
  await dialog.getByText("1 message", { exact: true }).waitFor();
  await confirm("Close connection");
});

test("a lower limit states its losses, and a changed field needs a new preview", async () => {
  await create("mail-a", { "queue-type": "classic" });
  for (const it of ["1", "2", "3"]) await publish("mail-a", it);
  await ui.go("queues", "/", "mail-a", "settings");
  await ui.region("Limits").getByRole("button", { name: "Edit" }).click();
  await ui.fill({ "max-length": "1" });
  await ui.button("Preview").dblclick();
  await dialog.getByText("can remove up to 2 jobs from 1 queue").waitFor();
  await checkPage();
  await ui.fill({ "max-length": "3" });
  await ui.button("Preview").click();
  await dialog.getByText("removes no stored job").waitFor();
  await confirm("Save");
  await page.getByRole("row", { name: /^max-length .* 3 queue/ }).waitFor();
  assert.equal((await peek("mail-a")).length, 3);
});

test("a new policy previews its queues, and is shown on them", async () => {
  await create("mail-<b>", { "queue-type": "classic" });
  await ui.go("policies");
  await ui.button("Add policy").click();
  await dialog.getByText("Limits", { exact: true }).click();
  await ui.fill({ Name: MARKUP, Pattern: "^mail-(", "max-length": "2" });
  await ui.button("Preview").click();
  await dialog.getByRole("alert").getByText("pattern").waitFor();
  await ui.fill({ Pattern: "^mail-" });
  await ui.button("Preview").click();
  await dialog.getByRole("row", { name: `mail-<b> none ${MARKUP} 0` }).waitFor();
  await dialog.getByText("can remove up to 1 job from 1 queue").waitFor();
  await checkPage();
  assert.deepEqual(await broker.api("GET", "/api/policies"), []);
  await confirm("Save");
  await ui.go("queues", "/", "mail-a", "settings");
  await ui.region("Limits").getByRole("link", { name: MARKUP }).click();
  await ui.region("Queues").getByRole("link", { name: "mail-<b>" }).waitFor();
  await checkPage();
  await ui.button("Delete").click();
  await dialog.getByText("affects 2 queues").waitFor();
  await confirm("Delete");
  assert.deepEqual(await broker.api("GET", "/api/policies"), []);
});

test("an edit keeps the keys of a policy that have no field or did not change", async () => {
  const path = "/api/policies/%2F/imported";
  const kept = {
    "ha-mode": "exactly",
    "ha-params": 2,
    "dead-letter-exchange": "",
    "ordering-key": ["header:account", "fairness-key"],
  };
  const definition = { ...kept, "message-ttl": 60_000, "max-length": 5 };
  await broker.api("PUT", path, { pattern: "^old", "queue-types": ["classic"], definition });
  const before = await broker.api("GET", path);
  await ui.go("policies", "/", "imported");
  await ui.heading("imported");
  await ui.button("Edit").click();
  await ui.fill({ "message-ttl": "2h", "max-length": "" });
  await ui.button("Preview").click();
  await confirm("Save");
  const expected = { ...before, definition: { ...kept, "message-ttl": 7_200_000 } };
  assert.deepEqual(await broker.api("GET", path), expected);
});

test("deleting a queue or a virtual host states the messages that go with it", async () => {
  await ui.go("queues", "/", JOBS);
  await ui.heading(JOBS);
  await ui.button("Delete").click();
  await dialog.getByText("removes 3 jobs").waitFor();
  await dialog.getByText(`${DEAD} is deleted too, with 1 dead letter.`).waitFor();
  await broker.api("PUT", "/api/vhosts/shop", {});
  await broker.api("PUT", "/api/queues/shop/orders", { durable: true });
  await publish("orders", "x", {}, "shop");
  await ui.go("vhosts");
  await page.getByRole("row", { name: "shop" }).getByRole("button", { name: "Delete" }).click();
  await dialog.getByText("removes 1 job").waitFor();
  await ui.fill({ "Type its name to confirm": "shop" });
  await confirm("Delete");
  await ui.link("shop").waitFor({ state: "detached" });
  await assertNoButtons("Delete");
});

/** @param {string} name @param {string} tags @param {string} read */
async function logInAs(name, tags, read) {
  await broker.api("PUT", `/api/users/${name}`, { password: "secret", tags });
  await broker.api("PUT", `/api/permissions/%2F/${name}`, { configure: "", write: "", read });
  await ui.button("Log out").click();
  await ui.logIn(name, "secret");
  await ui.heading("Overview");
}

test("a user who may only read is offered nothing that needs another permission", async () => {
  await broker.api("POST", "/api/bindings/%2F/e/amq.topic/q/retries", {});
  await logInAs("reader", "management", ".*");
  await ui.go("queues");
  await ui.link("retries").waitFor();
  await assertNoButtons("Create queue");
  await ui.go("exchanges");
  await ui.link("amq.topic").waitFor();
  await assertNoButtons("Create exchange");
  await ui.link("amq.topic").click();
  await ui.link("retries").waitFor();
  await assertNoButtons("Add binding", "Unbind", "Delete", "Publish");
  await ui.go("queues", "/", JOBS, "redrive");
  await ui.button("Remove").waitFor();
  await assertNoButtons("Redrive", "Delete", "Publish");
  await group(MARKUP).getByRole("link", { name: MARKUP }).click();
  await ui.button("Cancel job").waitFor();
  await assertNoButtons("Redrive");
});

test("a binding can be added once the account may use both ends", async () => {
  await broker.api("PUT", "/api/permissions/%2F/reader", {
    configure: "",
    write: "^retries$",
    read: ".*",
  });
  await ui.go("exchanges", "/", "amq.direct");
  await ui.act("Add binding", { Name: "retries" });
  await ui.go("queues", "/", "retries", "bindings");
  await ui.heading("retries");
  await ui.act("Add binding", { "From exchange": "amq.fanout" });
});

test("a monitoring user sees no content and is offered no change", async () => {
  await logInAs("monitor", "monitoring", "");
  await ui.go("queues", "/", DEAD, "messages", (await peek(DEAD))[0]?.id ?? "");
  await page.getByText("need the read permission").waitFor();
  await assertNoButtons("Cancel job", "Redrive");
  await ui.go("queues", "/", JOBS, "redrive");
  await page.getByText("You may not read the jobs").waitFor();
  await ui.link("Settings").click();
  await ui.region("Limits").waitFor();
  await assertNoButtons("Edit", "Purge", "Delete", "Publish");
});
