// Operates the UI as a user does, by roles and labels.

import { basename } from "node:path";
import { bundle } from "../scripts/bundle.js";

/** The sources replace the binary's bundle, which saves a rebuild of the broker. */
const fresh = process.env.FRESH_BUNDLE ? await bundle() : undefined;

export class Ui {
  /** @type {string[]} Script errors, policy violations, server errors and alert boxes. */
  problems = [];

  /** @param {import("playwright-core").Page} page @param {string} url */
  constructor(page, url) {
    this.page = page;
    this.url = url;
    page.on("pageerror", (error) => this.problems.push(String(error)));
    page.on("dialog", (dialog) => this.problems.push(`alert: ${dialog.message()}`));
    page.on("console", (message) => {
      // Chromium logs every refused request. The tests provoke all of these, but never a 403.
      const isExpected = /status of 4(0[0149]|12)/.test(message.text());
      if (message.type() === "error" && !isExpected) {
        this.problems.push(`${message.text()} (${message.location().url})`);
      }
    });
  }

  /** @param {import("playwright-core").Browser} browser @param {string} url */
  static async open(browser, url) {
    const context = await browser.newContext({ viewport: { width: 1360, height: 860 } });
    if (fresh) {
      await context.route("**/ui/app.{js,css}", (route) => {
        const name = basename(route.request().url());
        const contentType = name.endsWith(".js") ? "text/javascript" : "text/css";
        return route.fulfill({ contentType, body: fresh.get(name) });
      });
    }
    const ui = new Ui(await context.newPage(), url);
    await ui.page.goto(url);
    return ui;
  }

  /** @param {string[]} segments */
  go(...segments) {
    return this.page.goto(`${this.url}/#/${segments.map(encodeURIComponent).join("/")}`);
  }

  /** @param {string} name */
  button(name) {
    return this.page.getByRole("button", { name, exact: true }).first();
  }

  /** @param {string} name */
  link(name) {
    return this.page.getByRole("link", { name, exact: true }).first();
  }

  /** @param {string} name */
  region(name) {
    return this.page.getByRole("region", { name, exact: true });
  }

  /** @param {string} name */
  heading(name) {
    return this.page.getByRole("heading", { name, exact: true, level: 1 }).waitFor();
  }

  /** Fills fields of the open dialog by their labels. @param {Record<string, string>} fields */
  async fill(fields) {
    for (const [label, value] of Object.entries(fields)) {
      await this.page.getByRole("dialog").getByLabel(label, { exact: true }).fill(value);
    }
  }

  /**
   * Opens the dialog of a button, submits it, and waits until it has closed.
   * @param {string} button @param {Record<string, string>} fields
   */
  async act(button, fields = {}, submit = button) {
    await this.button(button).click();
    await this.fill(fields);
    const dialog = this.page.getByRole("dialog");
    await dialog.getByRole("button", { name: submit }).click();
    await dialog.waitFor({ state: "detached" });
  }

  /** @param {string} user @param {string} password */
  async logIn(user, password) {
    await this.page.getByLabel("User name").fill(user);
    await this.page.getByLabel("Password").fill(password);
    await this.button("Log in").click();
  }

  /** @param {string} key */
  async logInWithKey(key) {
    await this.button("Use an API key instead").click();
    await this.page.getByLabel("API key", { exact: true }).fill(key);
    await this.button("Log in").click();
  }
}
