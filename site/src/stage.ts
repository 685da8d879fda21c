// Copies the README and everything that its links reach into the folder that VitePress reads.
// The project has no public URL, so the site includes the source files that its pages link to.

import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, extname, join } from "node:path";
import { address, ROOT, read, resolve } from "./repository";

/** Matches code and comments as well as links, so that nothing inside them counts as a link. */
const MARKUP = /^ *```.*?^ *```|`[^`]*`|<!--.*?-->|\]\(([^)#:]+)(#[^)]*)?\)/gms;
const NOT_SEARCHED = "---\nsearch: false\n---\n";

export class Stage {
  readonly #added = new Set<string>();

  constructor(readonly folder: string) {
    rmSync(folder, { recursive: true, force: true });
  }

  /** Adds a file or folder of the repository, and returns its address. */
  add(path: string): string {
    const source = join(ROOT, path);
    // The check of the built site reports the link.
    if (!existsSync(source)) return `/${path}`;
    if (existsSync(join(source, "README.md"))) return this.add(join(path, "README.md"));
    if (statSync(source).isDirectory())
      return this.addPage(`${path}/README.md`, () => this.#list(path));
    if (path.endsWith(".md")) return this.addPage(path, () => this.#markdown(path));
    if (/\.(png|svg)$/.test(path)) return this.#copy(path, path);
    return this.addPage(`${path}-source.md`, () => {
      const code = `\`\`\`\`${extname(path).slice(1)}\n${read(path)}\n\`\`\`\``;
      return `${NOT_SEARCHED}# \`${path}\`\n\n${code}`;
    });
  }

  /** Adds a page unless it exists, and returns its address. */
  addPage(page: string, text: () => string): string {
    if (!this.#added.has(page)) {
      this.#added.add(page);
      const file = join(this.folder, address(page));
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, text());
    }
    return address(page);
  }

  #markdown(page: string): string {
    return read(page).replace(MARKUP, (match: string, link?: string, anchor: string = "") => {
      if (link) return `](${this.add(resolve(page, link))}${anchor})`;
      return match.startsWith("<!--") ? "" : match;
    });
  }

  /** Links to plain copies, because highlighting whole folders would double the time of a build. */
  #list(folder: string): string {
    const items = readdirSync(join(ROOT, folder), { withFileTypes: true })
      .filter(({ name }) => !/^(\.|__pycache__$|node_modules$|target$)/.test(name))
      .map((entry) => {
        const path = `${folder}/${entry.name}`;
        const link = entry.isFile() ? this.#copy(path, `${path}.txt`) : this.add(path);
        return `- [\`${entry.name}\`](${link})`;
      });
    return `${NOT_SEARCHED}# \`${folder}\`\n\n${items.join("\n")}`;
  }

  #copy(path: string, name: string): string {
    cpSync(join(ROOT, path), join(this.folder, "public", name));
    return `/${name}`;
  }
}
