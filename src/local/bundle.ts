/** Bundles a Worker's modules into the single script that workerd loads. */

import { builtinModules } from "node:module";
import { resolve } from "node:path";
import type { BuildOptions } from "esbuild";
import { loadTool, packagePath } from "./tools.ts";

export interface Bundle {
  readonly script: string;
  /** The absolute paths of its modules. */
  readonly files: readonly string[];
}

let runningBuilds = 0;

/** Bundles the module at `entry`, a path in this package or an absolute one. Throws if it does not compile. */
export async function bundleWorker(entry: string): Promise<string> {
  return (await bundle({ entryPoints: [entry] })).script;
}

/** Bundles with the esbuild of a project. Throws if the modules do not compile. */
export async function bundle(options: BuildOptions, projectPath = packagePath): Promise<Bundle> {
  runningBuilds += 1;
  try {
    const { outputFiles, metafile } = await loadTool("esbuild", projectPath).build({
      absWorkingDir: projectPath,
      bundle: true,
      format: "esm",
      target: "es2024",
      conditions: ["workerd", "worker", "browser"],
      external: ["cloudflare:*", "node:*", ...builtinModules],
      // Wrangler's default rules for text modules.
      loader: { ".html": "text", ".sql": "text", ".txt": "text" },
      logLevel: "silent",
      ...options,
      write: false,
      metafile: true,
    });
    const files = Object.keys(metafile.inputs).map((path) => resolve(projectPath, path));
    return { script: outputFiles[0]?.text ?? "", files };
  } finally {
    runningBuilds -= 1;
  }
}

/** Ends the bundler's process, unless another cluster is using it. The next call starts another one. */
export async function stopBundler(projectPath?: string): Promise<void> {
  if (runningBuilds === 0) await loadTool("esbuild", projectPath).stop();
}
