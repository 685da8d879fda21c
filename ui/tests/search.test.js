// Searches for jobs, batches and stored keys. The tests share one page.

import assert from "node:assert/strict";
import { once } from "node:events";
import { after, afterEach, test } from "node:test";
import { violations } from "./accessibility.js";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import { run } from "./incidents.js";
import { Ui } from "./ui.js";

const [broker, browser] = await Promise.all([Broker.start(), launch()]);
after(() => Promise.all([browser.close(), broker.stop()]));

/** @param {string[]} args */
const cli = (...args) => run(broker, ...args);
const SHOP = [`--url=${broker.url}`, "--vhost=shop"];
const ui = await Ui.open(browser, broker.url);
const { page } = ui;
page.setDefaultTimeout(10_000);
await broker.api("PUT", "/api/vhosts/shop");
await ui.logInWithKey(ROOT_KEY);
await ui.heading("Overview");
afterEach(() => assert.deepEqual(ui.problems.splice(0), []));

/** @param {string} queue @param {string[]} flags */
const create = (queue, ...flags) =>
  cli("queue", "create", queue, "--type-header=tanda-job", ...flags);

/**
 * Sends a job as the SDKs do. Its payload names it, and only a named job has a `type`.
 * @param {string} queue
 * @param {{ key: string, type?: string, tenant?: string, track?: boolean }} job
 * @param {string[]} flags
 */
function send(queue, { key, type, tenant = "", track }, ...flags) {
  /** @param {string} text */
  const field = (text) => `${Buffer.byteLength(text)}:${text}:`;
  const stored = type ? field(type) + field(tenant) + key : key;
  if (type) flags.push(`--header=tanda-job=${type}`);
  if (tenant) flags.push(`--tenant=${tenant}`);
  if (track) flags.push(`--header=tanda-track=${stored}`);
  const payload = `${type ?? "plain"} of ${tenant || "nobody"}`;
  return cli("send", queue, `--idempotency-key=${stored}`, ...flags, payload);
}

/** @param {string} queue @param {number} count */
const fail = (queue, count) =>
  once(broker.spawn("consume", queue, `--count=${count}`, "--exec=false"), "exit");

/** @param {string} queue @param {Record<string, string>} fields */
async function search(queue, fields, user = ui, vhost = "/") {
  await user.go("queues", vhost, queue, "messages");
  for (const [label, text] of Object.entries(fields)) {
    await user.page.getByLabel(label, { exact: true }).fill(text);
  }
  await user.page.keyboard.press("Enter");
}

/** @param {string} text */
const shows = (text, user = ui) => user.page.getByText(text).first().waitFor();
/** @param {string} payload */
const opens = (payload, user = ui) => user.region("Content").getByText(payload).waitFor();

test("a search asks for the tenant and the type that it lacks", async () => {
  await create("jobs", "--max-attempts=1");
  for (const type of ["work", "prüfen"]) await send("jobs", { key: "k7", type, tenant: "bär" });
  for (const queue of ["jobs", "jobs.dlq"]) {
    await search(queue, { ID: "k7" });
    await shows("If the job has a tenant, enter it.");
    await search(queue, { ID: "k7", Tenant: "bär" });
    await shows("Enter the job's type.");
    await shows('["work", "prüfen"]');
    await search(queue, { ID: " k7 ", Tenant: "bär", Type: "prüfen" });
    await opens("prüfen of bär");
    if (queue === "jobs") await fail("jobs", 2);
  }
  await search("jobs", { ID: "k7", Tenant: "bär", Type: "other" });
  await shows("No jobs found");
  assert.deepEqual(await violations(page), []);
});

test("a search opens no job of another tenant or type, whatever the dedup-key", async () => {
  const rules = [[], ["--dedup-key=idempotency-key"], ["--dedup-key=fairness-key,idempotency-key"]];
  for (const [index, flags] of rules.entries()) {
    const queue = `rule-${index}`;
    await create(queue, ...flags);
    await send(queue, { key: "k7" });
    await send(queue, { key: "k7", type: "work", tenant: "acme" });
    await search(queue, { ID: "k7", Tenant: "acme", Type: "work" });
    await opens("work of acme");
    await search(queue, { ID: "k7", Tenant: "acme" });
    await opens("work of acme");
    await search(queue, { ID: "k7", Tenant: "globex" });
    await shows("No jobs found");
    await search(queue, { ID: "k7" });
    await opens("plain of nobody");
  }
  await create("payloads", "--dedup-key=payload");
  await search("payloads", { ID: "k7" });
  await shows("does not allow a search by idempotency key");
});

test("the address has the whole search, and a job's page shows its key", async () => {
  await create("links");
  await send("links", { key: "k8", tenant: "acme" });
  await search("links", { ID: "k8", Tenant: "acme" });
  await opens("plain of acme");
  await page.reload();
  await ui.region("Content").getByText("k8", { exact: true }).waitFor();
  await page.goBack();
  await shows("is in links");
  assert.deepEqual(await violations(page), []);
  await cli("consume", "links", "--count=1", "--ack");
  await page.reload();
  await shows("a consumer acknowledged it");
  await search("links", { ID: "k8", Tenant: "globex" });
  await shows("No jobs found");
});

test("an ended job is not passed off as another tenant's", async () => {
  await create("own");
  await create("shared", "--dedup-key=idempotency-key");
  for (const queue of ["own", "shared"]) {
    await send(queue, { key: "k6", track: true });
    await cli("consume", queue, "--count=1", "--ack");
  }
  await search("own", { ID: "k6", Tenant: "acme" });
  await shows("No jobs found");
  await search("shared", { ID: "k6", Tenant: "acme" });
  await shows("This may be another job with the same key.");
});

