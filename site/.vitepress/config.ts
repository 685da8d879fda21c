import { join } from "node:path";
import { defineConfig } from "vitepress";
import { addGoReference } from "../src/go-reference";
import { markdown } from "../src/markdown";
import { search } from "../src/search";
import { sidebars } from "../src/sidebar";
import { Stage } from "../src/stage";

const stage = new Stage(join(import.meta.dirname, "../.pages"));
stage.add("README.md");

const REFERENCES = {
  TypeScript: "typescript/modules/index.html",
  Python: "python/",
  Go: "go/",
  Rust: "rust/tanda_client/",
};

export default defineConfig({
  title: "Tanda",
  description: "The manual of the Tanda message broker",
  srcDir: stage.folder,
  // check-links.js checks the links, and their anchors too.
  ignoreDeadLinks: true,
  metaChunk: true,
  markdown,
  // The search index is one large chunk, which loads on the first search.
  vite: { build: { chunkSizeWarningLimit: 4096 } },
  themeConfig: {
    nav: [
      { text: "Manual", link: stage.add("docs") },
      {
        text: "SDK reference",
        // With a target, the browser loads the page instead of VitePress's router.
        items: Object.entries(REFERENCES).map(([text, path]) => ({
          text,
          link: `/api/${path}`,
          target: "_self",
        })),
      },
      { text: "Contributors", link: stage.add("docs/development") },
    ],
    sidebar: { "/api/go/": addGoReference(stage), ...sidebars() },
    outline: [2, 3],
    search: { provider: "local", options: search },
  },
});
