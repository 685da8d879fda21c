// A confirmation names what will happen, the result says what did, and a destructive action does no
// more than was confirmed. Both virtual hosts have objects of the same names.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { after, afterEach, test } from "node:test";
import { connect } from "amqplib";
import { violations } from "./accessibility.js";
import { Broker } from "./broker.js";
import { launch } from "./browser.js";
import { Ui } from "./ui.js";

// Without an API key, one user is the only administrator.
const options = ["--queue-default-type", "quorum"];
const [broker, browser] = await Promise.all([
  Broker.start({ options, needsLogin: false }),
  launch(),
]);
after(() => Promise.all([browser.close(), broker.stop()]));

let credentials = "guest:guest";
/** @param {string} method @param {string} path @param {unknown} [body] */
async function api(method, path, body) {
  const headers = { authorization: `Basic ${btoa(credentials)}` };
  const init = { method, headers, body: JSON.stringify(body) };
  const response = await fetch(`${broker.url}/api/${path}`, init);
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
  return text ? JSON.parse(text) : undefined;
}

const ALL = { configure: ".*", write: ".*", read: ".*" };
await api("PUT", "users/root", { password: "secret", tags: "administrator" });
credentials = "root:secret";
await api("DELETE", "users/guest");
await api("PUT", "permissions/%2F/root", ALL);
await api("PUT", "vhosts/shop", {});

const ui = await Ui.open(browser, broker.url);
const { page } = ui;
const dialog = page.getByRole("dialog");
await ui.logIn("root", "secret");
await ui.heading("Overview");
afterEach(async () => {
  await page.keyboard.press("Escape");
  assert.deepEqual(ui.problems.splice(0), []);
});

/** @param {string} name @param {object} settings */
async function create(name, settings = {}) {
  for (const vhost of ["%2F", "shop"])
    await api("POST", `tanda/vhosts/${vhost}/queues/${name}/settings`, settings);
}

/** @param {string} queue @param {string[]} payloads */
async function publish(queue, payloads, vhost = "shop") {
  const properties = { headers: { tenant: "acme" } };
  for (const payload of payloads) {
    const body = { routing_key: queue, properties, payload, payload_encoding: "string" };
    await api("POST", `exchanges/${vhost}/amq.default/publish`, body);
  }
}

/** @param {string} queue */
async function payloads(queue, vhost = "shop") {
  const { messages } = await api("GET", `tanda/vhosts/${vhost}/queues/${queue}/messages`);
  return messages.map((/** @type {{ payload: string }} */ it) => it.payload);
}

/** @param {string} queue */
const take = (queue, ackmode = "ack_requeue_false") =>
  api("POST", `queues/shop/${queue}/get`, { count: 1, ackmode, encoding: "auto" });
/** @param {string} name */
const submit = (name) => dialog.getByRole("button", { name, exact: true }).press("Enter");
/** @param {string} text */
const toast = (text) => page.getByRole("status").getByText(text).waitFor();
/** @param {string} text */
const refusal = (text) => dialog.getByRole("alert").getByText(text).waitFor();
/** @param {string} row @param {string} name */
const clickInRow = (row, name) =>
  page.getByRole("row", { name: row }).getByRole("button", { name }).click();

/** @param {string[]} segments */
async function open(...segments) {
  await ui.go(...segments);
  await ui.heading(segments.at(-1) ?? "");
}

const checkAccessibility = async () => assert.deepEqual(await violations(page), []);

test("a purge leaves the jobs that were sent after the count, and reports its number", async () => {
  await create("mail");
  await publish("mail", ["other"], "%2F");
  await publish("mail", ["a", "b", "c"]);
  await open("queues", "shop", "mail");
  await ui.button("Purge").click();
  await dialog.getByText("3 jobs").waitFor();
  await checkAccessibility();
  // A limit on the number alone would now remove a later job.
  await take("mail");
  await publish("mail", ["d", "e"]);
  await submit("Purge");
  await toast("removed 2 jobs");
  assert.deepEqual(await payloads("mail"), ["d", "e"]);
  assert.deepEqual(await payloads("mail", "%2F"), ["other"]);
});

test("a purge is refused if the queue was created again after the count", async () => {
  await ui.button("Purge").click();
  await dialog.getByText("2 jobs").waitFor();
  await api("DELETE", "queues/shop/mail");
  await api("PUT", "queues/shop/mail", { durable: true });
  await publish("mail", ["new"]);
  await submit("Purge");
  await refusal("created again");
  assert.deepEqual(await payloads("mail"), ["new"]);
});

