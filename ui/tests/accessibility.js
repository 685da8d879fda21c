import axe from "axe-core";

/**
 * Returns what axe-core finds on the loaded page, in both themes.
 * @param {import("playwright-core").Page} page
 */
export async function violations(page) {
  await page.locator(".skeleton").first().waitFor({ state: "detached" });
  // The content security policy forbids a script element.
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  const found = [];
  for (const colorScheme of /** @type {const} */ (["dark", "light"])) {
    await page.emulateMedia({ colorScheme });
    // A theme changes only the colours.
    const runOnly = colorScheme === "dark" ? ["color-contrast", "link-in-text-block"] : undefined;
    const rules = await page.evaluate(
      async (runOnly) => (await axe.run({ runOnly, resultTypes: ["violations"] })).violations,
      runOnly,
    );
    for (const { id, nodes } of rules) {
      const place = `${page.url()} (${colorScheme})`;
      found.push(...nodes.map((it) => `${place}: ${id}: ${it.html}: ${it.failureSummary}`));
    }
  }
  return found;
}
