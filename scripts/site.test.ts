/** Tests how the manual becomes the pages of the site, and the check of the built site's links. */

import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { findBrokenLinks } from "./site/broken-links.ts";
import { definedNames } from "./site/defined-names.ts";
import { homePageOf, sidebarOf } from "./site/navigation.ts";
import { collectPages } from "./site/pages.ts";
import { projectPath } from "../test/harness/source-tree.ts";

function folderWith(files: Readonly<Record<string, string>>): string {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-site-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  return folder;
}

test("a link out of the manual leads to a page, and what looks like a link in code stays as it is", () => {
  const code = "`a[0](b)`\n\n```js\nc[0](d);\n```\n";
  const pages = collectPages(
    folderWith({
      "docs/README.md": `[\`a\`](../README.md#start) [b](../src/) [c](https://example.com) [d](gone.md) ${code}`,
      "README.md": "[manual](docs/README.md) ![picture](docs/a.png)",
      "docs/a.png": "",
      "src/a.ts": "// ```\n",
    }),
  );
  expect([...pages.keys()]).toEqual(["index.md", "project/index.md", "source/src.md", "a.png", "source/src/a.ts.md"]);
  expect(pages.get("index.md")).toBe(
    `[\`a\`](./project/index.md#start) [b](./source/src.md) [c](https://example.com) [d](./gone.md) ${code}`,
  );
  expect(pages.get("project/index.md")).toBe("[manual](./../index.md) ![picture](./../a.png)");
  expect(pages.get("source/src.md")).toContain("- [`a.ts`](./src/a.ts.md)");
  expect(pages.get("source/src/a.ts.md")).toContain("````ts:line-numbers\n// ```\n````");
});

test("the sidebar has each page once, under its own title, and the starting paths take no page from its section", () => {
  const sidebar = sidebarOf(
    folderWith({
      "docs/README.md": "# Manual\n\n- [go](b.md)\n\n## One\n\n- [its](a.md#x)\n\n## Two\n\n- [b](b.md), [a](a.md)\n",
      "docs/a.md": "# The `a`\n",
      "docs/b.md": "# B\n",
      "docs/internals/README.md": "# Inside\n\n[a](../a.md)",
      "README.md": "# Name\n",
    }),
  );
  expect(sidebar.map(({ text, items }) => [text, ...items])).toEqual([
    ["One", { text: "The a", link: "/a.md" }],
    ["Two", { text: "B", link: "/b.md" }],
    ["Internals", { text: "Inside", link: "/internals/index.md" }],
    ["The project", { text: "Name", link: "/project/index.md" }],
  ]);
});

test("the home page shows the README's sample of the client above the starting paths", () => {
  const home = homePageOf(
    "# Manual\n\n1. [go](a.md)\n",
    "",
    '# Name\n\n```sh\nother\n```\n\n```ts\nimport "durable-raft/client"; first($&);\n```\n',
  );
  expect(home).toContain('---\n\n```ts\nimport "durable-raft/client"; first($&);\n```\n\n<div class="paths">');
  expect(home).not.toContain("other");
});

test("the search knows the section that defines each error code, each setting and each field of a setting", () => {
  const names = definedNames(projectPath);
  expect(Object.fromEntries(names)).toMatchObject({
    no_leader: "reference/errors.html#capacity-and-availability",
    invalid_group: "reference/errors.html#invalid-requests",
    unreachable: "reference/client.html#clientcode",
    RAFT_TRACE_URL: "reference/configuration.html#variables",
    RAFT_LOG: "reference/configuration.html#raft_log",
    keepRevisions: "reference/configuration.html#raft_history",
    "RAFT_JWT.role": "reference/configuration.html#raft_jwt",
  });
  expect(names.has("role")).toBe(false);
  const settings = readFileSync(join(projectPath, "docs/reference/configuration.md"), "utf8").match(/\bRAFT_[A-Z_]+/g);
  expect(settings?.filter((name) => !names.has(name))).toEqual([]);
});

test("the check reports a missing page, image or heading, and a link that ignores the base path", () => {
  const good = ["../", "/base/index.html#é", "#top", "http://localhost:8787/"];
  const bad = ["gone.html", "../#gone", "/index.html"];
  const links = [...good, ...bad].map((link) => `<a href="${link}">href="text"</a>`).join("");
  const folder = folderWith({ "index.html": '<h1 id="é">', "a/b.html": `<h1 id="top">${links}<img src="c.png">` });
  expect(findBrokenLinks(folder, "/base/")).toEqual([
    "a/b.html: gone.html leads to no file",
    "a/b.html: ../#gone leads to no heading",
    "a/b.html: /index.html leaves /base/",
    "a/b.html: c.png leads to no file",
  ]);
});
