/**
 * Plans the store for a project with a Wrangler configuration: inside its Worker if possible, or else beside it.
 *
 * `raftctl add` calls this, shows the resulting `Plan`, and writes its files after a confirmation. Inside the Worker,
 * the entry module exports the store's classes. That is not possible for every project, as when its entry is generated
 * by a build (`findObstacle`). The store then gets a separate Worker in the folder `raft`, which the application
 * reaches through a service binding. A scope is the top level of the configuration, one of its environments, or the
 * previews of either.
 */

import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { minCompatibilityDate } from "../../config/defaults.ts";
import type { Output } from "../terminal/output.ts";
import { type AddFlags, offer } from "./choices.ts";
import { Document } from "./document.ts";
import { type Entry, readEntry, withExports } from "./entry.ts";
import { addBackups, addConsole, backupNote, hiddenConsoleNotes, tokenNote } from "./extras.ts";
import { fastStartSettings, planStart } from "./faster-start.ts";
import { planNodes } from "./node-plan.ts";
import { dependenciesOf, findPackage, packageManagerOf, readManifest } from "./origin.ts";
import { firstClassNote, manual, type Plan } from "./plan.ts";
import {
  addBinding,
  addFlags,
  boundWorker,
  hasNodes,
  hasOwnClasses,
  nodeClass,
  requireFreeName,
  type Scope,
  scopesOf,
  type WranglerConfig,
} from "./store-settings.ts";
import { bypassCache } from "./workers-cache.ts";
import { classNotes, oldPoolNotes, requireWrangler } from "./tool-versions.ts";

type Config = Document<WranglerConfig>;

/**
 * Frameworks whose dev servers run the application in Node, unless it uses Cloudflare's Vite plugin. The application's
 * own Durable Objects don't exist there, so the store can't be inside its Worker.
 */
const nodeDevServers = [
  "@astrojs/cloudflare",
  "@hono/vite-dev-server",
  "@opennextjs/cloudflare",
  "@react-router/dev",
  "@remix-run/dev",
  "@sveltejs/kit",
  "nuxt",
];
const separateConfig = "raft/wrangler.jsonc";
const separateSettings = {
  main: "worker.ts",
  // The runtime of the oldest supported Wrangler knows this date and these flags.
  compatibility_date: "2025-11-17",
  compatibility_flags: ["enable_request_signal", "global_fetch_strictly_public"],
  ...fastStartSettings,
  upload_source_maps: true,
  observability: { logs: { enabled: true, invocation_logs: false } },
};
const backupQuestion = "Make hourly backups to an R2 bucket?";
const noBackups = "The store has no backups. To add them: npx raftctl add --backups";
const nodeTestsNote = `Tests that run in Node can no longer import your Worker's entry, because the store loads cloudflare:workers.
If yours do, use --separate, or see ${manual}/start/existing-project.md`;

export async function planForWrangler(config: Config, flags: AddFlags, output: Output): Promise<Plan> {
  const { binding = "RAFT" } = flags;
  const folder = dirname(config.file);
  const scopes = scopesOf(config.original);
  const isInside = scopes.some(hasNodes);
  const isSeparate =
    scopes.some((scope) => boundWorker(scope, binding) === separateName(scope)) &&
    existsSync(join(folder, separateConfig));
  const usesOther = (scope: Scope): boolean => ![undefined, scope.workerName].includes(boundWorker(scope, binding));
  // The project uses the store of another project.
  if (!isInside && !isSeparate && scopes.every((scope) => scope.isPreview || usesOther(scope))) {
    return { files: [], notes: sharedDataNotes(config), nextSteps: [] };
  }
  requireWrangler(folder);
  if (isSeparate) return await planSeparate(config, flags, output);
  if (isInside && flags.separate === true) {
    throw config.error("the Worker already has nodes, so --separate can't apply");
  }
  const mains = flags.separate === true ? [] : [...new Set(scopes.map(({ all }) => all.main))];
  const entries = mains.map((main) => readEntry(folder, main));
  const obstacle = isInside ? undefined : findObstacle(folder, scopes, entries);
  if (flags.separate === true || obstacle !== undefined) {
    if (existsSync(join(folder, "raft"))) throw config.error("a separate store needs the folder raft, which exists");
    return await planSeparate(config, flags, output, obstacle);
  }
  const isKeyValue = (scope: Scope): boolean =>
    !hasNodes(scope) || boundWorker(scope, binding) !== undefined || bindsNodeClass(scope);
  if (!scopes.every(isKeyValue)) throw config.error(`RAFT_NODE is bound to a class other than ${nodeClass}`);
  return await planInside(
    config,
    entries.filter((entry) => entry !== undefined),
    flags,
    output,
  );
}

