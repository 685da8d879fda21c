// Takes a screenshot of every page under the load of `tanda demo`, in light and dark and at
// desktop and phone width, and checks its width and accessibility.
// Usage: npm run screenshots -- [FOLDER]

import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { violations } from "../tests/accessibility.js";
import { Broker, ROOT_KEY } from "../tests/broker.js";
import { launch } from "../tests/browser.js";
import { Ui } from "../tests/ui.js";

const folder = process.argv[2] ?? "screenshots";
const IMAGES = join(import.meta.dirname, "../../docs/images");
/** The time for the charts to fill, and for queues to need attention. */
const LOAD_MS = 75_000;
const SIZES = { desktop: { width: 1360, height: 1000 }, phone: { width: 390, height: 800 } };

const [broker, browser] = await Promise.all([
  Broker.start({ options: ["--attention-threshold", "20s"] }),
  launch({ forScreenshots: true }),
]);
const demo = broker.spawn("demo", "--keep");
try {
  await addObjects();
  await addBatches();
  const ui = await Ui.open(browser, broker.url);
  await shoot(ui, "login");
  await ui.logIn("admin", "secret");
  await sleep(LOAD_MS);
  for (const [name, open] of Object.entries(pages(ui))) {
    await open();
    await shoot(ui, name);
    if (name === "overview" || name === "queue")
      await ui.page.screenshot({ path: join(IMAGES, `${name}.png`) });
  }
  demo.kill("SIGKILL");
  ui.problems.push(...(await shootCluster()));
  if (ui.problems.length > 0) throw new Error(ui.problems.join("\n"));
} finally {
  demo.kill("SIGKILL");
  await Promise.all([browser.close(), broker.stop()]);
}

/** Takes the pages that differ in a cluster, and returns their problems. */
async function shootCluster() {
  const nodes = await Broker.startCluster();
  const load = nodes[0].spawn("demo", "--keep");
  try {
    const ui = await Ui.open(browser, nodes[0].url);
    await ui.logInWithKey(ROOT_KEY);
    await ui.link("Cluster").click();
    await ui.link("tanda-demo.jobs").waitFor();
    await shoot(ui, "cluster-nodes");
    await ui.go("connections");
    await shoot(ui, "cluster-connections");
    return ui.problems;
  } finally {
    load.kill("SIGKILL");
    await Promise.all(nodes.map((it) => it.stop()));
  }
}

/** Adds what the demo does not create. */
async function addObjects() {
  const everything = { configure: ".*", write: ".*", read: ".*" };
  await broker.api("PUT", "/api/vhosts/staging", {
    description: "Release candidates",
    tags: "test",
  });
  await broker.api("PUT", "/api/users/admin", { password: "secret", tags: "administrator" });
  await broker.api("PUT", "/api/users/grafana", { password: "secret", tags: "monitoring" });
  await broker.api("PUT", "/api/permissions/%2F/admin", everything);
  await broker.api("PUT", "/api/policies/%2F/audit-retention", {
    pattern: "\\.audit$",
    definition: { "max-length": 100000, "message-ttl": 86400000 },
  });
  const grants = [{ kind: "produce", pattern: "orders.*" }];
  await broker.api("POST", "/api/tanda/keys", { name: "checkout", grants });
  for (const command of [
    "value.set session:4711 anna",
    "counter.add visits",
    "map.set customer:acme plan enterprise",
    "map.set customer:acme seats 250",
    "list.push recent-orders A-1 A-2 A-3",
  ]) {
    await run(`amaquet ${command}`);
  }
}

/** Adds a batch in each state, whose jobs have costs. */
async function addBatches() {
  /** @param {string} tenant @param {string} upload */
  const send = (tenant, upload) =>
    `send pages --tenant=${tenant} --header=upload=${upload} --header=tokens=900 1 2 3 4`;
  for (const command of [
    "queue create documents --needs-consumer=false",
    "queue create pages --batch-header=upload --cost-header=tokens --fairness=cost " +
      "--needs-consumer=false --throttle=tokens=20000/1h;counts=cost;key=fairness-key",
    "throttle limit tokens --bucket=acme 50000/1h",
    send("acme", "invoice-7"),
    "batch close pages invoice-7 --tenant=acme --then documents invoice-7",
    send("acme", "annual-report"),
    "batch close pages annual-report --tenant=acme --then documents annual-report",
    "consume pages --count=7 --ack",
    send("initech", "contract-12"),
    send("initech", "draft"),
    "batch cancel pages draft --tenant=initech --yes",
  ]) {
    await run(command);
  }
}

