/** Reads the examples that the reference shows in addition to those of doc comments. */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** Returns the examples of a page by the name of an export or a method. In the page's file, a heading names each one. */
export function examplesOf(page: string): Map<string, string> {
  const file = join(import.meta.dirname, "examples", `${page}.md`);
  const parts = existsSync(file) ? readFileSync(file, "utf8").split(/^## /m).slice(1) : [];
  return new Map(parts.map((part) => [part.slice(0, part.indexOf("\n")), part.slice(part.indexOf("\n")).trim()]));
}
