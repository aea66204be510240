/** Loads Wrangler, and the Miniflare and esbuild that come with it, from the project that uses them. */

import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import type * as Esbuild from "esbuild";
import type * as Miniflare from "miniflare";
import type * as Wrangler from "wrangler";

interface Tools {
  readonly esbuild: typeof Esbuild;
  readonly miniflare: typeof Miniflare;
  readonly workerd: { readonly default: string };
  readonly wrangler: typeof Wrangler;
}

/** The folder of this package. `src/local` and `dist/local` are equally deep in it. */
export const packagePath = resolve(import.meta.dirname, "../..");

/** Wrangler and Miniflare take a second each, so load them late. Throws an `Error` if Wrangler is missing. */
export function loadTool<Name extends keyof Tools>(name: Name, projectPath = packagePath): Tools[Name] {
  return createRequire(findWrangler(projectPath))(name) as Tools[Name];
}

function findWrangler(projectPath: string): string {
  try {
    return createRequire(join(projectPath, "package.json")).resolve("wrangler/package.json");
  } catch (error) {
    if (projectPath !== packagePath) return findWrangler(packagePath);
    throw new Error("a local cluster needs Wrangler: run `npm install --save-dev wrangler`", { cause: error });
  }
}
