/** Checks that the links and names in the documentation lead to something that exists. */

import { existsSync, readFileSync } from "node:fs";
import { dirname, posix, resolve } from "node:path";
import { describe, expect, test } from "vitest";
import { pages, readBlocks, readExamples, withoutBlocks } from "./harness/examples.ts";
import { projectPath, readTree } from "./harness/source-tree.ts";

const tree = readTree();
const textOf = (wanted: string): string => tree.find(({ path }) => path === wanted)?.text ?? "";
const sources = tree.filter(({ path }) => path.startsWith("src/"));

test("docs/reference/configuration.md has exactly the settings that the source names", () => {
  const settingsIn = (text: string): string[] => text.match(/\b(?:RAFT_[A-Z][A-Z_]*|API_TOKEN)\b/g) ?? [];
  const inSource = new Set(sources.flatMap(({ text }) => settingsIn(text)));
  expect(inSource).toContain("RAFT_MEMBERS");
  expect(new Set(settingsIn(textOf("docs/reference/configuration.md")))).toEqual(inSource);
});

const markdown = tree.filter(({ path }) => path.endsWith(".md"));

test.each(markdown)("$path links to what is there", ({ path, text }) => {
  expect(linksIn(text).filter((target) => !leadsSomewhere(path, target))).toEqual([]);
});

test("messages, comments, templates and settings name pages and headings that exist", () => {
  const mentions = tree
    .filter(({ path }) => /^(?:src\/|scripts\/|docs\/|wrangler\.toml$)/.test(path) && !path.endsWith(".test.ts"))
    .flatMap(({ path, text }) => pagesNamedIn(text).map((target) => ({ path, target })));
  expect(mentions.map(({ path }) => path)).toContain("wrangler.toml");
  expect(mentions.filter(({ target }) => !leadsSomewhere("README.md", target))).toEqual([]);
});

test("the README's latencies and prices are those of the reference", () => {
  const squeezed = (path: string): string => textOf(path).replaceAll(/ +/g, " ");
  const figures = squeezed("README.md").match(/(?:\| \d+ ){3}\||\$\d+\.\d+/g) ?? [];
  const reference = squeezed("docs/reference/performance.md") + squeezed("docs/reference/cost.md");
  expect(figures.length).toBeGreaterThan(3);
  expect(figures.filter((figure) => !reference.includes(figure))).toEqual([]);
});

