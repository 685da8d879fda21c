// Actions that could reach more than the user sees.

import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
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

/** @param {string} queue @param {string} [target] @param {object} more */
function declare(queue, target, more = {}) {
  const route = target && { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": target };
  return broker.api("PUT", `/api/queues/%2F/${queue}`, {
    durable: true,
    arguments: { ...route, ...more },
  });
}

/** @param {string} queue */
const publish = (queue) =>
  broker.api("POST", "/api/exchanges/%2F/amq.default/publish", {
    routing_key: queue,
    properties: {},
    payload: queue,
    payload_encoding: "string",
  });

/** Publishes a message, and rejects it. @param {string} queue */
async function reject(queue) {
  await publish(queue);
  const body = { count: 1, ackmode: "reject_requeue_false", encoding: "auto" };
  await broker.api("POST", `/api/queues/%2F/${queue}/get`, body);
}

/** @param {string} queue @param {number} count @returns {Promise<{ id: string }[]>} */
async function arrivals(queue, count) {
  const { messages } = await broker.api("GET", `/api/tanda/queues/${queue}/messages`);
  return messages.length === count ? messages : arrivals(queue, count);
}

test("a job that a delay queue has returned is no dead letter on any page", async () => {
  await declare("jobs", "retry");
  await declare("retry", "jobs", { "x-message-ttl": 0 });
  await reject("jobs");
  const [job] = await arrivals("jobs", 1);
  await ui.go("queues", "/", "retry", "redrive");
  await page.getByText("No dead letters found").waitFor();
  await ui.go("queues", "/", "jobs", "messages", job?.id ?? "");
  await ui.button("Cancel job").waitFor();
  assert.equal(await ui.button("Redrive").count(), 0);
  const explanation = await broker.api("GET", "/api/tanda/queues/jobs/explain");
  assert.doesNotMatch(JSON.stringify(explanation), /holds dead letters/);

  await declare("other", "jobs");
  await reject("other");
  await arrivals("jobs", 2);
  await ui.go("queues", "/", "jobs", "redrive");
  await ui.button("Dry run").click();
  await page.getByText("1 job would move").waitFor();
});

test("a removal warns that expired messages may be delayed jobs", async () => {
  await declare("due");
  await declare("later", "due", { "x-message-ttl": 0 });
  await publish("later");
  await arrivals("due", 1);
  for (const queue of ["due", "later"]) {
    await ui.go("queues", "/", queue, "redrive");
    await ui.heading(queue);
    await ui.button("Remove").click();
    await dialog.getByText("may be live jobs of due").waitFor();
  }
});

test("a removal from a declared NAME.dlq spares the dead letters of other queues", async () => {
  await declare("orders", "orders.dlq", { "x-max-length": 0 });
  await declare("payments", "orders.dlq", { "x-max-length": 0 });
  await declare("orders.dlq");
  for (const it of ["orders", "payments", "payments"]) await publish(it);
  await arrivals("orders.dlq", 3);
  await ui.go("queues", "/", "orders", "redrive");
  await ui.heading("orders");
  await ui.button("Remove").click();
  await dialog.getByText("1 job would be removed").waitFor();
});

test("adding a virtual host does not change one of that name", async () => {
  await broker.api("PUT", "/api/vhosts/shop", { default_queue_type: "quorum" });
  await ui.go("vhosts");
  await ui.button("Add virtual host").click();
  await ui.fill({ Name: "shop" });
  await ui.button("Save").click();
  await dialog.getByText("already exists").waitFor();
  assert.equal((await broker.api("GET", "/api/vhosts/shop")).default_queue_type, "quorum");
});

test("a user does not get a misspelled tag", async () => {
  await ui.go("users");
  await ui.button("Add user").click();
  for (const [tags, advice] of Object.entries({
    "team, Administrator": "select administrator",
    "monitoring management": "Separate tags with commas",
  })) {
    await ui.fill({ Name: "anna", "Other tags": tags });
    await ui.button("Save").click();
    await dialog.getByText(advice).waitFor();
  }
});

test("granting access does not widen existing permissions", async () => {
  await broker.api("PUT", "/api/users/app", { password: "secret", tags: "" });
  await broker.api("PUT", "/api/permissions/%2F/app", { configure: "", write: "", read: "^a$" });
  await ui.go("users", "app");
  await ui.button("Grant access").click();
  await ui.button("Save").click();
  await dialog.getByText("already exists").waitFor();
  assert.equal((await broker.api("GET", "/api/permissions/%2F/app")).read, "^a$");
});

test("the page of a missing queue shows it once a client declares it", async () => {
  await ui.go("queues", "/", "replies");
  await page.getByText("Not found").waitFor();
  await declare("replies");
  await ui.button("Purge").waitFor();
});

test("a restricted user gets only the virtual hosts and links that it may use", async () => {
  await broker.api("PUT", "/api/users/app", { tags: "management" });
  await broker.api("PUT", "/api/permissions/shop/app", { configure: "^a$", write: "", read: "" });
  await ui.button("Log out").click();
  await ui.logIn("app", "secret");
  await ui.link("Queues").click();
  await ui.act("Create queue", { Name: "a" }, "Create");
  await page.getByText("virtual host shop").waitFor();
  await ui.link("Bindings").click();
  await page.getByText("amq.default").waitFor();
  assert.equal(await ui.link("amq.default").count(), 0);
});
