// Operates the UI as a user does, by roles and labels.

import { basename, join } from "node:path";

const ASSETS = join(import.meta.dirname, "../../crates/management/assets");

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
      const isExpected = /status of 40[014]/.test(message.text());
      if (message.type() === "error" && !isExpected) {
        this.problems.push(`${message.text()} (${message.location().url})`);
      }
    });
  }

  /** @param {import("playwright-core").Browser} browser @param {string} url */
  static async open(browser, url) {
    const context = await browser.newContext({ viewport: { width: 1360, height: 860 } });
    // The bundle on disk replaces the one in the binary, which saves a rebuild of the broker.
    if (process.env.FRESH_BUNDLE) {
      await context.route("**/ui/app.{js,css}", (route) =>
        route.fulfill({ path: join(ASSETS, basename(route.request().url())) }),
      );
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