test.each(["receipt", "wrapped class"])("each guide explains “%s” in the paragraph that first uses it", (term) => {
  const guides = pages.filter((page) => /^docs\/(?:start|build|raft|replicate|operate)\//.test(page));
  const unexplained = guides.filter((page) => {
    const paragraphs = withoutBlocks(textOf(page)).split("\n\n");
    const first = paragraphs.find((paragraph) => paragraph.toLowerCase().includes(term));
    // A guide emphasizes a term where it defines it.
    return first !== undefined && !first.includes(`_${term}_`) && !first.includes(`**${term}**`);
  });
  expect(unexplained).toEqual([]);
});

test("only the upgrade steps, the changelog and the page on formats name an earlier release", () => {
  const releasesIn = (text: string): string[] => text.match(/(?<![\d.])\d+\.\d+\.\d+(?!\.?\d)/g) ?? [];
  const headings = textOf("CHANGELOG.md").match(/^## .+/gm) ?? [];
  // The first heading is the present release, and 0.2.0 has none.
  const earlier = [...headings.slice(1).flatMap(releasesIn), "0.2.0"];
  const naming = markdown.filter(({ text }) => releasesIn(text).some((release) => earlier.includes(release)));
  expect(new Set(naming.map(({ path }) => path))).toEqual(
    new Set(["CHANGELOG.md", "UPGRADING.md", "docs/internals/formats.md"]),
  );
});

test("an index lists every page", () => {
  const listed = ["docs/README.md", "docs/internals/README.md"].flatMap((index) =>
    linksIn(textOf(index)).map((target) => posix.join(dirname(index), target.replace(/#.*/, ""))),
  );
  const expected = pages.filter((page) => page.startsWith("docs/") && page !== "docs/README.md");
  expect(expected.filter((page) => !listed.includes(page))).toEqual([]);
});

test("the checks find each form of a link", () => {
  const page = '[a](a.md#x) ![b](b.png "B") <img src="c.png"> [d](https://example.com) `e[0](f)`\n[g]: g.md';
  expect(linksIn(page)).toEqual(["a.md#x", "b.png", "c.png", "g.md"]);
  const message = 'See docs/a.md#x, "Two words" in docs/b/c.md, or docs/d.md, "Why?".';
  expect(pagesNamedIn(message)).toEqual(["docs/a.md#x", "docs/b/c.md#two-words", "docs/d.md#why"]);
  expect(leadsSomewhere("README.md", "CONTRIBUTING.md#no-such-heading")).toBe(false);
});

describe.each([...pages, "test/README.md"])("%s", (page) => {
  const text = textOf(page);

  test("quotes what a shell would expand", () => {
    const commands = readBlocks(page).flatMap((block) => readExamples(block).map(({ command }) => command));
    const bare = commands.map((command) => command.replaceAll(/'[^']*'|"[^"]*"/g, ""));
    expect(bare.filter((command) => /[?*![\]]/.test(command))).toEqual([]);
  });

  test("has no comment behind a command, which an interactive zsh takes for arguments", () => {
    const lines = readBlocks(page).flatMap(({ language, text: block }) => (language === "sh" ? block.split("\n") : []));
    expect(lines.filter((line) => /^[^#].*\s#\s/.test(line))).toEqual([]);
  });

  test("names commands and files that exist", () => {
    const { scripts } = JSON.parse(readFileSync(resolve(projectPath, "package.json"), "utf8")) as {
      readonly scripts: Readonly<Record<string, string>>;
    };
    const commands = [...text.matchAll(/\bnpm (?:run ([\w-]+(?::[\w-]+)*)|(start|test)\b)/g)].map(
      ([, run, plain]) => run ?? plain,
    );
    // `dev` is a script of the reader's application.
    expect(commands.filter((command = "") => command !== "dev" && !(command in scripts))).toEqual([]);
    const files = [...text.matchAll(/`((?:src|test|scripts|docs)\/[\w./-]*)`/g)].map(([, file = ""]) => file);
    expect(files.filter((file) => !existsSync(resolve(projectPath, file)))).toEqual([]);
  });
});

/** The targets of a page's links and images within the project. */
function linksIn(page: string): string[] {
  const prose = withoutBlocks(page).replaceAll(/`[^`\n]*`/g, "code");
  return [...prose.matchAll(/(?:\]\(|\b(?:href|src|srcset)="|^\[[^\]^]+\]: )([^)"\s]+)/gm)]
    .map(([, target = ""]) => target)
    .filter((target) => !/^[a-z]+:/.test(target));
}

/** The pages that a text names by their paths. A quoted heading beside a path counts as its anchor. */
function pagesNamedIn(text: string): string[] {
  const mention = /(?:"([^"\n]+)" in [\w/-]*)?\b(docs\/[\w/-]+\.md)(?:#([\w-]+)|, "([^"\n]+)")?/g;
  return [...text.matchAll(mention)].map(([, before, path = "", anchor, after]) => {
    const heading = anchor ?? before ?? after;
    return heading === undefined ? path : `${path}#${anchorOf(heading)}`;
  });
}

function leadsSomewhere(page: string, target: string): boolean {
  const [path = "", anchor] = target.split("#");
  const file = path === "" ? resolve(projectPath, page) : resolve(projectPath, dirname(page), path);
  if (!existsSync(file)) return false;
  return anchor === undefined || anchorsOf(readFileSync(file, "utf8")).includes(anchor);
}

function anchorsOf(page: string): string[] {
  return [...withoutBlocks(page).matchAll(/^#+ (.+)$/gm)].map(([, heading = ""]) => anchorOf(heading));
}

/** The anchor of a heading, as GitHub makes it. */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\w\- ]/g, "")
    .replaceAll(" ", "-");
}
