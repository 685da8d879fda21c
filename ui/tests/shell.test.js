// Dialogs and sessions, behind a proxy that adds a path prefix and can hold a request back.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { after, afterEach, test } from "node:test";
import { Broker, ROOT_KEY } from "./broker.js";
import { launch } from "./browser.js";
import { listen } from "./provider.js";
import { Ui } from "./ui.js";

const PREFIX = "/tools/mq";
const [broker, browser] = await Promise.all([Broker.start(), launch()]);

/** @type {string[]} Requests that would have reached another service of the proxy. */
const strays = [];
/** @type {((release: () => void) => void) | undefined} Takes the next write. */
let holder;
const proxy = createServer(async (incoming, response) => {
  const { method, headers, url = "" } = incoming;
  if (!url.startsWith(`${PREFIX}/`)) {
    strays.push(url);
    return response.writeHead(404).end();
  }
  if (method !== "GET" && holder) {
    const released = new Promise((release) => holder?.(() => release(undefined)));
    holder = undefined;
    await released;
  }
  const forwarded = request(broker.url + url.slice(PREFIX.length), { method, headers }, (reply) =>
    reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
  );
  incoming.pipe(forwarded).on("error", () => response.destroy());
});
const url = `http://127.0.0.1:${await listen(proxy)}${PREFIX}`;
after(async () => {
  await Promise.all([browser.close(), broker.stop()]);
  await once(proxy.close(), "close");
});

for (const user of ["ann", "bob"]) {
  await broker.api("PUT", `/api/users/${user}`, { password: "secret", tags: "administrator" });
}
const ui = await Ui.open(browser, `${url}/`);
ui.url = url;
const { page } = ui;
const dialog = page.getByRole("dialog");
const notice = page.locator(".toast");
await ui.logInWithKey(ROOT_KEY);
await ui.heading("Overview");
afterEach(() => assert.deepEqual([...ui.problems.splice(0), ...strays.splice(0)], []));

/**
 * Submits the open dialog, and closes it while the request waits at the proxy.
 * @param {string} submit @returns {Promise<() => void>} Releases the request.
 */
async function abandon(submit) {
  const held = new Promise((resolve) => (holder = resolve));
  await dialog.getByRole("button", { name: submit, exact: true }).click();
  const release = await held;
  await page.keyboard.press("Escape");
  await dialog.waitFor({ state: "detached" });
  return release;
}

async function beginKey() {
  await ui.go("api-keys");
  await ui.button("Create key").click();
  await ui.fill({ Name: "app" });
}

/** @type {Record<string, { begin(): Promise<unknown>, submit: string, result: RegExp }>} */
const SLOW = {
  "a creation": {
    async begin() {
      await ui.go("exchanges");
      await ui.button("Create exchange").click();
      await ui.fill({ Name: "late" });
    },
    submit: "Create",
    result: /exchange.* was created/,
  },
  "a refusal": {
    begin: async () => SLOW["a creation"]?.begin(),
    submit: "Create",
    result: /Create.* failed.*already exists/,
  },
  "a deletion": {
    async begin() {
      await broker.api("PUT", "/api/queues/%2F/old", { durable: true });
      await ui.go("queues", "/", "old");
      await ui.button("Delete").click();
    },
    submit: "Delete",
    result: /was deleted/,
  },
  "another key": { begin: beginKey, submit: "Create", result: /was created.*revoke it/ },
};

for (const [name, { begin, submit, result }] of Object.entries(SLOW)) {
  test(`the late reply to ${name} leaves a new key's secret open, and shows a notice`, async () => {
    await begin();
    const release = await abandon(submit);
    await beginKey();
    await dialog.getByRole("button", { name: "Create", exact: true }).click();
    const secret = await dialog.getByLabel("API key", { exact: true }).inputValue();
    release();
    await notice.getByText(result).waitFor();
    assert.equal(await dialog.getByLabel("API key", { exact: true }).inputValue(), secret);
    assert.equal(new URL(page.url()).hash, "#/api-keys");
    await ui.button("Done").click();
  });
}

test("the sidebar follows a login in another tab, and a change of tags", async () => {
  const other = new Ui(await page.context().newPage(), url);
  await other.go("");
  await other.button("Log out").click();
  await other.logIn("ann", "secret");
  await other.heading("Overview");
  await other.page.close();
  await page.locator(".account").getByText("ann").waitFor();
  await ui.go("queues");
  await ui.link("Users").waitFor();
  await broker.api("PUT", "/api/users/ann", { tags: "monitoring" });
  await ui.link("Users").waitFor({ state: "detached" });
});

test("the login page says that a session has ended, unless its user logged out", async () => {
  await broker.api("PUT", "/api/users/ann", { password: "another" });
  await page.getByText("The session of ann has ended").waitFor();
  await ui.logIn("bob", "secret");
  await ui.heading("Queues");
  await ui.button("Log out").click();
  await ui.heading("Log in to Tanda");
  assert.equal(await page.getByText("has ended").count(), 0);
});