test("removing a tenant's jobs leaves those that were sent after the count", async () => {
  await create("hooks", { "tenant-header": "tenant" });
  await publish("hooks", ["a", "b"]);
  await open("queues", "shop", "hooks", "tenants", "acme");
  await ui.button("Remove jobs").click();
  await dialog.getByText("2 jobs would be removed").waitFor();
  await take("hooks");
  await publish("hooks", ["c"]);
  await submit("Remove jobs");
  await toast("1 job removed");
  assert.deepEqual(await payloads("hooks"), ["c"]);
});

test("deleting a queue asks again if it has gained jobs or dead letters", async () => {
  await create("sms", { "queue-type": "fila" });
  await publish("sms", ["a"]);
  await open("queues", "shop", "sms");
  await ui.button("Delete").click();
  await dialog.getByText("removes 1 job").waitFor();
  await publish("sms", ["b"]);
  await submit("Delete");
  await refusal("nothing was deleted");
  await dialog.getByText("removes 2 jobs").waitFor();
  await checkAccessibility();
  await take("sms", "reject_requeue_false");
  await submit("Delete");
  await dialog.getByText("with 1 dead letter").waitFor();
  await refusal("nothing was deleted");
  await publish("sms", ["c"]);
  await dialog.getByLabel("Also delete the jobs that arrive").press("Space");
  await submit("Delete");
  await toast("The queue was deleted");
  assert.deepEqual(await payloads("sms", "%2F"), []);
});

test("a new virtual host has the broker's queue type, and its deletion asks again", async () => {
  await ui.go("vhosts");
  await ui.act("Add virtual host", { Name: " trial " }, "Save");
  await clickInRow("trial", "Edit");
  await submit("Save");
  await dialog.waitFor({ state: "detached" });
  const { default_queue_type, metadata } = await api("GET", "vhosts/trial");
  assert.deepEqual([default_queue_type, metadata.default_queue_type], ["quorum", undefined]);
  await api("PUT", "queues/trial/mail", { durable: true });
  await clickInRow("trial", "Delete");
  await dialog.getByText("removes 0 jobs").waitFor();
  await publish("mail", ["a"], "trial");
  await ui.fill({ "Type its name to confirm": "trial" });
  await submit("Delete");
  await refusal("nothing was deleted");
  await dialog.getByText("removes 1 job").waitFor();
  await submit("Delete");
  await toast("The virtual host was deleted");
});

test("deleting an exchange names the queues, exchanges and policies that use it", async () => {
  const durable = { durable: true };
  await api("PUT", "exchanges/shop/dead", durable);
  const args = { "x-dead-letter-exchange": "dead" };
  for (const it of ["shop/by-argument", "shop/moved", "%2F/elsewhere"])
    await api("PUT", `queues/${it}`, { ...durable, arguments: args });
  await api("PATCH", "tanda/vhosts/shop/queues/moved/settings", { "dead-letter-exchange": "b" });
  await api("PUT", "queues/shop/by-policy", durable);
  await api("PUT", "exchanges/shop/by-policy-too", durable);
  await api("PUT", "exchanges/shop/orders", { arguments: { "alternate-exchange": "dead" } });
  const definition = { "dead-letter-exchange": "dead", "alternate-exchange": "dead" };
  await api("PUT", "policies/shop/failures", { pattern: "^by-policy", definition });
  await open("exchanges", "shop", "dead");
  await ui.button("Delete").click();
  for (const names of ["by-argument, by-policy", "by-policy-too, orders", "failures"])
    await dialog.getByText(names, { exact: true }).waitFor();
  await checkAccessibility();
  await submit("Delete");
  await toast("The exchange was deleted");
});

test("adding or deleting a policy names the exchanges that change", async () => {
  await api("PUT", "exchanges/%2F/orders-elsewhere", {});
  await ui.go("policies");
  await ui.button("Add policy").click();
  await ui.fill({ Name: "unrouted", Pattern: "^orders" });
  await dialog.getByLabel("Virtual host").selectOption("shop");
  await dialog.getByLabel("Applies to").selectOption("exchanges");
  await dialog.getByText("Exchanges", { exact: true }).click();
  await ui.fill({ "alternate-exchange": "amq.fanout" });
  await submit("Preview");
  await dialog.getByRole("row", { name: "orders none unrouted" }).waitFor();
  await dialog.getByText("affects 1 exchange").waitFor();
  await checkAccessibility();
  await submit("Save");
  await toast("The policy was saved");
  await open("policies", "shop", "unrouted");
  await ui.button("Delete").click();
  await dialog.getByRole("row", { name: "orders unrouted none" }).waitFor();
});

