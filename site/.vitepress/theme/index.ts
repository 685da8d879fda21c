// The default theme, in which all tabs show the language that the reader chose last.

import { inBrowser, onContentUpdated, type Theme } from "vitepress";
import DefaultTheme from "vitepress/theme";
import "./layout.css";

const STORAGE_KEY = "tanda-language";

export default {
  extends: DefaultTheme,
  setup() {
    if (!inBrowser) return;
    onContentUpdated(showChosenLanguage);
    document.addEventListener("change", ({ target }) => {
      if (!(target instanceof HTMLInputElement) || !target.closest(".vp-code-group")) return;
      localStorage.setItem(STORAGE_KEY, language(target));
      // The blocks above change their heights, which must not move the clicked tab.
      const { top } = target.getBoundingClientRect();
      showChosenLanguage();
      scrollBy(0, target.getBoundingClientRect().top - top);
    });
  },
} satisfies Theme;

function showChosenLanguage(): void {
  for (const group of document.querySelectorAll(".vp-code-group")) {
    const tabs = [...group.querySelectorAll("input")];
    const chosen = tabs.findIndex((it) => language(it) === localStorage.getItem(STORAGE_KEY));
    if (chosen < 0) continue;
    tabs.forEach((tab, index) => {
      tab.checked = index === chosen;
      group.querySelector(".blocks")?.children[index]?.classList.toggle("active", tab.checked);
    });
  }
}

function language(tab: HTMLInputElement): string {
  return tab.labels?.[0]?.textContent?.split(" ")[0] ?? "";
}
