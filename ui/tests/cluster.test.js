// The cluster page, on three nodes.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { after, test } from "node:test";
import { violations } from "./accessibility.js";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import { Ui } from "./ui.js";

const browser = await launch();
after(() => browser.close());

test("the cluster page drains a node, and names missing nodes and faults", async (context) => {
  const [first, second, third] = await Broker.startCluster();
  context.after(() => Promise.all([first, second, third].map((it) => it.stop())));
  const operator = await Ui.open(browser, first.url);
  const { page } = operator;
  await operator.logInWithKey(ROOT_KEY);
  await operator.link("Cluster").click();
  await page.getByText("3 of 3").waitFor();
  await operator.act("Drain");
  const own = page.getByRole("row", { name: "Node 1" });
  await own.getByText("drained").waitFor();
  await own.getByText("follower").waitFor();
  await operator.act("Drain");
  // The third node is now the only one that can lead.
  await operator.button("Drain").waitFor({ state: "detached" });
  assert.deepEqual(operator.problems, []);
  await Promise.all([second.stop(), third.stop()]);
  await page.getByText("1 of 3").waitFor();
  await page.locator(".banners").getByText("does not reach nodes 2, 3").waitFor();

  const json = await first.api("GET", "/api/tanda/cluster");
  json.faulty_links = [{ from: 1, to: 3, fault: "wrong_peer" }];
  json.nodes[0].recovering_from = "loss";
  json.nodes[2].faults = ["wrong_peer"];
  await page.route("**/api/tanda/cluster", (route) => route.fulfill({ json }));
  await own.getByText("recovering (packet loss)").waitFor();
  await page.getByRole("row", { name: /Node 3 .* unreachable wrong peer/ }).waitFor();
  await page.getByRole("row", { name: "From node 1 to node 3 wrong peer" }).waitFor();
});

test("the cluster page moves a queue, and shows why it cannot", async (context) => {
  const nodes = await Broker.startCluster();
  context.after(() => Promise.all(nodes.map((it) => it.stop())));
  const operator = await Ui.open(browser, nodes[0].url);
  const { page } = operator;
  await operator.logInWithKey(ROOT_KEY);
  await operator.link("Cluster").click();
  const groups = operator.region("Groups").getByRole("row", { name: /up Node . 1, 2, 3/ });
  for (const id of [1, 2, 3]) await groups.getByText(`Node ${id}`).first().waitFor();
  await nodes[0].api("PUT", "/api/queues/%2F/orders", { durable: true });
  for (const id of ["2", "3"]) {
    await operator.act("Move", { "Number of the node": id });
    await page.getByRole("row", { name: "orders" }).getByText(`Node ${id}`).waitFor();
  }
  assert.deepEqual(operator.problems, []);
  await operator.button("Move").click();
  await operator.fill({ "Number of the node": "9" });
  await page.getByRole("dialog").getByRole("button", { name: "Move" }).click();
  await page.getByRole("dialog").getByText("node 9").waitFor();
});

test("removing one of three nodes warns that two survive no failure", async (context) => {
  const nodes = await Broker.startCluster();
  context.after(() => Promise.all(nodes.map((it) => it.stop())));
  const ui = await Ui.open(browser, nodes[0].url);
  const { page } = ui;
  await ui.logInWithKey(ROOT_KEY);
  await ui.link("Cluster").click();
  await page.getByText("3 of 3").waitFor();
  const warning = page.getByText("A cluster of 2 nodes survives no failure");
  assert.equal(await warning.count(), 0);
  /** @param {string} line */
  const cli = (line) => {
    const env = { TANDA_HTTP: nodes[0].url, TANDA_API_KEY: ROOT_KEY };
    const { stdout, stderr } = spawnSync(nodes[0].process.spawnfile, line.split(" "), { env });
    return `${stdout}${stderr}`;
  };
  assert.match(cli("cluster remove 3"), /2 nodes survives no failure.*without --yes/s);
  const third = ui.region("Nodes").getByRole("row", { name: "Node 3" });
  await third.getByRole("button", { name: "Remove" }).click();
  await warning.waitFor();
  assert.deepEqual(await violations(page), []);
  await ui.fill({ "Type its number to confirm": "3" });
  await page.keyboard.press("Enter");
  await page.getByText("Node 3 was removed").waitFor();
  await page.getByText("2 of 2").waitFor();
  await warning.waitFor();
  assert.match(cli("cluster status"), /2 nodes survives no failure/);
});

