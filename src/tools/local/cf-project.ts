/** Reads a `cloudflare.config.ts` with the tools of the project's `cf`. */

import { readFileSync, statSync } from "node:fs";
import { findPackageJSON } from "node:module";
import { dirname, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { parseEnv } from "node:util";
import type { resolveLocalBindings, WorkerOptions } from "miniflare";
import type { LocalWorker } from "./local-worker.ts";
import { print } from "./start-messages.ts";
import { findCf, loadTool } from "./tools.ts";

type Config = WorkerOptions["config"];
type Bindings = Parameters<typeof resolveLocalBindings>[0];
type Worker = Omit<Config, "env"> & { readonly entrypoint?: string; readonly env?: Bindings };

/** The part of `@cloudflare/config` that is used here. */
interface Loader {
  loadAndParseConfig(
    file: string,
    context: { readonly mode: string; readonly isPreview: boolean },
  ): Promise<{
    readonly dependencies: ReadonlySet<string>;
    readonly result: {
      readonly data?: { readonly worker?: Worker };
      readonly error?: { readonly issues: readonly { readonly path: readonly unknown[]; readonly message: string }[] };
    };
  }>;
}

interface CfProject {
  readonly worker: LocalWorker;
  readonly classes: Readonly<Record<string, string>>;
  readonly crons: readonly string[];
  readonly files: readonly string[];
}

/** Throws an `Error` that says what is invalid. The default mode is that of `cf dev`. */
export async function readCfProject(file: string, mode = "development"): Promise<CfProject> {
  const path = dirname(file);
  const { result, dependencies } = await (
    await importLoader(path)
  ).loadAndParseConfig(file, { mode, isPreview: false });
  const [issue] = result.error?.issues ?? [];
  if (issue !== undefined) throw new Error(`${file}, ${issue.path.join(".")}: ${issue.message}`);
  if (result.data?.worker?.entrypoint === undefined) throw new Error(`${file} must have a worker with an entrypoint`);
  // Only Vite's plugin knows the folder of the assets.
  const { entrypoint, assets: _, env: declared, ...config } = result.data.worker;
  const { name, compatibilityDate, compatibilityFlags = [] } = config;
  const { files, ...secrets } = readSecrets(path, mode);
  const options = { ...secrets, workerName: name, mode, remoteBindings: false, logger: { warn: print } };
  const env: Record<string, unknown> = {};
  const variables: Record<string, unknown> = {};
  const classes: Record<string, string> = {};
  const bindings = loadTool("miniflare", path).resolveLocalBindings(declared, options);
  // `withStore` sets `RAFT_NODE` to the name of the nodes' class, as text. The cluster's faults reach the nodes through
  // a binding, so that text becomes one.
  const nodes = bindings["RAFT_NODE"];
  if (nodes?.type === "text") bindings["RAFT_NODE"] = { type: "durable-object", worker: name, exportName: nodes.value };
  for (const [key, binding] of Object.entries(bindings)) {
    if (binding.type === "text" || binding.type === "json") variables[key] = binding.value;
    else if (binding.type !== "assets") env[key] = binding;
    if (binding.type === "durable-object" && binding.worker === name) classes[key] = binding.exportName;
  }
  const configured = { config: { ...config, env } } as WorkerOptions;
  const worker = {
    name,
    entry: resolve(path, entrypoint),
    compatibilityDate,
    compatibilityFlags,
    variables,
    configured,
  };
  const crons = (config.triggers ?? []).flatMap((trigger) => (trigger.type === "scheduled" ? trigger.schedule : []));
  return { worker, classes, crons, files: [file, ...dependencies, ...files] };
}

/** Imports `@cloudflare/config`. That package is a dependency of `cf`, and has no entry that `require` can resolve. */
async function importLoader(path: string): Promise<Loader> {
  const cf = findCf(path);
  const manifest = cf === undefined ? undefined : findPackageJSON("@cloudflare/config", cf);
  if (manifest === undefined) {
    throw new Error("a cloudflare.config.ts needs cf 1 among the project's installed packages");
  }
  const { exports } = JSON.parse(readFileSync(manifest, "utf8")) as { exports: { ".": { import: string } } };
  return (await import(new URL(exports["."].import, pathToFileURL(manifest)).href)) as Loader;
}

type Values = Record<string, string>;

/** As in `cf dev`, the first `.dev.vars` file replaces all other sources. */
function readSecrets(path: string, mode: string): { devVars?: Values; localEnv: Values; files: string[] } {
  const varFiles = [`.dev.vars.${mode}`, ".dev.vars"].map((name) => join(path, name));
  const envFiles = [".env", ".env.local", `.env.${mode}`, `.env.${mode}.local`].map((name) => join(path, name));
  const read = (files: string[]): Values[] =>
    files
      .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile())
      .map((file) => parseEnv(readFileSync(file, "utf8").trim()) as Values);
  const localEnv = Object.assign({}, ...read(envFiles), process.env) as Values;
  const [devVars] = read(varFiles);
  return { ...(devVars && { devVars }), localEnv, files: [...varFiles, ...envFiles] };
}
