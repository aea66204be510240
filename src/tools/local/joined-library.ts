/**
 * Gives the bundler of a local cluster the library as one module, which the package's build has joined.
 *
 * Each cluster has the same several hundred modules of the store, and finding and parsing them takes most of a bundle's
 * time. So this plugin replaces each such module by one that only re-exports its names from the joined module. The code
 * of each module therefore exists once, whichever of them a project imports.
 */

import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Plugin } from "esbuild";

/** The exports of each joined module, by its path in `dist`. */
export type JoinedModules = readonly (readonly [path: string, names: readonly string[]])[];

/** The files in `dist`. */
export const joinedFiles = { script: "tools/local/joined.js", modules: "tools/local/joined.json" } as const;

/** The name under which the joined module exports a name of the module at this position. */
export function joinedName(position: number, name: string): string {
  return `m${position}_${name}`;
}

/** Returns no plugin in a checkout that runs its source, which may have changed since the last build. */
export function joinedLibrary(root = resolve(import.meta.dirname, "../..")): Plugin[] {
  const listPath = join(root, joinedFiles.modules);
  if (!existsSync(listPath)) return [];
  const modules = JSON.parse(readFileSync(listPath, "utf8")) as JoinedModules;
  const from = JSON.stringify(join(root, joinedFiles.script));
  const texts = new Map(
    modules.map(([path, names], position) => {
      const list = names.map((name) => `${joinedName(position, name)} as ${name}`);
      return [join(root, path), { contents: `export { ${list.join()} } from ${from};` }];
    }),
  );
  const filter = new RegExp(`^${root.replaceAll(/[$()*+.?[\\\]^{|}]/g, "\\$&")}`);
  return [{ name: "joined library", setup: (build) => build.onLoad({ filter }, ({ path }) => texts.get(path)) }];
}
