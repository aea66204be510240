/** The body of `raftctl dev`: runs the project that contains the current folder. */

import { existsSync, readFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { buildProjects } from "./built.ts";
import { shareDevRegistry } from "./dev-registry.ts";
import { emulate } from "./emulate.ts";
import { environmentIn, findConfiguration, findSeparateStore, readShippedProject } from "./project.ts";
import { endWithOthers, serve } from "./serve.ts";
import { print } from "./start-messages.ts";
import { readStartOptions, type StartFlags, UsageError } from "./start-options.ts";

interface DevFlags extends StartFlags {
  readonly env?: string;
  readonly config?: string;
  readonly worker?: readonly string[];
  /** Whether the caller goes on to run a dev server, so that only the store is needed. */
  readonly hasCommand?: boolean;
}

/** Returns when the cluster serves. Throws a `UsageError` for wrong flags. */
export async function develop(flags: DevFlags): Promise<void> {
  const folder = process.cwd();
  const { file, environment, root } = locateProject(flags, folder);
  const options = readStartOptions(flags, root);
  const { hasCommand = false, worker: workers } = flags;
  if (file === undefined) {
    if (flags.env !== undefined) throw new UsageError("--env needs a wrangler.toml in this folder");
    if (workers !== undefined) throw new UsageError("--worker needs a wrangler.toml in this folder");
    print("There is no Wrangler configuration in this folder or above, so the package's own store runs.");
    await serve(options, () => emulate(readShippedProject(folder), options), { sharesTerminal: hasCommand });
    return;
  }
  const store = hasCommand ? findSeparateStore(file) : undefined;
  if (hasCommand && store === undefined && flags.config === undefined && usesVitePlugin(root)) {
    endWithOthers();
    return print("There is no separate store, and Vite runs your Worker with its nodes, so only the command runs.");
  }
  if (hasCommand) shareDevRegistry(root, usesVitePlugin(root));
  const chosen = store === undefined ? environment : environmentIn(store, environment);
  const sources = { file: store ?? file, workers, environment: chosen };
  print(`Using ${relative(folder, sources.file)}${chosen === undefined ? "" : `, environment ${chosen}`}`);
  await serve(options, () => buildProjects(sources, options), { isOwn: true, sharesTerminal: hasCommand });
}

function usesVitePlugin(root: string): boolean {
  const file = join(root, "package.json");
  if (!existsSync(file)) return false;
  const { dependencies, devDependencies } = JSON.parse(readFileSync(file, "utf8").trim()) as Record<string, object>;
  // Astro's adapter contains the plugin.
  return ["@cloudflare/vite-plugin", "@astrojs/cloudflare"].some(
    (name) => name in { ...dependencies, ...devDependencies },
  );
}

/** Finds the configuration and its environment as Wrangler does. The state is kept below `root`. */
export function locateProject(
  { config, env = process.env["CLOUDFLARE_ENV"] }: DevFlags,
  folder: string,
): { readonly file: string | undefined; readonly environment: string | undefined; readonly root: string } {
  const file = config === undefined ? findNearest(folder) : resolve(config);
  const root = config === undefined && file !== undefined ? dirname(file) : folder;
  return { file, environment: env === "" ? undefined : env, root };
}

function findNearest(folder: string): string | undefined {
  return findConfiguration(folder) ?? (dirname(folder) === folder ? undefined : findNearest(dirname(folder)));
}
