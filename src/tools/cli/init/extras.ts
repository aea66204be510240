/** Plans the optional parts of a store: its backups and its console. */

import type { Document } from "./document.ts";
import { type Entry, withDefaultWrapped } from "./entry.ts";
import { manual } from "./plan.ts";
import { overrides, scopesOf, type WranglerConfig } from "./store-settings.ts";

const maxBucketNameLength = 63;
const consolePath = "/store";

export const backupNote = "The next deploy creates the bucket for backups. R2 must be enabled for your account.";

/** @param entries the Worker's entry modules, before `addConsole` has edited them */
export function tokenNote(entries: readonly Entry[]): string {
  const location = entries.every(isMounted) ? "stay where your Worker mounts them" : `are at ${consolePath}/`;
  return `The console and the HTTP API ${location}. They need a token: npx wrangler secret put API_TOKEN`;
}

function isMounted({ imports }: Entry): boolean {
  return imports.some((name) => ["createApp", "mountStore", "withMount"].includes(name));
}

/**
 * Gives each environment a bucket, a `RAFT_BACKUP_PLAN` and an hourly cron trigger. Returns the entry modules, each
 * with a handler for that trigger.
 */
export function addBackups(config: Document<WranglerConfig>, entries: readonly Entry[]): Entry[] {
  // Cloudflare runs no cron trigger in a preview.
  const scopes = scopesOf(config.current).filter(({ isPreview }) => !isPreview);
  const isHandled = (entry: Entry): boolean => entry.imports.some((name) => ["scheduled", "withCron"].includes(name));
  // The store gets a cron expression that the Worker does not use yet, so that the Worker's own handler runs as often
  // as before.
  const taken = new Set(entries.every(isHandled) ? [] : scopes.flatMap(({ all }) => all.triggers?.crons ?? []));
  let minute = 0;
  while (taken.has(`${minute} * * * *`)) minute += 1;
  const cron = `${minute} * * * *`;
  for (const scope of scopes) {
    const { path, own, all, workerName } = scope;
    const hasTrigger = entries.every(isHandled) && (all.triggers?.crons ?? []).length > 0;
    if (!hasTrigger && overrides(scope, "triggers")) config.append([...path, "triggers", "crons"], cron);
    config.setDefault([...path, "vars", "RAFT_BACKUP_PLAN"], { keepDays: 30 });
    if (own.r2_buckets?.some(({ binding }) => binding === "RAFT_BACKUPS")) continue;
    const jurisdiction = own.vars?.["RAFT_JURISDICTION"];
    config.append([...path, "r2_buckets"], {
      binding: "RAFT_BACKUPS",
      bucket_name: bucketName(workerName),
      ...(jurisdiction !== undefined && { jurisdiction }),
    });
  }
  return entries.map((entry) => (isHandled(entry) ? entry : withDefaultWrapped(entry, "withCron", `"${cron}"`)));
}

/**
 * Returns the name of a Worker's bucket. A name that is too long is cut at its start, because the names of environments
 * differ at the end.
 */
function bucketName(workerName: string): string {
  return `${workerName}-backups`.toLowerCase().replaceAll("_", "-").slice(-maxBucketNameLength).replace(/^-+/, "");
}

/** Returns the entries with the HTTP API and the console mounted. */
export function addConsole(config: Document<WranglerConfig>, entries: readonly Entry[]): Entry[] {
  if (entries.every(isMounted)) return [...entries];
  for (const { path, own } of scopesOf(config.original)) {
    if (!Array.isArray(own.assets?.run_worker_first)) continue;
    for (const route of [consolePath, `${consolePath}/*`]) {
      const routes: readonly unknown[] = own.assets.run_worker_first;
      // Wrangler refuses a route that another one covers.
      if (routes.includes(route) || routes.includes("/*")) continue;
      config.append([...path, "assets", "run_worker_first"], route);
    }
  }
  const options = `"${consolePath}", { console: consoleFiles }`;
  const files = { consoleFiles: "durable-raft/console" };
  return entries.map((entry) => (isMounted(entry) ? entry : withDefaultWrapped(entry, "withMount", options, files)));
}

/**
 * Returns a note if the Worker's static assets would answer the console's path. The command does not create the list
 * `run_worker_first` itself: a new list would hide the Worker's other routes, and only its author knows those.
 */
export function hiddenConsoleNotes({ assets = {} }: WranglerConfig): string[] {
  if ((assets.not_found_handling ?? "none") === "none" || (assets.run_worker_first ?? false) !== false) return [];
  return [
    `Browsers get your assets at ${consolePath}/ until assets.run_worker_first lists "${consolePath}/*" and your Worker's own paths.
See ${manual}/start/mount.md`,
  ];
}
