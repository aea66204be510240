/** Checks the links, images and anchors of a built site, as a browser would follow them. */

import { globSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

const origin = "https://site.invalid";

/** Returns a line for each broken one. `base` is the path at which the folder is served, such as `/manual/`. */
export function findBrokenLinks(folder: string, base: string): string[] {
  const pages = new Map(
    globSync("**/*.html", { cwd: folder }).map((path) => {
      const html = readFileSync(join(folder, path), "utf8").replaceAll(/(<script\b[^>]*>)[^]*?<\/script>/g, "$1");
      const page = { ids: new Set(valuesOf(html, "id|name")), links: new Set(valuesOf(html, "href|src")) };
      return [path.replaceAll("\\", "/"), page];
    }),
  );
  const faultOf = (url: URL): string | undefined => {
    if (url.origin !== origin) return undefined;
    if (!url.pathname.startsWith(base)) return `leaves ${base}`;
    const file = decodeURIComponent(url.pathname.replace(/\/$/, "/index.html").slice(base.length));
    if (statSync(join(folder, file), { throwIfNoEntry: false })?.isFile() !== true) return "leads to no file";
    const id = decodeURIComponent(url.hash.slice(1));
    return id === "" || pages.get(file)?.ids.has(id) === true ? undefined : "leads to no heading";
  };
  return [...pages].flatMap(([path, { links }]) =>
    [...links].flatMap((link) => {
      const fault = faultOf(new URL(link, `${origin}${base}${path}`));
      return fault === undefined ? [] : [`${path}: ${link} ${fault}`];
    }),
  );
}

function valuesOf(html: string, attributes: string): string[] {
  const attribute = new RegExp(`\\s(?:${attributes})="([^"]*)"`, "g");
  return (html.match(/<[a-z][^>]*>/g) ?? []).flatMap((tag) =>
    Array.from(tag.matchAll(attribute), ([, value = ""]) => value.replaceAll("&amp;", "&")),
  );
}
