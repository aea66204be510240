/** Derives the home page and the sidebar from the indexes of the manual, so that the order of the pages has one home. */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { indexPath, linksOf, sitePathOf } from "./pages.ts";

export interface Section {
  readonly text: string;
  /** The theme opens the section of the current page. */
  readonly collapsed: true;
  readonly items: { readonly text: string; readonly link: string }[];
}

/** The first list or table of the index holds the paths on which a reader starts. */
const startingPaths = /^(?:-|\d\.|\|) .*(?:\n.+)*/m;

/** Puts the project's name, its description and the README's sample of the client in place of the index's title, and marks the starting paths. */
export function homePageOf(index: string, description: string, readme: string): string {
  const hero = {
    name: "durable-raft",
    tagline: description,
    image: { src: "/icon.svg", alt: "" },
    actions: [
      { theme: "brand", text: "Quick start", link: "/project/" },
      // Without a target, the router would look for a page of Markdown.
      { theme: "alt", text: "Open the laboratory", link: "/lab.html", target: "_self" },
    ],
  };
  // The index shows the README's class itself.
  const code = readme.match(/^```[^]*?^```$/gm)?.find((block) => block.includes('"durable-raft/client"'));
  if (code === undefined) throw new Error("The README has no code for the home page.");
  const body = index.replace(/^# .*\n/, "").replace(startingPaths, '<div class="paths">\n\n$&\n\n</div>');
  return `---\nlayout: home\nhero: ${JSON.stringify(hero)}\n---\n\n${code}\n${body}`;
}

/** Each heading of the index is a section. A page stands under its own title, in the first section that links to it. */
export function sidebarOf(project: string): Section[] {
  const read = (path: string): string => readFileSync(join(project, path), "utf8");
  const internalsPath = "docs/internals/README.md";
  const listed = new Set([indexPath]);
  const sectionOf = (text: string, files: readonly string[]): Section => {
    const pages = [...new Set(files)].filter((file) => !listed.has(file) && existsSync(join(project, file)));
    for (const page of pages) listed.add(page);
    const items = pages.map((page) => ({
      text: /^# (.*)/m.exec(read(page))?.[1]?.replaceAll("`", "") ?? page,
      link: `/${sitePathOf(page)}`,
    }));
    return { text, collapsed: true, items };
  };
  const pagesIn = (path: string, text: string): string[] =>
    linksOf(path, text).filter((file) => /^docs\/.*\.md$/.test(file) && file !== internalsPath);

  const index = read(indexPath);
  const [, ...parts] = index.replace(startingPaths, "").split(/^## /m);
  const sections = parts.map((part) => sectionOf(part.slice(0, part.indexOf("\n")), pagesIn(indexPath, part)));
  const rootPages = readdirSync(project).filter((name) => name.endsWith(".md"));
  return [
    sectionOf("First steps", pagesIn(indexPath, index)),
    ...sections,
    sectionOf("Internals", [internalsPath, ...pagesIn(internalsPath, read(internalsPath))]),
    sectionOf("The project", ["README.md", ...rootPages]),
  ].filter(({ items }) => items.length > 0);
}
