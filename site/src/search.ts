// VitePress sends the source text of these functions to the browser, so they use no outer names.

import type { DefaultTheme } from "vitepress";

export const search: DefaultTheme.LocalSearchOptions = {
  detailedView: true,
  miniSearch: {
    options: {
      // Drops filler words and common endings, so that "retry a failed job" finds "retries".
      processTerm(word: string): string | null {
        const term = word.toLowerCase();
        if (/^(an?|the|of|to|in|on|for|and|or|is|my|i|do|how)$/.test(term)) return null;
        return term.replace(/(?<=...)ie[sd]$/, "y").replace(/(?<=...)(ing|ed|es|e|(?<!s)s)$/, "");
      },
    },
    searchOptions: {
      fuzzy: 0.1,
      // `titles` are the headings above a section, so a page about the subject comes first.
      boost: { title: 4, titles: 3, text: 2 },
      boostDocument(address: string): number {
        if (address.startsWith("/docs/guides/")) return 1.5;
        if (/^\/(docs\/(operations|reference)|sdk\/(go|python|typescript))\//.test(address))
          return 1;
        return 0.05;
      },
    },
  },
};
