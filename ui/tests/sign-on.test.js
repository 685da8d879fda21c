// Single sign-on with a real provider, through a balancer that sends each request to the next node.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { Broker } from "./broker.js";
import { launch } from "./browser.js";
import { CLIENT_SECRET, IdentityProvider, listen } from "./provider.js";
import { Ui } from "./ui.js";

const balancer = createServer();
// Another site than the provider's, so that the cookies' SameSite rules apply.
const url = `http://mq.test:${await listen(balancer)}`;
const provider = await IdentityProvider.start({ redirectUri: `${url}/api/tanda/oauth/callback` });
const folder = mkdtempSync(join(tmpdir(), "tanda-ui-"));
writeFileSync(join(folder, "secret"), `${CLIENT_SECRET}\r\n`, { mode: 0o600 });
const options = [
  `--oauth-issuer=${provider.issuer}`,
  "--oauth-resource-server-id=mq",
  "--oauth-additional-scopes-key=roles",
  "--oauth-scope-aliases=operator=mq.tag:administrator",
  "--oauth-client-id=ui",
  `--oauth-client-secret-file=${join(folder, "secret")}`,
  "--oauth-scopes=openid,mq.read:*/*",
  `--oauth-public-url=${url}/`,
];
const [nodes, browser] = await Promise.all([Broker.startCluster(options), launch()]);
rmSync(folder, { recursive: true });
after(() => Promise.all([browser.close(), ...nodes.map((it) => it.stop())]));

let turn = 0;
let log = "";
for (const node of nodes) node.process.stderr.on("data", (text) => (log += text));
balancer.on("request", (incoming, response) => {
  const { method, headers } = incoming;
  const forwarded = request(
    `${nodes[turn++ % 3]?.url}${incoming.url}`,
    { method, headers },
    (reply) => reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
  );
  incoming.pipe(forwarded).on("error", () => response.destroy());
});

async function openProvider() {
  const ui = await Ui.open(browser, `${url}/#/queues`);
  await ui.button("Log in with single sign-on").click();
  await ui.page.locator("[name=login]").waitFor();
  return ui;
}

/** @param {Ui} ui @param {string} user */
async function signIn(ui, user) {
  await ui.page.locator("[name=login]").fill(user);
  await ui.page.locator("[name=password]").fill("any");
  await ui.button("Sign-in").click();
  await ui.button("Continue").click();
}

test("a login returns to its page, works on every node, and ends with its token", async () => {
  const ui = await openProvider();
  await signIn(ui, "operator");
  await ui.heading("Queues");
  const cookies = await ui.page.context().cookies(url);
  const headers = { "x-tanda-ui": "1" };
  for (const node of nodes) {
    const cookie = `tanda_session_${new URL(node.url).port}=${cookies[0]?.value}`;
    const reply = await fetch(`${node.url}/api/whoami`, { headers: { ...headers, cookie } });
    assert.equal((await reply.json()).name, "operator");
  }
  await ui.button("Log out").click();
  // On a busy machine, a short token may expire before the page shows.
  const [loggedIn, loggedOut] = [ui.button("Log out"), ui.button("Log in with single sign-on")];
  provider.tokenSeconds = 1;
  do {
    provider.tokenSeconds *= 2;
    await Promise.all([ui.page.waitForEvent("load"), loggedOut.click()]);
    await loggedIn.or(loggedOut).waitFor();
  } while (!(await loggedIn.isVisible()));
  await loggedOut.waitFor();
  provider.tokenSeconds = 3600;
  assert.match(log, /audit: Login.*operator/);
  assert.doesNotMatch(log + JSON.stringify(cookies), /eyJ[\w-]+\./);
});

test("a cancelled login, a foreign callback and a missing tag are explained", async () => {
  const ui = await openProvider();
  /** @param {string} text */
  const retryAfter = async (text) => {
    await ui.page.getByRole("alert").getByText(text).waitFor();
    await ui.button("Log in with single sign-on").click();
    await ui.page.locator("[name=login]").waitFor();
  };
  await ui.link("[ Cancel ]").click();
  await retryAfter("did not approve");
  await ui.page.goto(`${url}/api/tanda/oauth/callback?code=x&state=y`);
  await retryAfter("another browser");
  await signIn(ui, "visitor");
  await ui.page.getByRole("alert").getByText("no management access").waitFor();
});
