/** Bundles a Worker's modules into the single script that workerd loads. */

import { builtinModules } from "node:module";
import { isAbsolute, resolve } from "node:path";
import type { BuildOptions } from "esbuild";
import { findTool, loadTool, packagePath } from "./tools.ts";

export interface Bundle {
  readonly script: string;
  /** The absolute paths of its modules. */
  readonly files: readonly string[];
}

const conditions = ["workerd", "worker", "browser"];
/** Wrangler's default rules for text modules. */
const loader = { ".html": "text", ".sql": "text", ".txt": "text" } as const;

let runningBuilds = 0;
/** Tests start this package's own Workers many times, and those don't change meanwhile. So each is bundled once. */
const ownScripts = new Map<string, string>();

/** Bundles the module at `entry`, a path in this package or an absolute one. Throws if it does not compile. */
export async function bundleWorker(entry: string): Promise<string> {
  const script = ownScripts.get(entry) ?? (await bundle({ entryPoints: [entry] })).script;
  if (!isAbsolute(entry)) ownScripts.set(entry, script);
  return script;
}

/** Bundles with the tools of a project. Throws if the modules do not compile. */
export async function bundle(options: BuildOptions, projectPath = packagePath): Promise<Bundle> {
  if (!hasEsbuild(projectPath)) return await bundleWithRolldown(options, projectPath);
  runningBuilds += 1;
  try {
    const { outputFiles, metafile } = await loadTool("esbuild", projectPath).build({
      absWorkingDir: projectPath,
      bundle: true,
      format: "esm",
      target: "es2024",
      conditions,
      external: ["cloudflare:*", "node:*", ...builtinModules],
      loader,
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

function hasEsbuild(projectPath?: string): boolean {
  return findTool("esbuild", projectPath) !== undefined;
}

/**
 * Bundles with Rolldown, the only bundler in a project from `cf init`. Of the options for esbuild, it supports only
 * `stdin`, or one entry point.
 */
async function bundleWithRolldown({ stdin, entryPoints }: BuildOptions, cwd: string): Promise<Bundle> {
  const inline = resolve(cwd, stdin?.sourcefile ?? "stdin.js");
  const { output } = await loadTool("rolldown", cwd).build({
    cwd,
    input: stdin === undefined ? (entryPoints as string[]) : inline,
    plugins: [
      {
        name: "stdin",
        resolveId: (id) => (id === inline ? id : null),
        load: (id) => (id === inline ? String(stdin?.contents) : null),
      },
    ],
    platform: "browser",
    resolve: { conditionNames: conditions },
    transform: { target: "es2024" },
    external: [/^(?:cloudflare|node):/, ...builtinModules],
    moduleTypes: loader,
    onLog: (_, log, report) => {
      if (log.code === "UNRESOLVED_IMPORT") report("error", log);
    },
    write: false,
    output: { format: "esm", codeSplitting: false },
  });
  return { script: output[0].code, files: output[0].moduleIds.filter((id) => isAbsolute(id)) };
}

/** Ends the bundler's process, unless another cluster is using it. The next call starts another one. */
export async function stopBundler(projectPath?: string): Promise<void> {
  if (runningBuilds === 0 && hasEsbuild(projectPath)) await loadTool("esbuild", projectPath).stop();
}