test("several limits are saved together or not at all", async () => {
  await open("vhosts", "shop");
  await ui.button("Set limits").click();
  for (const value of ["-5", "-1", "1e30"]) {
    await ui.fill({ Connections: "7", Queues: value });
    await submit("Save");
    await refusal(`max-queues is ${value.slice(0, 2)}`);
    assert.deepEqual(await api("GET", "vhost-limits"), []);
  }
  await ui.fill({ Queues: "90" });
  await submit("Save");
  await toast("The quota was saved");
  const value = { "max-connections": 7, "max-queues": 90 };
  assert.deepEqual(await api("GET", "vhost-limits"), [{ vhost: "shop", value }]);
});

test("the last administrator stays, and a misspelled tag is refused", async () => {
  await open("users", "root");
  await ui.button("Delete").click();
  await submit("Delete");
  await refusal("administrator");
  await page.keyboard.press("Escape");
  await ui.button("Edit").click();
  await checkAccessibility();
  await dialog.getByLabel("administrator").press("Space");
  await submit("Save");
  await refusal("administrator");
  for (const [tags, advice] of Object.entries({
    "team, Administrator": "“Administrator”",
    admin: "“admin”",
    monitor: "select monitoring",
    "administrator monitoring": "has a space",
  })) {
    await ui.fill({ "Other tags": tags });
    await submit("Save");
    await refusal(advice);
  }
  await dialog.getByLabel("administrator").press("Space");
  await ui.fill({ "Other tags": "team" });
  await submit("Save");
  await toast("The user was saved");
  assert.deepEqual((await api("GET", "users/root")).tags, ["administrator", "team"]);
});

test("a consumer receives nothing after its user has lost the virtual host", async () => {
  await create("feed");
  await api("PUT", "users/app", { password: "secret", tags: "" });
  /** @param {string} vhost */
  const consume = async (vhost) => {
    await api("PUT", `permissions/${vhost}/app`, ALL);
    const connection = await connect(`amqp://app:secret@${broker.addresses.amqp}/${vhost}`);
    connection.on("error", () => {});
    const channel = await connection.createChannel();
    channel.on("error", () => {});
    await channel.consume("feed", (it) => connection.emit("job", it), { noAck: true });
    return connection;
  };
  const [kept, lost] = [await consume("%2F"), await consume("shop")];
  await open("users", "app");
  await clickInRow("shop", "Remove");
  await submit("Remove");
  await toast("The permissions were removed");
  const received = once(kept, "job");
  await publish("feed", ["a"]);
  await publish("feed", ["b"], "%2F");
  await received;
  assert.deepEqual(await payloads("feed"), ["a"]);
  await Promise.allSettled([kept.close(), lost.close()]);
});

test("a form does not replace an object that exists", async () => {
  await api("POST", "bindings/shop/e/orders/q/mail", { routing_key: "new" });
  /** @type {[string[], string, Record<string, string>, string[]][]} */
  const forms = [
    [["exchanges"], "Create exchange", { Name: "orders-elsewhere " }, ["Create"]],
    [
      ["exchanges", "shop", "orders"],
      "Add binding",
      { Name: "mail", "Routing key": "new" },
      ["Add binding"],
    ],
    [["users"], "Add user", { Name: "app" }, ["Save"]],
    [["users", "app"], "Grant access", {}, ["Save"]],
    [["vhosts"], "Add virtual host", { Name: "shop" }, ["Save"]],
  ];
  for (const [path, button, fields, steps] of forms) {
    await ui.go(...path);
    await ui.button(button).click();
    await ui.fill(fields);
    for (const it of steps) await submit(it);
    await refusal("already exists");
    await page.keyboard.press("Escape");
  }
  await ui.go("policies");
  await ui.button("Add policy").click();
  await dialog.getByText("Limits", { exact: true }).click();
  await ui.fill({ Name: "short", Pattern: "^none", "max-length": "2" });
  await submit("Preview");
  await dialog.getByText("affects nothing").waitFor();
  await api("PUT", "policies/%2F/short", { pattern: "^none", definition: { "max-length": 1 } });
  await submit("Save");
  await refusal("already exists");
});