test("the key, type and tenant find the report of an ended job", async () => {
  await create("brief", "--dedup-window=1ms");
  await create("lasting");
  for (const queue of ["brief", "lasting"]) {
    await send(queue, { key: "k9", type: "work", tenant: "acme", track: true });
    await cli("consume", queue, "--count=1", "--ack");
  }
  await search("brief", { ID: "k9", Tenant: "acme" });
  await shows("If it is a named job, enter its type.");
  await search("brief", { ID: "k9", Tenant: "acme", Type: "work" });
  await ui.region("Report").getByText("completed", { exact: true }).waitFor();
  await shows("Idempotency key k9 of the tenant acme");
  await ui.go("tenants", "/", "acme");
  await page.getByLabel("Idempotency key").fill("k9");
  await page.keyboard.press("Enter");
  await ui.link("report").click();
  await ui.region("Report").getByText("7:lasting:4:work:4:acme:k9").waitFor();
});

test("filters carry over to the dead letters, and select what a redrive moves", async () => {
  await create("mail", "--max-attempts=1");
  for (const type of ["work", "rest"]) await send("mail", { key: "1", type });
  await search("mail", { Header: "tanda-job: work" });
  await shows("1 job found");
  await search("mail", { "Payload contains": "nobody " });
  await shows("No jobs found");
  await fail("mail", 2);
  await page.getByLabel("State").selectOption("retrying");
  await page.getByLabel("Payload contains").fill("");
  await page.getByLabel("Type", { exact: true }).fill("work");
  await ui.button("Search").click();
  await ui.link("Search the dead letters").click();
  await shows("1 job found");

  await ui.go("queues", "/", "mail", "redrive");
  const form = ui.region("Redrive by filter");
  await form.getByLabel("Type").fill("rest");
  await form.getByLabel("Header").fill("tanda-job: work");
  await page.keyboard.press("Enter");
  await shows("0 jobs would move");
  await form.getByLabel("Type").fill("");
  await page.keyboard.press("Enter");
  await shows("1 job would move");
  await form.getByLabel("Header").fill("");
  await form.getByLabel("Type").fill("rest");
  await page.keyboard.press("Enter");
  await ui.act("Start redrive");
  await shows("1 job moved");
  const { messages } = await broker.api("GET", "/api/tanda/queues/mail/messages");
  assert.equal(messages[0].job_type, "rest");
});

test("a batch is found by its name alone", async () => {
  await create("imports", "--batch-header=batch");
  for (const [tenant, name] of Object.entries({ acme: "june", globex: "june", hooli: "july" })) {
    await cli("send", "imports", `--tenant=${tenant}`, `--header=batch=${name}`, "row");
  }
  await ui.go("queues", "/", "imports", "batches");
  await ui.link("hooli").waitFor();
  await page.getByRole("searchbox", { name: "Name" }).fill("june ");
  await ui.link("hooli").waitFor({ state: "detached" });
  await ui.link("globex").waitFor();
  await page.reload();
  await ui.link("acme").waitFor();
  assert.equal(await ui.link("hooli").count(), 0);
  assert.deepEqual(await violations(page), []);
  await page.getByRole("searchbox", { name: "Name" }).fill("may");
  await shows("No batch has this name");
});

test("stored keys are searched in all virtual hosts, and keep their line breaks", async () => {
  await cli("amaquet", "value.set", "note:home", "a");
  await cli("amaquet", ...SHOP, "value.set", "note:shop", "one\n  two");
  await cli("amaquet", ...SHOP, "value.set", "private:note", "b");
  await ui.go("store");
  await ui.link("private:note").waitFor();
  await page.getByLabel("Filter by name or glob").fill("note:");
  await ui.link("private:note").waitFor({ state: "detached" });
  await ui.link("note:home").waitFor();
  await ui.link("note:shop").waitFor();
  assert.deepEqual(await violations(page), []);
  await ui.link("note:shop").click();
  assert.equal(await page.locator("td .preview").innerText(), "one\n  two");

  await create("lines");
  await cli("send", "lines", "--tenant=acme", "--header=note=a\nb", "one\n  two");
  await ui.go("queues", "/", "lines", "tenants", "acme");
  assert.equal(await page.getByText("one two").innerText(), "one\n  two");
  await ui.region("Oldest waiting jobs").locator("td a").click();
  assert.equal(await page.locator(".pairs code").innerText(), "note: a\nb");
});

test("a limited user finds only what it may read, in its virtual host", async () => {
  await broker.api("PUT", "/api/users/support", { password: "secret", tags: "management" });
  const grants = { configure: "", write: "", read: "^(jobs|note:.*)$" };
  await broker.api("PUT", "/api/permissions/shop/support", grants);
  await create("jobs", ...SHOP);
  await send("jobs", { key: "k7", type: "work", tenant: "acme" }, ...SHOP);
  const user = await Ui.open(browser, broker.url);
  await user.logIn("support", "secret");
  await user.page.getByRole("navigation", { name: "Main" }).waitFor();
  await search("jobs", { ID: "k7", Tenant: "acme", Type: "work" }, user, "shop");
  await opens("work of acme", user);
  await search("jobs", { ID: "k7", Tenant: "bär", Type: "work" }, user, "shop");
  await shows("No jobs found", user);
  await user.go("store");
  await user.link("note:shop").waitFor();
  assert.equal(await user.page.locator("tbody tr").count(), 1);
  assert.deepEqual(user.problems, []);
  await search("jobs", { ID: "5:other:k7" }, user, "shop");
  await shows("You may not read the reports of other.", user);
});