function testsInNode(folder: string): boolean {
  const runsInWorkerd = Object.keys(dependenciesOf(folder)).some((name) => name.startsWith("@cloudflare/vitest-"));
  return readManifest(folder).scripts?.["test"] !== undefined && !runsInWorkerd;
}

function bindsNodeClass({ own }: Scope): boolean {
  return own.durable_objects?.bindings?.some(({ class_name: name }) => name === nodeClass) === true;
}

/** Returns why the nodes can't run in the project's own Worker. */
function findObstacle(
  folder: string,
  scopes: readonly Scope[],
  entries: readonly (Entry | undefined)[],
): string | undefined {
  for (const entry of entries) {
    if (entry === undefined) return "your Worker's entry is not a JavaScript or TypeScript source file of the project";
    if (!entry.exports.has("default")) return "your Worker has no default export";
    const taken = [nodeClass, "Raft"].find((name) => entry.exports.get(name) === false);
    if (taken !== undefined) return `your Worker already exports the name ${taken}`;
  }
  if (scopes.some(bindsNodeClass)) return `your Worker already has a class ${nodeClass}`;
  const dependencies = dependenciesOf(folder);
  const devServer = nodeDevServers.find((name) => name in dependencies && !("@cloudflare/vite-plugin" in dependencies));
  if (devServer !== undefined) return `the dev server of ${devServer} does not run your Worker's Durable Objects`;
  if (scopes.some(({ all }) => all.compatibility_flags?.includes("disable_ctx_exports"))) {
    return "your Worker has the flag disable_ctx_exports";
  }
  const isOld = scopes.some(({ all }) => (all.compatibility_date ?? "") < minCompatibilityDate);
  return isOld ? `your Worker's compatibility_date is before ${minCompatibilityDate}` : undefined;
}

async function planInside(config: Config, sources: Entry[], flags: AddFlags, output: Output): Promise<Plan> {
  const scopes = scopesOf(config.original);
  const isNew = !scopes.some(hasNodes);
  connectInside(config, flags);
  const notes = [...(await planNodes(config, flags, output)), ...bypassCache(config)];
  if (!scopes.some(hasOwnClasses)) notes.push(`${firstClassNote} --separate avoids both.`);
  if (isNew && testsInNode(dirname(config.file))) notes.push(nodeTestsNote);
  notes.push(...oldPoolNotes(dirname(config.file)), ...classNotes(dirname(config.file), scopes));
  const start = await planStart(config, flags, isNew);
  const canOffer = isNew && sources.every(({ defaultRange }) => defaultRange !== undefined);
  const hasBackups = flags.backups ?? (canOffer && flags.free !== true && (await offer(backupQuestion, flags)));
  const hasConsole = flags.console ?? (canOffer && (await offer("Serve the console and the HTTP API?", flags)));
  if ((hasBackups || hasConsole) && sources.length === 0) {
    throw config.error("main is not a source file that can take handlers", `See ${manual}/start/mount.md`);
  }
  const backed = hasBackups ? addBackups(config, sources) : sources;
  const entries = hasConsole ? addConsole(config, backed) : backed;
  return {
    files: [config, ...entries.map((entry) => withExports(entry, isNew ? [nodeClass, "Raft"] : ["Raft"]))],
    notes: [...notes, ...start.notes, ...sharedDataNotes(config)],
    nextSteps: [
      hasBackups ? backupNote : isNew && noBackups,
      hasConsole ? tokenNote(sources) : isNew && "For the console and `raftctl check`: npx raftctl add --console",
      ...(hasConsole ? hiddenConsoleNotes(config.original) : []),
      ...start.nextSteps,
    ].filter((step) => step !== false),
  };
}

/**
 * A Worker reaches its own store through its exports. It gets a service binding only if its code expects one: another
 * environment has it, or the user names it. A preview never does, because the binding would lead to production.
 */
function connectInside(config: Config, { binding: named }: AddFlags): void {
  const binding = named ?? "RAFT";
  const scopes = scopesOf(config.original);
  const unbound = scopes.filter((scope) => boundWorker(scope, binding) === undefined);
  const isExpected = named !== undefined || scopes.some((scope) => boundWorker(scope, binding) === scope.workerName);
  for (const scope of unbound) {
    // `connect()` prefers a service binding of this name to the Worker's exports.
    if (scope.own.services?.some((service) => service.binding === binding)) requireFreeName(config, scope, binding);
    if (isExpected && !scope.isPreview) addBinding(config, scope, binding, scope.workerName);
    else if (hasNodes(scope)) addFlags(config, scope);
  }
}

