// From the overview to a remedy, on three nodes. All incidents begin before the first test, and
// their clients use other nodes than the browser.

import assert from "node:assert/strict";
import { once } from "node:events";
import { after, afterEach, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { violations } from "./accessibility.js";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import * as incidents from "./incidents.js";
import { Ui } from "./ui.js";

/** @typedef {import("playwright-core").Locator} Locator */

const { HUNG_CLIENT, JOBS, SLOW_TENANT } = incidents;
const CLICKS_MAX = 4;
const TIMEOUT_MS = 60_000;

const [nodes, browser] = await Promise.all([
  Broker.startCluster(["--attention-threshold", "2s"]),
  launch(),
]);
after(() => Promise.all([browser.close(), ...nodes.map((it) => it.stop())]));
const [first, second, third] = nodes;
const ui = await Ui.open(browser, first.url);
const { page } = ui;
page.setDefaultTimeout(TIMEOUT_MS);
afterEach(() => assert.deepEqual(ui.problems.splice(0), []));

// A change of leader would end leases, so the incidents wait until each node leads a group.
await ui.logInWithKey(ROOT_KEY);
await ui.link("Cluster").click();
const groups = ui.region("Groups").getByRole("row", { name: /up Node . 1, 2, 3/ });
for (const id of [1, 2, 3]) await groups.getByText(`Node ${id}`).first().waitFor();
await first.api("PUT", "/api/tanda/cluster/rebalancing", { mode: "disabled" });
await addUser("app", "", { configure: ".*", write: ".*", read: ".*" });
const [renders, ledger, emails, exports, hooks] = await Promise.all([
  incidents.slowTenant(second),
  incidents.poisonMessage(third),
  incidents.hungConsumer(second),
  incidents.forgottenPause(third),
  incidents.deadLetters(second),
]);

/** @param {string} name @param {string} tags @param {Record<string, string>} patterns */
async function addUser(name, tags, patterns) {
  await first.api("PUT", `/api/users/${name}`, { password: "secret", tags });
  const none = { configure: "", write: "", read: "" };
  await first.api("PUT", `/api/permissions/%2F/${name}`, { ...none, ...patterns });
}

/** Waits until `read` returns `expected`. @param {() => unknown} read @param {unknown} expected */
async function eventually(read, expected) {
  for (const deadline = Date.now() + TIMEOUT_MS; ; await sleep(50)) {
    try {
      return assert.deepEqual(await read(), expected);
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

/** The queue's entry in the attention list. @param {string} queue */
function entry(queue, user = ui) {
  const has = user.page.getByRole("link", { name: queue, exact: true });
  return user.region("Needs attention").getByRole("listitem").filter({ has });
}

/** @param {string} name */
const confirm = (name) => page.getByRole("dialog").getByRole("button", { name, exact: true });
/** @param {string} label @param {string | RegExp} value */
const stat = (label, value) =>
  page.locator(".stat", { hasText: label }).getByText(value, { exact: true }).waitFor();
/** @param {string} queue */
const depth = async (queue) => (await first.api("GET", `/api/queues/%2F/${queue}`)).messages;

async function checkPage() {
  ui.problems.push(...(await violations(page)));
  assert.equal(await page.locator("main img, dialog img").count(), 0);
}

/** Checks the page or dialog that has the control, and clicks. @param {Locator} control */
async function click(control) {
  await control.waitFor();
  await checkPage();
  await control.click();
}

const countClicks = () =>
  page.evaluateHandle(() => {
    const clicks = { count: 0 };
    addEventListener("click", () => clicks.count++, true);
    return clicks;
  });

/**
 * Follows a link of the attention list and runs `steps`, while the browser counts the clicks.
 * @param {string} queue @param {string} link @param {() => Promise<void>} steps
 */
async function remedy(queue, link, steps) {
  await ui.go("");
  const clicks = await countClicks();
  await entry(queue).getByRole("link", { name: link }).click();
  await steps();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  const { count } = await clicks.jsonValue();
  assert.ok(count > 0 && count <= CLICKS_MAX, `the remedy took ${count} clicks`);
}

test("the overview lists every incident, worst first", async () => {
  await ui.go("");
  await page.getByText("5 queues need attention").waitFor();
  const states = await ui.region("Needs attention").locator(".badge").allTextContents();
  assert.match(states.join(""), /^(stuck)+(failing)+(slow)*(growing)*$/);
  await entry("exports")
    .getByText(/^for \d/)
    .waitFor();
  await checkPage();
});

test("the queue list accounts for all messages, and its URL keeps the filters", async () => {
  await ui.link("Queues").click();
  await page.getByRole("row", { name: /ledger stuck.* 3 0 0 1 retrying 2 waiting for/ }).waitFor();
  await ui.link("5 dead letters").waitFor();
  await click(ui.button("State"));
  await incidents.run(first, "queue", "create", "spare");
  await page.getByLabel("Filter by name").fill("spare");
  await page.getByText("1 queue", { exact: true }).waitFor();
  await page.getByLabel("Show empty dead-letter queues").check();
  await ui.link("spare.dlq").click();
  await page.goBack();
  await page.reload();
  await page.getByText("2 queues", { exact: true }).waitFor();
  assert.equal(await page.getByLabel("Filter by name").inputValue(), "spare");
  assert.equal(await page.locator("[aria-sort=descending]").textContent(), "State");
});

test("the overview follows the virtual host in its URL", async () => {
  await first.api("PUT", "/api/vhosts/empty", {});
  await page.goto(`${first.url}/#/?vhost=empty`);
  await page.getByText("healthy", { exact: true }).waitFor();
  await stat("Queues", "0");
  await page.reload();
  await page.getByLabel("Limit lists to a virtual host").selectOption("");
  await entry("ledger").waitFor();
  assert.equal(new URL(page.url()).hash, "#/");
});

test("a read-only user sees the causes, and is offered no action", async (context) => {
  // This page polls least, which leaves the CPU to the second browser.
  await ui.go("definitions");
  await addUser("watcher", "monitoring", {});
  const user = await Ui.open(browser, second.url);
  context.after(() => user.page.close());
  await user.logIn("watcher", "secret");
  for (const [queue, link, text] of /** @type {const} */ ([
    ["renders", "Open the tenant", "Share of worker time"],
    ["emails", "Open the consumer", HUNG_CLIENT],
    ["ledger", "Open the queue", "The ordering group"],
    ["exports", "Open the queue", "ends only with a resume"],
  ])) {
    await entry(queue, user).getByRole("link", { name: link }).click();
    await user.page.locator(".crumb").waitFor();
    await user.page.getByText(text).first().waitFor();
    const offers = user.page.locator("[aria-haspopup], a[href*='/messages']");
    assert.deepEqual(await offers.allTextContents(), []);
    await user.page.goBack();
  }
  assert.deepEqual(user.problems, []);
});

test("a user sees only the incidents of the queues that it may read", async (context) => {
  await addUser("reader", "management", { read: "^renders$" });
  const user = await Ui.open(browser, third.url);
  context.after(() => user.page.close());
  await user.logIn("reader", "secret");
  await user.page.getByText("1 queue needs attention").waitFor();
  await user.go("queues", "/", "renders", "tenants", SLOW_TENANT);
  await user.region("Jobs in flight").getByText("slow").first().waitFor();
  for (const name of ["Pause", "Limit and weight"])
    assert.equal(await user.button(name).count(), 0);
  assert.deepEqual(user.problems, []);
});

test("a slow tenant is limited", async () => {
  await remedy("renders", "Open the tenant", async () => {
    await ui.heading(SLOW_TENANT);
    await stat("In flight", /^[45]$/);
    await stat("Share of worker time", /^([89]\d|100)%/);
    await click(ui.button("Limit and weight"));
    await page.getByLabel("Most jobs in flight").click();
    await page.keyboard.type("1");
    await click(confirm("Save"));
  });
  renders.finish("slow");
  const held = () => renders.held.map((it) => String(it.content)).sort();
  await eventually(held, ["fast", "fast", "fast", "fast", "slow"]);
});

test("a tenant is paused, weighted, emptied and resumed", async () => {
  await ui.go("queues", "/", "renders");
  await ui.region("Tenants").getByRole("link", { name: SLOW_TENANT }).click();
  const backlog = JOBS - renders.done.filter((it) => it === "slow").length - 1;
  await stat("Backlog", backlog.toLocaleString("en"));
  await ui.act("Pause");
  await page.getByText("The tenant is paused.").waitFor();
  await ui.act("Limit and weight", { Weight: "3" }, "Save");
  await page.getByText("weight 3").waitFor();
  await stat("In flight", "1 of 1");
  await ui.button("Remove jobs").click();
  await page
    .getByRole("dialog")
    .getByText(`${backlog.toLocaleString("en")} jobs`)
    .waitFor();
  await confirm("Remove jobs").click();
  await stat("Backlog", "0");
  await ui.act("Resume");
  await ui.button("Pause").waitFor();
  await renders.close();
  // Only the removed messages are neither processed nor queued.
  await eventually(async () => 2 * JOBS - renders.done.length - (await depth("renders")), backlog);
  await first.api("DELETE", "/api/queues/%2F/renders");
});

test("a poison message at the head of an ordering group is cancelled", async () => {
  assert.deepEqual(ledger.done, []);
  await remedy("ledger", "Open the job", async () => {
    await click(ui.button("Cancel job"));
    await click(confirm("Cancel job"));
  });
  await eventually(() => ledger.done, ["second", "third"]);
});

test("a consumer that never acknowledges is disconnected", async () => {
  assert.deepEqual(emails.done, []);
  await remedy("emails", "Open the consumer", async () => {
    await ui.link(HUNG_CLIENT).waitFor();
    await click(ui.button("Close connection"));
    await click(confirm("Close connection"));
  });
  await eventually(() => emails.done.toSorted(), ["1", "2", "3"]);
});

test("a forgotten pause is ended", async () => {
  assert.deepEqual(exports.done, []);
  await remedy("exports", "Open the queue", async () => {
    await click(ui.button("Resume"));
    await click(confirm("Resume"));
  });
  await eventually(() => exports.done, ["1", "2"]);
});

test("the dead letters of one error are redriven, and those of the other removed", async () => {
  for (const [error, name, left] of /** @type {const} */ ([
    ["exit code", "Redrive", 2],
    ["terminated by", "Remove", 0],
  ])) {
    await remedy("hooks.dlq", "Open the dead letters", async () => {
      const group = ui.region("Dead letters by error").getByRole("row", { name: error });
      await click(group.getByRole("button", { name }));
      await click(confirm(name));
    });
    await eventually(() => depth("hooks.dlq"), left);
  }
  await eventually(() => hooks.done, ["fail", "fail", "fail"]);
});

test("a tenant's name leads to its redriven job in four clicks", async () => {
  const tenant = `${SLOW_TENANT} ltd`;
  /** @param {string[]} args */
  const cli = (...args) => once(second.spawn(...args), "exit");
  await cli("queue", "create", "invoices", "--max-attempts=1");
  await cli("send", "invoices", "--tenant=other", "invoice 6");
  await cli("send", "invoices", `--tenant=${tenant}`, "--idempotency-key=7", "invoice 7");
  await cli("consume", "invoices", "--count=2", "--exec=exit 3");
  await eventually(() => depth("invoices.dlq"), 2);
  await ui.go("queues", "/", "invoices", "tenants", tenant);
  const letters = ui
    .region("Dead letters in invoices.dlq")
    .getByRole("row", { name: "exit code 3" });
  await letters.getByText("invoice 7").waitFor();
  assert.equal(await letters.count(), 1);
  assert.equal(await page.getByText("No jobs").count(), 0);

  await ui.go("");
  const clicks = await countClicks();
  await page.getByRole("searchbox", { name: "Tenant" }).fill(tenant);
  await ui.button("Find tenant").click();
  await ui.region("invoices.dlq").getByText("exit code 3").waitFor();
  await click(ui.button("Redrive"));
  await confirm("Redrive").click();
  await ui
    .region("invoices")
    .getByRole("link", { name: /^[0-9a-f-]{36}$/ })
    .click();
  await ui.region("Content").getByText("invoice 7").waitFor();
  await page.getByText(/redriven/i).waitFor();
  assert.equal(await clicks.evaluate((it) => it.count), CLICKS_MAX);
  assert.equal(await depth("invoices.dlq"), 1);

  await cli("consume", "invoices", "--count=1", "--ack");
  await page.goBack();
  await page.getByLabel("Idempotency key").fill("7");
  await ui.button("Find job").click();
  await ui.region("Find a job").getByText("completed").waitFor();
  await ui.go("queues", "/", "invoices", "messages");
  await page.getByLabel("ID", { exact: true }).fill("7");
  await page.getByLabel("Tenant", { exact: true }).fill(tenant);
  await ui.button("Search").click();
  await page.getByText("a consumer acknowledged it").waitFor();
  await cli("queue", "delete", "invoices", "--yes");
});

test("every page of the navigation is accessible", async () => {
  const links = page.getByRole("navigation", { name: "Main" }).getByRole("link");
  for (const name of await links.allTextContents()) {
    await ui.link(name).click();
    await ui.heading(name);
    await checkPage();
  }
});

test("the overview is healthy again, until the cluster loses its quorum", async () => {
  await ui.go("");
  await page.getByText("healthy", { exact: true }).waitFor();
  await checkPage();
  assert.deepEqual(ui.problems.splice(0), []);
  await Promise.all([second.stop(), third.stop()]);
  await page.getByText("No queue is stuck").waitFor({ state: "detached" });
  assert.equal(await page.getByText("healthy", { exact: true }).count(), 0);
  await page.close();
  ui.problems = ui.problems.filter((it) => !it.includes("status of 503"));
});
