// Makes VitePress read the pages as GitHub does, and turns blocks of several languages into tabs.

import type { MarkdownOptions, MarkdownRenderer } from "vitepress";

type Token = ReturnType<MarkdownRenderer["parse"]>[number];

const LANGUAGES = ["TypeScript", "Python", "Go"];

export const markdown: MarkdownOptions = {
  html: false,
  attrs: { disable: true },
  // The anchors of GitHub and of tools/tidy.
  anchor: {
    slugify: (title) =>
      title
        .trim()
        .toLowerCase()
        .replaceAll(" ", "-")
        .replace(/[^\p{L}\p{N}_-]/gu, ""),
  },
  config(md) {
    md.disable("emoji");
    md.core.ruler.push("tabs", (state) => {
      const group = (end: string, nesting: 1 | -1) =>
        new state.Token(`container_code-group_${end}`, "div", nesting);
      const places = state.tokens.map(place);
      const continues = (index: number) => (places[index] ?? -1) > (places[index - 1] ?? Infinity);
      state.tokens = state.tokens.flatMap((token, index) => {
        if (token.type !== "fence") return token;
        const [language, word] = token.info.split(/[ ,]/);
        const file = word?.includes(".") ? word : undefined;
        const isTab = continues(index) || continues(index + 1);
        const title = [isTab && LANGUAGES[places[index] ?? -1], file].filter(Boolean).join(" · ");
        token.info = title ? `${language} [${title}]` : `${language}`;
        if (!title) return token;
        const before = continues(index) ? [] : [group("open", 1)];
        return [...before, token, ...(continues(index + 1) ? [] : [group("close", -1)])];
      });
    });
    // Vue would evaluate `{{ }}`.
    md.renderer.rules.code_inline = (tokens, index) =>
      `<code v-pre>${md.utils.escapeHtml(tokens[index]?.content ?? "")}</code>`;
  },
};

/** The position of a block's language among the tabs. A block `sh python` has Python's tab. */
function place(token: Token): number | undefined {
  const language = token.info.replace(/^sh /, "").split(" ")[0];
  const index = LANGUAGES.findIndex((it) => it.toLowerCase() === language);
  return token.type === "fence" && index >= 0 ? index : undefined;
}
