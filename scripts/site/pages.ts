/** Turns the manual, and each file of the project that it links to, into the pages of the site. */

import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join, posix } from "node:path";

export const indexPath = "docs/README.md";

const image = /\.(?:gif|jpe?g|png|svg|webp)$/;

/** Matches code first, so that nothing within it counts as a link. The last group is the target of a link or an image. */
const codeOrLink = /^[ \t]*(`{3,})[^]*?^[ \t]*\1|(`+)[^\n]*?\2|(\]\(|^\[[^\]^]+\]: )([^)\s]+)/gm;

/** Replaces the file that each link of a page names. Both the page and the files have paths relative to the project. */
function replaceLinks(path: string, text: string, replace: (file: string) => string): string {
  return text.replaceAll(codeOrLink, (whole, _fence, _span, opening?: string, target?: string) => {
    if (target === undefined || /^(?:#|[a-z]+:)/.test(target)) return whole;
    const [file = ""] = target.split("#");
    return `${opening}${replace(posix.join(posix.dirname(path), decodeURI(file)))}${target.slice(file.length)}`;
  });
}

/** Returns the files that a part of a page links to, in order. */
export function linksOf(path: string, text: string): string[] {
  const files: string[] = [];
  replaceLinks(path, text, (file) => String(files.push(file)));
  return files;
}

/** Returns where a file of the project is among the sources of the site. */
export function sitePathOf(path: string): string {
  if (!path.endsWith(".md") && !image.test(path)) return `source/${path.replaceAll(/(?<=^|\/)\.|\/$/g, "")}.md`;
  const inSite = path.startsWith("docs/") ? path.slice("docs/".length) : `project/${path}`;
  return inSite.replace(/\bREADME\.md$/, "index.md");
}

/** Follows the links from the index and the pages at the root. Returns the content of each page and image by its path in the site. */
export function collectPages(project: string): Map<string, string | Uint8Array> {
  const pages = new Map<string, string | Uint8Array>();
  const reached = new Set([indexPath, ...readdirSync(project).filter((name) => name.endsWith(".md"))]);
  for (const path of reached) {
    // The check of the built site reports the link to a missing file, with the page that has it.
    if (!existsSync(join(project, path))) continue;
    const sitePath = sitePathOf(path);
    const follow = (file: string): string => {
      reached.add(file);
      return encodeURI(`./${posix.relative(posix.dirname(sitePath), sitePathOf(file))}`);
    };
    pages.set(sitePath, image.test(path) ? readFileSync(join(project, path)) : renderPage(project, path, follow));
  }
  return pages;
}

function renderPage(project: string, path: string, follow: (file: string) => string): string {
  const file = join(project, path);
  if (path.endsWith(".md")) return replaceLinks(path, readFileSync(file, "utf8"), follow);
  const heading = `---\nsearch: false\naside: false\n---\n\n# \`${path}\`\n\n`;
  if (statSync(file).isDirectory()) {
    const names = readdirSync(file).filter((name) => !/^(?:\.|dist$|node_modules$)/.test(name) && !image.test(name));
    return heading + names.map((name) => `- [\`${name}\`](${follow(posix.join(path, name))})\n`).join("");
  }
  const text = readFileSync(file, "utf8").trimEnd();
  const fence = "`".repeat(Math.max(2, ...Array.from(text.matchAll(/`+/g), ([run]) => run.length)) + 1);
  return `${heading}${fence}${posix.extname(path).slice(1) || "text"}:line-numbers\n${text}\n${fence}\n`;
}
