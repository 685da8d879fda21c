// Takes a screenshot of every page under the load of `tanda demo`, in light and dark and at
// desktop and phone width. Usage: npm run screenshots -- [FOLDER]

import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Broker } from "../tests/broker.js";
import { launch } from "../tests/browser.js";
import { Ui } from "../tests/ui.js";

const folder = process.argv[2] ?? "screenshots";
/** The charts of a queue start empty, and fill while its page is open. */
const CHART_MS = 62_000;
const SIZES = { desktop: { width: 1360, height: 860 }, phone: { width: 390, height: 800 } };

const [broker, browser] = await Promise.all([Broker.start(), launch()]);
const demo = broker.spawn("demo", "--keep");
try {
  await addObjects();
  const ui = await Ui.open(browser, broker.url);
  await shoot(ui, "login");
  await ui.logIn("admin", "secret");
  await ui.link("tanda-demo.jobs").click();
  await sleep(CHART_MS);
  await shoot(ui, "queue");
  for (const [name, open] of Object.entries(pages(ui))) {
    await open();
    await shoot(ui, name);
  }
  if (ui.problems.length > 0) throw new Error(ui.problems.join("\n"));
} finally {
  demo.kill("SIGKILL");
  await Promise.all([browser.close(), broker.stop()]);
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
    await once(broker.spawn("amaquet", ...command.split(" ")), "exit");
  }
}

/** How to open each page. @param {Ui} ui */
function pages(ui) {
  /** @param {string} name @param {string[]} tab */
  const queue = (name, ...tab) => ui.go("queues", "/", `tanda-demo.${name}`, ...tab);
  return {
    "queue-throttled": () => queue("webhooks"),
    "queue-settings": () => queue("orders", "settings"),
    "queue-bindings": () => queue("audit", "bindings"),
    "queue-publish": () => ui.button("Publish").click(),
    "queue-messages": async () => {
      await queue("orders.dlq", "messages");
      await ui.page.locator("summary").first().click();
    },
    "queue-redrive": async () => {
      await queue("orders.dlq", "redrive");
      await ui.button("Dry run").click();
      await ui.button("Redrive").waitFor();
    },
    "queue-missing": () => queue("missing"),
    overview: () => ui.go(""),
    queues: () => ui.go("queues"),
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
    store: () => ui.go("store"),
    "stored-key": () => ui.link("customer:acme").click(),
    cluster: () => ui.go("cluster"),
    policies: () => ui.go("policies"),
    users: () => ui.go("users"),
    user: () => ui.link("admin").click(),
    vhosts: () => ui.go("vhosts"),
    "api-keys": () => ui.go("api-keys"),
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
}