test("until an upgrade is finalized, a banner says so and every action works", async (context) => {
  // Release 0.1.1 wrote this directory, so the cluster starts at its oldest version.
  const fixture = join(import.meta.dirname, "../../crates/cli/tests/fixtures/format-3.tar.gz");
  const nodes = await Broker.startCluster(["--shards=2"], fixture);
  context.after(() => Promise.all(nodes.map((it) => it.stop())));
  /** @param {string} line */
  const cli = async (line) => (await once(nodes[0].spawn(...line.split(" ")), "exit"))[0];
  const ui = await Ui.open(browser, nodes[0].url);
  const { page } = ui;
  await ui.logInWithKey(ROOT_KEY);
  const notice = page.getByText("upgrade of the cluster is not complete");
  await notice.waitFor();
  await cli("queue create mail --max-attempts 1");
  await cli("send mail first second --tenant acme");
  await cli("consume mail --count 1 --exec false");
  // A purge with a bound needs the new version only if jobs have arrived since.
  await cli("queue create purged");
  const purge = async (/** @type {string} */ tail) =>
    (await nodes[0].api("POST", `/api/tanda/queues/purged/purge?before=${tail}`)).purged;
  const tailAfterSend = async () => {
    await cli("send purged job");
    return (await nodes[0].api("GET", "/api/tanda/queues/purged")).tail;
  };
  assert.equal(await purge(await tailAfterSend()), 1);
  const tail = await tailAfterSend();
  await tailAfterSend();
  await assert.rejects(purge(tail), /409.*needs_finalize/);
  const [{ id }] = (await nodes[0].api("GET", "/api/tanda/queues/mail.dlq/messages")).messages;
  /** @type {[string[], string[]][]} A page and its buttons. */
  const pages = [
    [
      ["mail", "settings"],
      ["Edit", "Pause"],
    ],
    [
      ["mail", "tenants", "acme"],
      ["Limit and weight", "Pause", "Remove jobs"],
    ],
    [
      ["mail", "redrive"],
      ["Redrive", "Remove"],
    ],
    [
      ["mail.dlq", "messages", id],
      ["Cancel job", "Redrive"],
    ],
  ];
  for (const [path, buttons] of pages) {
    await ui.go("queues", "/", ...path);
    for (const it of buttons) await ui.button(it).waitFor();
  }
  assert.deepEqual(ui.problems, []);
  // The routes of reports answer 409, so the search and Cancel do without them.
  await cli("send mail third --idempotency-key 3 --header tanda-track=3");
  await ui.go("queues", "/", "mail", "messages");
  await page.getByLabel("ID", { exact: true }).fill("4:mail:3");
  await ui.button("Search").click();
  await page.getByText("No jobs found").waitFor();
  await page.getByLabel("ID", { exact: true }).fill("3");
  await ui.button("Search").click();
  await ui.act("Cancel job");
  await page.getByText("The job has left mail").waitFor();
  const putUser = () =>
    nodes[0].api("PUT", "/api/users/ann", {
      password_hash: "A".repeat(64),
      hashing_algorithm: "rabbit_password_hashing_pbkdf2_sha256",
      tags: [],
    });
  await assert.rejects(putUser, /409.*needs_finalize/);

  while (await cli("cluster finalize --yes")) {
    // The new nodes must have joined first.
  }
  await notice.waitFor({ state: "detached" });
  await putUser();
  await nodes[0].api("PUT", "/api/tanda/cluster/queues/%2F/purged/leader/2");
  assert.equal(await purge(tail), 1);
});
