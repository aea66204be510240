/**
 * Points the imports of today's scenes at the places that internal names had in an earlier commit.
 *
 * The scenes build their nodes from internal modules, which may move at any time. An import from an entry point of the
 * package stays as it is.
 */

import { globSync, readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path/posix";

export interface Source {
  /** The values that each module exports. */
  readonly exports: ReadonlyMap<string, ReadonlySet<string>>;
  readonly entryPoints: ReadonlySet<string>;
}

export function readSource(root: string): Source {
  const read = (path: string): string => readFileSync(join(root, path), "utf8");
  const files = globSync("src/**/*.ts", { cwd: root }).toSorted();
  const entries = read("package.json").matchAll(/"\.\/dist\/(.+)\.js"/g);
  return {
    exports: new Map(files.map((file) => [file, exportsIn(read(file))])),
    entryPoints: new Set(Array.from(entries, ([, name]) => `src/${name}.ts`).filter((path) => files.includes(path))),
  };
}

function exportsIn(text: string): Set<string> {
  const declared = text.matchAll(/^export (?:async |abstract )?(?:function\*?|class|const) (\w+)/gm);
  const listed = [...text.matchAll(/^export \{[^}]*\}/gm)].flatMap(([list]) => [...list.matchAll(/(\w+)\s*[,}]/g)]);
  return new Set([...declared, ...listed].map(([, name = ""]) => name));
}

/** @param file the path of `text` in the project */
export function followMoves(file: string, text: string, source: Source): string {
  const folder = dirname(file);
  return text.replaceAll(
    /^(import|export) \{([^}]*)\} from "((?:\.\.\/)+src\/[^"]+)";/gm,
    (statement, keyword: string, list: string, specifier: string) => {
      const path = join(folder, specifier);
      // A test may hold a program as text, and write it to another folder. Its imports are not relative to the test, so they stay.
      if (!path.startsWith("src/")) return statement;
      const values = list.split(",").flatMap((item) => /^\s*(\w+)(?: as \w+)?\s*$/.exec(item)?.[0].trim() ?? []);
      const homes = values.map((item) => homeOf(item.replace(/ as .*/, ""), path, source));
      if (source.exports.has(path) && homes.every((home) => home === path)) return statement;
      return homes.map((home, at) => `${keyword} { ${values[at]} } from "${relative(folder, home)}";`).join(" ");
    },
  );
}

/** If several modules export the name, this takes the one whose path is most like the former. If none does, the import fails. */
function homeOf(name: string, former: string, { exports, entryPoints }: Source): string {
  if (entryPoints.has(former) || exports.get(former)?.has(name) === true) return former;
  const likeness = (path: string): number => path.split("/").filter((part) => former.split("/").includes(part)).length;
  const homes = [...exports].flatMap(([path, names]) => (names.has(name) ? [path] : []));
  return homes.toSorted((a, b) => likeness(b) - likeness(a))[0] ?? former;
}
