/**
 * Adds the store's settings to each environment of a Wrangler configuration.
 *
 * Wrangler lets an environment inherit some settings from the top level, but not others. So the functions here work on
 * one `Scope` at a time, and write a setting only where it would not be inherited.
 */

import { missingFlags, storeLimits as limits } from "../../config/defaults.ts";
import type { Document } from "./document.ts";
import type { Path } from "./syntax.ts";

/** The part of a Wrangler configuration that is used here. */
export interface WranglerConfig {
  readonly name?: string;
  readonly main?: string;
  readonly minify?: boolean;
  readonly keep_names?: boolean;
  readonly no_bundle?: boolean;
  readonly account_id?: string;
  readonly compatibility_date?: string;
  readonly compatibility_flags?: readonly string[];
  readonly durable_objects?: { readonly bindings?: readonly { readonly name: string; readonly class_name: string }[] };
  readonly services?: readonly {
    readonly binding: string;
    readonly service: string;
    readonly entrypoint?: string;
    readonly props?: object;
  }[];
  readonly migrations?: readonly { readonly tag: string; readonly new_sqlite_classes?: readonly string[] }[];
  readonly exports?: Readonly<Record<string, { readonly type: string; readonly cache?: object }>>;
  readonly cache?: { readonly enabled?: boolean };
  readonly limits?: Readonly<Record<string, number>>;
  readonly assets?: { readonly not_found_handling?: string; readonly run_worker_first?: boolean | readonly string[] };
  readonly triggers?: { readonly crons?: readonly string[] };
  readonly r2_buckets?: readonly { readonly binding: string }[];
  readonly previews?: WranglerConfig;
  readonly observability?: { readonly enabled?: boolean; readonly logs?: { readonly invocation_logs?: boolean } };
  readonly vars?: Readonly<Record<string, unknown>>;
  readonly env?: Readonly<Record<string, WranglerConfig>>;
}

/** The top level of a configuration, one of its environments, or the `previews` of either. */
export interface Scope {
  readonly path: Path;
  readonly own: WranglerConfig;
  /**
   * The scope's settings, including inherited ones. Bindings and variables are never inherited, so read those from
   * `own`.
   */
  readonly all: WranglerConfig;
  readonly workerName: string;
  readonly isPreview: boolean;
}

export const nodeClass = "KeyValueNode";

export function scopesOf({ env = {}, ...top }: WranglerConfig): Scope[] {
  const environments = Object.entries(env).map(([name, own]) => {
    return { path: ["env", name], own, all: { ...top, ...own }, workerName: own.name ?? `${top.name}-${name}` };
  });
  return [{ path: [], own: top, all: top, workerName: top.name ?? "" }, ...environments].flatMap((scope) => {
    const { previews, ...own } = scope.own;
    const worker = { ...scope, own, isPreview: false };
    if (previews === undefined) return worker;
    return [worker, { ...scope, path: [...scope.path, "previews"], own: previews, isPreview: true }];
  });
}

/** Whether an inheritable setting has to be written in this scope. */
export function overrides({ path, own }: Scope, key: keyof WranglerConfig): boolean {
  return path.length === 0 || key in own;
}

export function hasNodes({ own }: Scope): boolean {
  return own.durable_objects?.bindings?.some(({ name }) => name === "RAFT_NODE") === true;
}

export function hasOwnClasses({ own: { durable_objects: objects, migrations = [], exports = {} } }: Scope): boolean {
  const isExported = Object.values(exports).some(({ type }) => type === "durable-object");
  return isExported || migrations.length > 0 || (objects?.bindings ?? []).length > 0;
}

/** Returns the Worker whose store the scope binds under this name. */
export function boundWorker({ own }: Scope, name: string): string | undefined {
  return own.services?.find(({ binding, entrypoint }) => binding === name && entrypoint === "Raft")?.service;
}

export function addBinding(config: Document<WranglerConfig>, scope: Scope, binding: string, service: string): void {
  if (boundWorker(scope, binding) !== undefined) return;
  requireFreeName(config, scope, binding);
  config.append([...scope.path, "services"], { binding, service, entrypoint: "Raft" });
}

export function requireFreeName(config: Document<WranglerConfig>, scope: Scope, binding: string): void {
  const { vars = {}, name: _, ...tables } = scope.own;
  if (binding in vars || declares(tables, binding)) {
    throw config.error(`the name ${binding} is taken`, "Choose another name with --binding.");
  }
}

function declares(table: unknown, name: string): boolean {
  if (typeof table !== "object" || table === null) return false;
  return Object.entries(table).some(([key, value]) =>
    /^(?:binding|name)$/.test(key) ? value === name : declares(value, name),
  );
}

/**
 * Adds the settings of the store's nodes to a scope. A scope that already has nodes is not changed, because they may
 * hold data.
 *
 * @param variables the variables from `variablesFor` that are safe to set in this scope
 */
export function addNodes(config: Document<WranglerConfig>, scope: Scope, variables: object, isFree: boolean): void {
  if (hasNodes(scope)) return;
  const { path, own, all } = scope;
  addFlags(config, scope);
  // The update strategy applies to all classes of the Worker, so it is set only if the scope has no `durable_objects`
  // yet.
  if (own.durable_objects === undefined && !scope.isPreview) {
    config.set([...path, "durable_objects", "code_update_strategy"], { mode: "immediate" });
  }
  config.append([...path, "durable_objects", "bindings"], { name: "RAFT_NODE", class_name: nodeClass });
  // Classes are declared either in `exports` or in `migrations`. Wrangler refuses a configuration that uses both.
  const usesExports = Object.values(all.exports ?? {}).some(({ type }) => type === "durable-object");
  if (usesExports && overrides(scope, "exports")) {
    config.setDefault([...path, "exports", nodeClass], { type: "durable-object", storage: "sqlite" });
  }
  if (!usesExports && overrides(scope, "migrations")) addMigration(config, scope);
  for (const [name, needed] of Object.entries(!isFree && overrides(scope, "limits") ? limits : {})) {
    if ((own.limits?.[name] ?? 0) < needed) config.set([...path, "limits", name], needed);
  }
  for (const [name, value] of Object.entries(variables)) config.setDefault([...path, "vars", name], value);
}

/** Leaves a feature that the project has enabled or disabled as it is. */
export function addFlags(config: Document<WranglerConfig>, scope: Scope): void {
  const { path, all } = scope;
  const present = all.compatibility_flags ?? [];
  const missing = missingFlags(all.compatibility_date, present);
  if (overrides(scope, "compatibility_flags")) {
    for (const flag of missing) config.append([...path, "compatibility_flags"], flag);
  } else if (
    !scope.isPreview &&
    missingFlags(all.compatibility_date).length !== missingFlags(config.original.compatibility_date).length
  ) {
    // The environment has a date of its own, which the inherited flags don't suit.
    config.set([...path, "compatibility_flags"], [...present, ...missing]);
  }
}

function addMigration(config: Document<WranglerConfig>, { path, own: { migrations = [] } }: Scope): void {
  if (migrations.some(({ new_sqlite_classes: classes }) => classes?.includes(nodeClass))) return;
  const tags = new Set(migrations.map(({ tag }) => tag));
  let serial = migrations.length + 1;
  while (tags.has(`v${serial}`)) serial += 1;
  config.append([...path, "migrations"], { tag: `v${serial}`, new_sqlite_classes: [nodeClass] });
}
