/** Configures VitePress to render the pages that scripts/site/build.ts has written, as GitHub renders them. */

import { slug } from "github-slugger";
import { defineConfig, type MarkdownRenderer } from "vitepress";
import { base, definedNames, sidebar } from "../dist/settings.json";

export default defineConfig({
  title: "durable-raft",
  description: "The manual of durable-raft",
  base,
  srcDir: "dist/pages",
  outDir: "dist/html",
  cacheDir: "dist/cache",
  head: [["link", { rel: "icon", href: `${base}icon.svg` }]],
  // The build checks the HTML afterwards, which also finds broken anchors and images.
  ignoreDeadLinks: true,
  // Otherwise each page would carry the whole sidebar a second time, as data.
  metaChunk: true,
  markdown: {
    anchor: { slugify: (heading) => slug(heading) },
    // On GitHub, braces at the end of a line are text.
    attrs: { disable: true },
    config: (markdown) => markdown.use(literalCode).use(diagrams).use(laboratoryButton),
  },
  themeConfig: {
    logo: "/icon.svg",
    nav: [
      { text: "Manual", link: sidebar[0]?.items[0]?.link ?? "/", activeMatch: "^/(?!$|internals/|project/|source/)" },
      { text: "Laboratory", link: "/lab.html", target: "_self" },
      { text: "Internals", link: "/internals/", activeMatch: "^/internals/" },
      { text: "Changelog", link: "/project/CHANGELOG" },
    ],
    sidebar,
    outline: [2, 3],
    search: { provider: "local", options: { detailedView: true, miniSearch: definitionsFirst() } },
  },
  // Mermaid and the search index are large, and load only on demand.
  vite: { build: { chunkSizeWarningLimit: 4000, target: "es2022" } },
});

/**
 * The search splits `no_leader` into two words, and ranks a section by how often it has them. A reference names each code or
 * setting once, so it would lose against the pages that discuss it. Therefore the section that defines a name gets the term
 * `#name` in a field of great weight, and each query also asks for `#` and its whole text.
 *
 * VitePress sends the functions of `searchOptions` to the browser as text, so they can't use anything outside of themselves.
 */
function definitionsFirst() {
  const defines = (id: string): string =>
    definedNames.flatMap(([name, address]) => (base + address === id ? [`#${name}`] : [])).join(" ");
  return {
    options: {
      fields: ["title", "titles", "text", "defines"],
      extractField: (section, field) => (field === "defines" ? defines(section.id) : section[field]),
      tokenize: (text, field) => text.split(field === "defines" ? " " : /[\n\r\p{Z}\p{P}]+/u),
    },
    searchOptions: {
      tokenize: (query) => [...query.split(/[\n\r\p{Z}\p{P}]+/u), `#${query.trim()}`],
      prefix: (term) => !term.startsWith("#"),
      fuzzy: (term) => !term.startsWith("#") && 0.2,
      boost: { title: 4, text: 2, titles: 1, defines: 1000 },
    },
  };
}

/** Vue would evaluate double braces in a span of code. */
function literalCode({ renderer, utils }: MarkdownRenderer): void {
  renderer.rules.code_inline = (tokens, at) => `<code v-pre>${utils.escapeHtml(tokens[at].content)}</code>`;
}

function diagrams({ renderer }: MarkdownRenderer): void {
  const { fence } = renderer.rules;
  renderer.rules.fence = (tokens, at, ...rest) =>
    tokens[at].info.trim() === "mermaid"
      ? `<MermaidDiagram source="${encodeURIComponent(tokens[at].content)}" />`
      : fence(tokens, at, ...rest);
}

/** The guide to the laboratory can't link to it on GitHub, where nothing serves it. */
function laboratoryButton({ renderer }: MarkdownRenderer): void {
  renderer.rules.heading_close = (tokens, at, options, { relativePath = "" }) => {
    const closing = renderer.renderToken(tokens, at, options);
    if (tokens[at].tag !== "h1" || !relativePath.endsWith("/laboratory.md")) return closing;
    return `${closing}<p><a class="laboratory" href="${base}lab.html" target="_self">Open the laboratory</a></p>`;
  };
}