test("an edit does not create an object that was deleted meanwhile", async () => {
  await api("PUT", "vhosts/gone", {});
  /** @type {[string, () => Promise<void>][]} */
  const edits = [
    [
      "policies/%2F/short",
      async () => {
        await open("policies", "/", "short");
        await ui.button("Edit").click();
        await submit("Preview");
        await dialog.getByText("affects nothing").waitFor();
      },
    ],
    ["vhosts/gone", () => ui.go("vhosts").then(() => clickInRow("gone", "Edit"))],
    ["permissions/%2F/app", () => open("users", "app").then(() => clickInRow(".*", "Edit"))],
    ["users/app", () => ui.button("Edit").click()],
  ];
  for (const [path, openForm] of edits) {
    await openForm();
    await api("DELETE", path);
    await submit("Save");
    await refusal("no longer exists");
    await assert.rejects(api("GET", path), /404/);
    await page.keyboard.press("Escape");
  }
});

test("each pattern of a key's grants is trimmed", async () => {
  const { key_id } = await api("POST", "tanda/keys", { name: "worker" });
  await ui.go("api-keys");
  await ui.act("Edit", { Produce: "a \n \n b" }, "Save");
  const [{ grants }] = await api("GET", "tanda/keys");
  assert.deepEqual(
    grants.map((/** @type {{ pattern: string }} */ it) => it.pattern),
    ["a", "b"],
  );
  await api("DELETE", `tanda/keys/${key_id}`);
});

/** @param {string} vhost Empty for all. */
async function selectVhost(vhost) {
  await ui.go("definitions");
  await page.getByLabel("Limit lists to a virtual host").selectOption(vhost);
  await page.getByText(`configuration of the ${vhost ? "virtual host" : "whole broker"}`).waitFor();
}

/** @param {string} vhost */
async function download(vhost) {
  await selectVhost(vhost);
  const started = page.waitForEvent("download");
  await ui.button("Download").click();
  const file = await started;
  return { name: file.suggestedFilename(), text: readFileSync(await file.path(), "utf8") };
}

/** @param {string} vhost @param {string} text */
async function tryImport(vhost, text) {
  await selectVhost(vhost);
  const file = { name: "file.json", mimeType: "application/json", buffer: Buffer.from(text) };
  await page.getByLabel("Definitions file").setInputFiles(file);
  await ui.button("Dry run").click();
}

test("an import names its target, and the objects that change their virtual host", async () => {
  const [whole, shop] = [await download(""), await download("shop")];
  assert.deepEqual(
    [whole.name, shop.name],
    ["tanda-definitions.json", "tanda-definitions-vhost-shop.json"],
  );
  for (const { vhost, text, target, warning } of [
    {
      ...whole,
      vhost: "shop",
      target: "the virtual host shop",
      warning: '"/" are imported into "shop"',
    },
    { ...shop, vhost: "", target: "the whole broker", warning: '"shop" are imported into "/"' },
  ]) {
    await tryImport(vhost, text);
    await page.getByText(`Would be imported into ${target}`).waitFor();
    assert.equal(await page.getByText(/^queues .* is ignored/).count(), 0);
    await ui.button("Import").click();
    await dialog.getByRole("heading", { name: `Import into ${target}?` }).waitFor();
    await dialog.getByText(warning).waitFor();
    if (vhost) await checkAccessibility();
    await page.keyboard.press("Escape");
  }
});

test("an import that refuses everything is a failure", async () => {
  await tryImport("", '{"queues": [{"name": ""}]}');
  await page.getByRole("alert").getByText("Nothing would be imported").waitFor();
  assert.equal(await ui.button("Import").count(), 0);
  await tryImport("", '{"queues": [{"name": "late", "durable": true}]}');
  await ui.button("Import").click();
  await api("PUT", "vhost-limits/%2F/max-queues", { value: 0 });
  await submit("Import");
  await page.getByRole("alert").getByText("Nothing was imported").waitFor();
  await checkAccessibility();
  await api("DELETE", "vhost-limits/%2F/max-queues");
});

test("the report of an import that has the user's own account is shown", async () => {
  await tryImport("", (await download("")).text);
  await ui.act("Import");
  const report = page.getByText("Imported into the whole broker", { exact: true });
  await report.waitFor();
  await ui.link("Users").click();
  await ui.link("root").waitFor();
  await tryImport("", '{"users": [{"name": "root", "password": "new", "tags": "administrator"}]}');
  await ui.button("Import").click();
  await dialog.getByText("log in again").waitFor();
  await submit("Import");
  await ui.logIn("root", "new");
  await report.waitFor();
  await page.getByText("users: 1", { exact: true }).waitFor();
});