/**
 * Returns the advice on what to write in place of a service binding. Its `props` limit the group and the rights, and
 * are deleted with it. A plain `connect()` would be an admin of the group `default`, so the advice keeps them.
 */
function replacementOf(binding: string, props: object): string {
  if (Object.keys(props).length === 0) return `call connect() without env.${binding}`;
  const entrypoint = `ctx.exports.Raft({ props: ${JSON.stringify(props)} })`;
  return `replace env.${binding} with ${entrypoint}, which keeps its group and rights.
Pass that to each connect() that has used the binding, including those without an argument`;
}

/** Warns of each service binding through which a copy or a preview of the Worker reaches the original's data. */
function sharedDataNotes(config: Config): string[] {
  const scopes = scopesOf(config.current);
  const notes = scopes.flatMap(({ own: { services = [] }, workerName, isPreview }) =>
    services.flatMap(({ binding, service, entrypoint, props = {} }) => {
      if (entrypoint !== "Raft") return [];
      if (service === workerName) {
        return `Warning: env.${binding} names this Worker, so a preview or a copy under another name would use production's data.
To give each its own store, ${replacementOf(binding, props)}, and delete that binding from \`services\`.`;
      }
      const original = scopes.find((scope) => scope.workerName === workerName);
      if (!isPreview || original === undefined || boundWorker(original, binding) !== service) return [];
      return `Warning: the previews of ${workerName} use its data in ${service}. Bind ${binding} to another store in \`previews\`.`;
    }),
  );
  return [...new Set(notes)];
}

function separateName({ workerName, isPreview }: Scope): string {
  return `${workerName}${isPreview ? "-previews" : ""}-raft`;
}

/** A service binding can't lead to a preview of the store's Worker, so previews get an environment of it. */
function separateEnvironment({ path }: Scope): string {
  return path.slice(path[0] === "env" ? 1 : 0).join("-");
}

function devCommand(folder: string): string {
  const hasDevServer = readManifest(folder).scripts?.["dev"] !== undefined;
  return `npx raftctl dev${hasDevServer ? ` -- ${packageManagerOf(folder)} run dev` : ""}`;
}

/** Plans a second Worker for the store, with the same environments as the first. */
async function planSeparate(config: Config, flags: AddFlags, output: Output, reason?: string): Promise<Plan> {
  const file = join(dirname(config.file), separateConfig);
  const isNew = !existsSync(file);
  const frame = new Document<WranglerConfig>(file, isNew ? "{}\n" : undefined);
  const scopes = scopesOf(config.original);
  for (const scope of scopes) {
    const path = scope.path.length === 0 ? [] : ["env", separateEnvironment(scope)];
    addBinding(config, scope, flags.binding ?? "RAFT", separateName(scope));
    frame.setDefault([...path, "name"], separateName(scope));
    const { account_id: account } = scope.isPreview ? scope.all : scope.own;
    if (account !== undefined) frame.setDefault([...path, "account_id"], account);
    if (isNew) for (const [name, value] of Object.entries(separateSettings)) frame.setDefault([name], value);
  }
  const store = new Document<WranglerConfig>(file, frame.text);
  store.changes.push(...frame.changes);
  const notes = [...(await planNodes(store, flags, output)), ...bypassCache(store)];
  const hasBackups = flags.backups ?? (isNew && flags.free !== true && (await offer(backupQuestion, flags)));
  if (hasBackups) addBackups(store, []);
  const text = readFileSync(join(findPackage(), "docs/template/separate.ts"), "utf8");
  const entry = { file: join(dirname(file), "worker.ts"), text, changes: isNew ? ["the store and its console"] : [] };
  const layout = `The store gets a Worker of its own${reason === undefined ? "" : `, because ${reason}`}.
A version or a copy of your Worker shares that store. Each environment gets another one, and so does \`previews\`.`;
  const deploys = scopes
    .map(separateEnvironment)
    .map((name) => `  npx wrangler deploy -c ${separateConfig}${scopes.length > 1 ? ` --env=${name}` : ""}`);
  return {
    files: [config, store, entry],
    notes: [
      ...notes,
      ...(isNew ? [layout] : []),
      ...classNotes(dirname(config.file), scopes),
      ...sharedDataNotes(config),
    ],
    nextSteps: [
      `To run your application with the store: ${devCommand(dirname(config.file))}`,
      `For the lines of your framework, see ${manual}/start/frameworks.md`,
      `Deploy the store before your application:\n${deploys.join("\n")}`,
      `Its console needs a token: npx wrangler secret put API_TOKEN -c ${separateConfig}`,
      hasBackups ? backupNote : isNew && noBackups,
    ].filter((step) => step !== false),
  };
}