/** @param {string} command Arguments of the CLI, separated by spaces. */
async function run(command) {
  const [status] = await once(broker.spawn(...command.split(" ")), "exit");
  if (status !== 0) throw new Error(`tanda ${command} exited with status ${status}`);
}

/** How to open each page. @param {Ui} ui */
function pages(ui) {
  /** @param {string} name @param {string[]} tab */
  const queue = (name, ...tab) => ui.go("queues", "/", `tanda-demo.${name}`, ...tab);
  return {
    overview: () => ui.go(""),
    queue: () => queue("reports"),
    consumer: () => ui.region("Consumers").getByRole("link").first().click(),
    tenant: () => queue("reports", "tenants", "initech"),
    "tenant-limit": () => ui.button("Limit and weight").click(),
    running: () => ui.go("running"),
    tenants: () => ui.go("tenants"),
    events: () => ui.go("events"),
    "queue-types": () => queue("orders"),
    "tenant-report": () => ui.go("tenants", "/", "initech"),
    "queue-throttled": () => queue("webhooks"),
    "queue-costs": () => ui.go("queues", "/", "pages"),
    "queue-batches": () => ui.go("queues", "/", "pages", "batches"),
    "queue-settings": () => queue("orders", "settings"),
    "queue-bindings": () => queue("audit", "bindings"),
    "queue-publish": () => ui.button("Publish").click(),
    "queue-messages": () => queue("orders.dlq", "messages"),
    message: () => ui.region("Jobs").locator("a[href*='/messages/']").first().click(),
    "queue-redrive": () => queue("orders.dlq", "redrive"),
    "queue-redrive-group": () => ui.button("Redrive").click(),
    "queue-missing": () => queue("missing"),
    queues: () => ui.go("queues"),
    "queue-create": () => ui.button("Create queue").click(),
    exchanges: () => ui.go("exchanges"),
    exchange: async () => {
      await ui.link("tanda-demo.events").click();
      await ui.page.getByLabel("Routing key").fill("order.paid");
      await ui.button("Test route").click();
    },
    connections: () => ui.go("connections"),
    connection: () => ui.page.locator("tbody a").last().click(),
    throttles: () => ui.go("throttles"),
    throttle: () => ui.link("tanda-demo.partner-api").click(),
    "throttle-costs": () => ui.go("throttles", "/", "tokens"),
    store: () => ui.go("store"),
    "stored-key": () => ui.link("customer:acme").click(),
    cluster: () => ui.go("cluster"),
    policies: () => ui.go("policies"),
    policy: () => ui.link("audit-retention").click(),
    "policy-edit": () => ui.button("Edit").click(),
    users: () => ui.go("users"),
    user: () => ui.link("admin").click(),
    vhosts: () => ui.go("vhosts"),
    vhost: () => ui.link("/").click(),
    "api-keys": () => ui.go("api-keys"),
    "api-key": () => ui.link("checkout").click(),
    definitions: () => ui.go("definitions"),
  };
}

/** @param {Ui} ui @param {string} name */
async function shoot({ page, problems }, name) {
  await sleep(300);
  await page.waitForFunction(() => !document.querySelector(".skeleton"));
  for (const [size, viewport] of Object.entries(SIZES)) {
    await page.setViewportSize(viewport);
    for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
      await page.emulateMedia({ colorScheme });
      await sleep(100);
      await page.screenshot({
        path: join(folder, `${name}-${size}-${colorScheme}.png`),
        fullPage: true,
      });
    }
    if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) {
      problems.push(`${name} is wider than the ${size} screen`);
    }
  }
  await page.setViewportSize(SIZES.desktop);
  problems.push(...(await violations(page)));
}
