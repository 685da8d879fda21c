// The cluster page, on three nodes.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import { Ui } from "./ui.js";

const browser = await launch();
after(() => browser.close());

test("the cluster page drains a node, and names the missing ones", async (context) => {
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
  assert.deepEqual(operator.problems, []);
  await Promise.all([second.stop(), third.stop()]);
  await page.getByText("1 of 3").waitFor();
  await page.locator(".banners").getByText("does not reach nodes 2, 3").waitFor();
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
