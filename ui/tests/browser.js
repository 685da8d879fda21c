// Starts the Chromium in $CHROMIUM, or the one on the PATH.

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { chromium } from "playwright-core";

/** Drawing pixels and optimizing JavaScript cost CPU time, and no test depends on either. */
const FOR_TESTS = [
  "--force-device-scale-factor=0.5",
  "--force-prefers-reduced-motion",
  "--js-flags=--max-optimized-bytecode-size=0 --no-maglev",
];

export function launch({ forScreenshots = false } = {}) {
  const folders = (process.env.PATH ?? "").split(delimiter);
  // The headless shell needs about a quarter less CPU time.
  const names = ["chromium-headless-shell", "chromium", "chromium-browser"];
  const onPath = names.flatMap((name) => folders.map((folder) => join(folder, name)));
  const executablePath = process.env.CHROMIUM ?? onPath.find(existsSync);
  if (!executablePath) {
    throw new Error("chromium is not on the PATH: install it, or set CHROMIUM to its path");
  }
  // The browser can resolve only the test's own names, which keeps it off the network.
  const hosts = "MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1";
  return chromium.launch({
    executablePath,
    args: [
      "--disable-background-networking",
      // Emulating a GPU takes more CPU time than drawing without one.
      "--disable-gpu",
      "--no-proxy-server",
      `--host-resolver-rules=${hosts}`,
      ...(forScreenshots ? [] : FOR_TESTS),
    ],
  });
}
