/** Finds the section of the reference that defines each error code and each setting. */

import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Returns each name with its section's address in the site, such as `reference/errors.html#keys`. */
export function definedNames(project: string): Map<string, string> {
  const names = new Map<string, string>();
  const collect = (page: string, namesIn: (section: string, heading: string) => readonly string[]): void => {
    const text = readFileSync(join(project, `docs/reference/${page}.md`), "utf8");
    for (const section of text.split(/^(?=#{2,} )/m).slice(1)) {
      const heading = /^#+ (.*)/.exec(section)?.[1]?.replaceAll("`", "") ?? "";
      const anchor = heading
        .toLowerCase()
        .replaceAll(/[^\w\- ]/g, "")
        .replaceAll(" ", "-");
      for (const name of namesIn(section, heading)) {
        if (!names.has(name)) names.set(name, `reference/${page}.html#${anchor}`);
      }
    }
  };
  collect("errors", (section) => codeIn(section, /^\| \d{3} +\|([^|]+)/gm));
  collect("client", (section, heading) => (heading === "ClientCode" ? codeIn(section, /^- (`\w+`):/gm) : []));
  collect("configuration", settingsIn);
  return names;
}

/**
 * A setting has a row of a table, or a heading with a table of its fields. A field such as `role` or `groups` is also an ordinary
 * word, whose search should find the guides. So it is defined only with its setting, as in `RAFT_JWT.role`.
 */
function settingsIn(section: string, heading: string): string[] {
  const rows = codeIn(section, /^\| (`[^|]+)/gm);
  const distinct = rows.filter((name) => /[A-Z]/.test(name));
  return /^[A-Z_]+$/.test(heading) ? [heading, ...distinct, ...rows.map((name) => `${heading}.${name}`)] : distinct;
}

/** Returns the names in backticks within the first group of each match. */
function codeIn(section: string, pattern: RegExp): string[] {
  return [...section.matchAll(pattern)].flatMap(([, cell = ""]) => cell.match(/(?<=`)\w+(?=`)/g) ?? []);
}
