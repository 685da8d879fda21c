// Runs page.js in the Chromium that $CHROMIUM names, or in the one on the PATH.

import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:http";
import { delimiter, join } from "node:path";
import { build } from "esbuild";
import { chromium } from "playwright-core";

function launch() {
  const folders = (process.env.PATH ?? "").split(delimiter);
  // The headless shell needs about a quarter less CPU time.
  const names = ["chromium-headless-shell", "chromium", "chromium-browser"];
  const onPath = names.flatMap((name) => folders.map((folder) => join(folder, name)));
  const executablePath = process.env.CHROMIUM ?? onPath.find(existsSync);
  if (!executablePath) {
    throw new Error("chromium is not on the PATH: install it, or set CHROMIUM to its path");
  }
  const args = [
    "--disable-background-networking",
    "--disable-gpu",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
    `--ignore-certificate-errors-spki-list=${process.env.TANDA_TLS_SPKI ?? ""}`,
  ];
  return chromium.launch({ executablePath, args });
}

export async function start(write) {
  // Bundling for the browser fails if the entry point imports anything from Node.
  const { outputFiles } = await build({
    entryPoints: [join(import.meta.dirname, "page.js")],
    bundle: true,
    platform: "browser",
    globalName: "page",
    write: false,
  });
  // The broker lets `guest` log in only from a page with a loopback origin.
  const server = createServer((_, response) => response.end()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const browser = await launch();
  const page = await browser.newPage();
  page.on("console", (message) => console.error(message.text()));
  page.on("pageerror", (error) => {
    console.error(error);
    process.exitCode = 1;
  });
  await page.exposeFunction("write", write);
  await page.goto(`http://127.0.0.1:${server.address().port}/`);
  await page.addScriptTag({ content: `${outputFiles[0].text}; var driver = page.start(write);` });
  return {
    run: (line) => page.evaluate((line) => void driver.run(line), line),
    async close() {
      await page.evaluate(() => driver.close());
      await browser.close();
      server.close();
    },
  };
}
