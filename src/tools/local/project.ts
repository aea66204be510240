/**
 * Reads a project's Wrangler configuration, to run the same deployment on this machine.
 *
 * `raftctl dev` and `durable-raft/testing` run the user's Worker with its real bindings, variables and secrets. This
 * file reads them with the project's own Wrangler. A project may instead have a `cloudflare.config.ts` for Cloudflare's
 * `cf` tool. "Shipped" refers to the Worker and the wrangler.toml of this package, which run if the user has none.
 */

import { existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { dirname, extname, join, resolve } from "node:path";
import type { WorkerOptions } from "miniflare";
import { readMembers } from "../../support/settings/env.ts";
import type { MemberSpecification } from "../../node/protocol/calls.ts";
import { readCfProject } from "./cf-project.ts";
import { admitControl } from "./control.ts";
import type { LocalWorker } from "./local-worker.ts";
import { print } from "./start-messages.ts";
import { cfConfigName, findCf, loadTool, packagePath } from "./tools.ts";

export interface Project {
  /** The folder from which its tools are loaded; by default this package's. */
  readonly path?: string;
  readonly worker: LocalWorker;
  /** Further Workers that run in the same process exactly as given, without a configuration file. Tests use them. */
  readonly companions: readonly LocalWorker[];
  /** The Workers that this project binds and that have their own configuration files, such as a separate store. */
  readonly others?: readonly Project[];
  /** The nodes of a new group. */
  readonly members: readonly MemberSpecification[];
  /** The Worker's own classes of Durable Objects by binding, if `worker.objects` does not list them. */
  readonly classes?: Readonly<Record<string, string>>;
  /** `[define]` of the configuration. */
  readonly define?: Readonly<Record<string, string>>;
  readonly crons?: readonly string[];
  /** The files whose change calls for a restart. */
  readonly files?: readonly string[];
  /** Whether its Worker is the one of this package. */
  readonly isShipped?: boolean;
  /** Whether its configuration is the wrangler.toml of this package, which lacks the `firstVariables`. */
  readonly hasShippedConfiguration?: boolean;
}

/** The part of a Wrangler configuration that is used here. */
interface Configuration {
  readonly name?: string;
  readonly compatibility_date?: string;
  readonly compatibility_flags: readonly string[];
  readonly assets?: {
    readonly binding?: string;
    readonly directory?: string;
    readonly run_worker_first?: boolean | string[];
  };
  readonly triggers?: { readonly crons?: readonly string[] };
  readonly durable_objects: {
    readonly bindings: readonly { readonly name: string; readonly class_name: string; readonly script_name?: string }[];
  };
}

const shippedConfiguration = join(packagePath, "wrangler.toml");

/** A configuration has no `main`, which some frameworks set in their build. */
export class NoEntryError extends Error {
  override readonly name = "NoEntryError";
}

/**
 * Returns the configuration in a folder. If the folder has a `cloudflare.config.ts` and `cf` is installed, a Wrangler
 * file there is ignored as a leftover of `cf migrate`.
 */
export function findConfiguration(folder: string): string | undefined {
  const ofWrangler = findCf(folder) === undefined ? ["wrangler.json", "wrangler.jsonc", "wrangler.toml"] : [];
  return [...ofWrangler, cfConfigName].map((name) => join(folder, name)).find(existsSync);
}

/** The absolute path of a module of this package, such as `worker`: in `dist`, or in `src` if this runs from there. */
export function shippedModule(name: string): string {
  return resolve(import.meta.dirname, "../..", name + extname(import.meta.filename));
}

/** The store as this package ships it, for a project that has no Worker of its own. */
export function readShippedProject(path: string): Project {
  const { worker, ...project } = readProject(shippedConfiguration, undefined, path);
  const entry = shippedModule("worker");
  return { ...project, worker: { ...worker, entry, buckets: ["RAFT_BACKUPS"] }, isShipped: true };
}

/** Returns the configuration of the store that `raftctl add --separate` has put beside a project's own. */
export function findSeparateStore(file: string): string | undefined {
  return findConfiguration(join(dirname(file), "raft"));
}

/**
 * Returns the main Worker's `environment` if another Worker's configuration `file` can use it too. If a Wrangler file
 * does not define that environment, returns undefined, which selects the file's top-level settings.
 */
export function environmentIn(file: string, environment: string | undefined): string | undefined {
  if (file.endsWith(".ts")) return environment;
  return environment !== undefined && environment in (readRaw(file, dirname(file)).env ?? {}) ? environment : undefined;
}

/** Reads a project with the Workers that run beside it. A separate store is always one of them. */
export async function readProjects(
  file: string,
  workers: readonly string[] = [],
  environment?: string,
  built?: Project,
): Promise<Project> {
  const project = built ?? (await readEither(file, environment));
  const separate = hasStore(project) ? undefined : findSeparateStore(file);
  const files = new Set(workers.concat(separate ?? []).map((other) => resolve(other)));
  files.delete(file);
  const others = [...files].map((other) => readEither(other, environmentIn(other, environment)));
  return { ...project, others: await Promise.all(others) };
}

/** Reads a configuration of Wrangler or of `cf`, for which the environment is a mode. */
async function readEither(file: string, environment: string | undefined): Promise<Project> {
  if (!file.endsWith(".ts")) return readProject(file, environment);
  const { worker, ...project } = await readCfProject(file, environment);
  const { variables = {} } = worker;
  const members = readMembers(variables);
  return { ...project, path: dirname(file), worker: { ...worker, variables }, companions: [], members };
}

export function classesOf({ classes, worker }: Project): Readonly<Record<string, string>> {
  return classes ?? worker.objects ?? {};
}

export function hasStore(project: Project): boolean {
  return "RAFT_NODE" in classesOf(project);
}

/** The project whose nodes get the faults: the first one with the store, or else the main one. */
export function hostOf(project: Project): Project {
  return [project, ...(project.others ?? [])].find(hasStore) ?? project;
}

function readRaw(file: string, path: string): { readonly env?: object } {
  const read = loadTool("wrangler", path).experimental_readRawConfig as (given: { config: string }) => {
    rawConfig: object;
  };
  try {
    return read({ config: file }).rawConfig;
  } catch (error) {
    const { location, message } = error as Error & { readonly location?: { readonly line?: number } };
    throw location?.line === undefined
      ? error
      : new Error(`${file}, line ${location.line}: ${message}`, { cause: error });
  }
}

/**
 * Reads all bindings as `wrangler dev` does, with the secrets of `.dev.vars`. Throws an `Error` that says what is
 * invalid.
 *
 * @param environment the name of an `[env]` in the configuration
 */
export function readProject(file: string, environment?: string, path = dirname(file)): Project {
  const wrangler = loadTool("wrangler", path);
  warnOfMisplaced(file, readRaw(file, path));
  const given = wrangler.unstable_readConfig({ config: file, env: environment ?? "" }) as Configuration;
  // Vite's plugin sets the directory in its build.
  const config = given.assets?.directory === undefined ? { ...given, assets: undefined } : given;
  if (Array.isArray(config.assets?.run_worker_first)) admitControl(config.assets.run_worker_first);
  const { workerOptions, main, define } = wrangler.unstable_getMiniflareWorkerOptions(config as never, environment);
  const { name, compatibility_date: compatibilityDate, compatibility_flags: compatibilityFlags, assets } = config;
  if (main === undefined) throw new NoEntryError(`${file} must have a main`);
  if (name === undefined || compatibilityDate === undefined) {
    throw new Error(`${file} must have a name and a compatibility_date`);
  }
  // The bundle is one script, so it needs no rules for modules.
  const {
    bindings: variables = {},
    modulesRules: _rules,
    ...rest
  } = workerOptions as Record<string, Record<string, unknown>>;
  const own = config.durable_objects.bindings.filter(({ script_name: script = name }) => script === name);
  const [configured] = loadTool("miniflare", path).convertV4MiniflareOptions({
    workers: [{ ...rest, name, modules: true, script: "" }],
  }).workers as readonly WorkerOptions[];
  const worker: LocalWorker = {
    name,
    entry: main,
    compatibilityDate,
    compatibilityFlags,
    variables,
    ...(configured !== undefined && { configured }),
    // The Worker serves the console itself.
    routesAssets: assets !== undefined && assets.binding !== "RAFT_CONSOLE",
  };
  const members = readMembers(variables);
  const classes = Object.fromEntries(own.map((binding) => [binding.name, binding.class_name]));
  const secrets = secretFiles(dirname(file), environment);
  for (const secret of secrets) warnOfUtf16(secret);
  const hasShippedConfiguration = realpathSync(file) === shippedConfiguration;
  const [crons, files] = [config.triggers?.crons ?? [], [file, ...secrets]];
  return { path, worker, companions: [], members, classes, define, crons, files, hasShippedConfiguration };
}

/** Returns a secret as `wrangler dev` finds it beside a configuration. Wrangler is only loaded if there is a file of secrets. */
export function readSecret(file: string, name: string): string | undefined {
  const secrets = secretFiles(dirname(file), undefined).filter((secret) => existsSync(secret));
  if (secrets.length === 0) return undefined;
  for (const secret of secrets) warnOfUtf16(secret);
  const found = loadTool("wrangler", dirname(file)).unstable_getVarsForDev(file, undefined, {}, undefined, true)[name];
  return found?.type === "secret_text" ? found.value : undefined;
}

/** The files in which Wrangler looks for secrets. */
function secretFiles(folder: string, environment: string | undefined): string[] {
  const suffixes = environment === undefined ? [""] : ["", `.${environment}`];
  const names = suffixes.flatMap((suffix) => [`.dev.vars${suffix}`, `.env${suffix}`, `.env${suffix}.local`]);
  return names.map((name) => join(folder, name));
}

/** Windows PowerShell writes such files. Wrangler 4.173 refuses them, but older versions find no secrets in them. */
function warnOfUtf16(file: string): void {
  if (statSync(file, { throwIfNoEntry: false })?.isFile() === true && readFileSync(file).includes(0)) {
    print(`Warning: ${file} is in UTF-16, so its secrets, such as API_TOKEN, have no effect: save it as UTF-8`);
  }
}

/**
 * Warns of a variable of this package that is outside of `vars`. Wrangler at most warns of it, and the Worker never
 * sees it, so a protection that the variable should enable would stay off.
 */
function warnOfMisplaced(file: string, table: unknown, path = ""): void {
  if (typeof table !== "object" || table === null) return;
  for (const [name, value] of Object.entries(table)) {
    const place = path + name;
    if (/^(?:env\.[^.]+\.)?(?:previews\.)?(?:vars|define)$/.test(place)) continue;
    if (/^(?:RAFT_|API_TOKEN$)/.test(name)) {
      print(`Warning: ${file} has ${place}, which has no effect: move it to vars.${name}`);
    } else warnOfMisplaced(file, value, `${place}.`);
  }
}
