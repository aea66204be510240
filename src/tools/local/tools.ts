/** Loads the tools that come with Wrangler or `cf` from the project that uses them. */

import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import type * as Esbuild from "esbuild";
import type * as Miniflare from "miniflare";
import type * as Rolldown from "rolldown";
import type * as Wrangler from "wrangler";

interface Tools {
  readonly esbuild: typeof Esbuild;
  readonly miniflare: typeof Miniflare;
  readonly rolldown: typeof Rolldown;
  readonly workerd: { readonly default: string };
  readonly wrangler: typeof Wrangler;
}

/** The folder of this package. `src/tools/local` and `dist/tools/local` are equally deep in it. */
export const packagePath = resolve(import.meta.dirname, "../../..");

export const cfConfigName = "cloudflare.config.ts";

/** For a project of `cf`, the chain of dependencies that leads to each tool. Vite 7 has esbuild, and Vite 8 has Rolldown. */
const cfChains: Readonly<Record<keyof Tools, readonly string[]>> = {
  esbuild: ["vite", "esbuild"],
  miniflare: ["cf/package.json", "miniflare"],
  rolldown: ["vite", "rolldown"],
  workerd: ["cf/package.json", "miniflare", "workerd"],
  wrangler: ["wrangler"],
};

/** Wrangler and Miniflare take a second each, so load them late. Throws an `Error` if the tool is missing or too old. */
export function loadTool<Name extends keyof Tools>(name: Name, projectPath = packagePath): Tools[Name] {
  const file = findTool(name, projectPath);
  if (file === undefined) throw new Error("a local cluster needs Wrangler: run `npm install --save-dev wrangler`");
  const tool = createRequire(file)(file) as Tools[Name];
  // Miniflare 4 has other options, and no function that converts them.
  if (name === "miniflare" && !("convertV4MiniflareOptions" in tool)) {
    throw new Error("a local cluster needs Wrangler 4.123 or later: upgrade it, or run the Worker with `wrangler dev`");
  }
  return tool;
}

export function findTool(name: keyof Tools, projectPath = packagePath): string | undefined {
  const ofCf = findCf(projectPath) === undefined ? undefined : follow(cfChains[name], projectPath);
  const chain = ["wrangler/package.json", name];
  return ofCf ?? follow(chain, projectPath) ?? follow(chain, packagePath);
}

/** Returns the manifest of `cf`, if the folder has both the package and its configuration. */
export function findCf(folder: string): string | undefined {
  return existsSync(join(folder, cfConfigName)) ? follow(["cf/package.json"], folder) : undefined;
}

/** Resolves each module from the one before it, because pnpm shows a package only its own dependencies. */
function follow(chain: readonly string[], folder: string): string | undefined {
  try {
    return chain.reduce((from, name) => createRequire(from).resolve(name), join(folder, "package.json"));
  } catch {
    return undefined;
  }
}
