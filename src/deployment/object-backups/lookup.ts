/**
 * Finds a class, its objects and their backups, without creating an object.
 *
 * Any command to a name would create that object, so these functions first read the class's catalog.
 *
 * Several deployments can share a bucket, each with a catalog of its own. The others are the class's "relatives", and
 * those that backed it up earlier are its "predecessors". Their objects are found too, so that an operator can restore
 * them here.
 */

import { planInForce } from "../../group/backups/backup-plan.ts";
import { callBucket } from "../../group/backups/bucket.ts";
import { ApiError, returning } from "../../group/base/errors.ts";
import { missingForObjects } from "../health/class-findings.ts";
import { maxStatusMs } from "../../group/administration/node-status.ts";
import { applicationClasses, replicatedBindings } from "../lookup/bindings.ts";
import { askMonitor } from "../../group/base/monitor.ts";
import type { ClassDescription } from "../../node/protocol/registry.ts";
import { hasObjects, type ObjectClass, relativesOf } from "../lookup/classes.ts";
import { earlierObjects } from "../health/predecessors.ts";
import { BackupCatalog } from "../../group/backups/catalog.ts";
import type { ObjectBackup, ObjectEntry } from "../../node/catalog/entries.ts";
import { replacesEntry } from "../../node/catalog/predecessors.ts";
import { exportFormats } from "../../group/backups/export-frames.ts";
import { type Target, within } from "../../group/base/target.ts";
import type { Env } from "../../support/settings/env.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import { plainGroupOf } from "../../classes/calls/object-names.ts";
import type { BackupKind } from "./backup-kind.ts";
import { classKind } from "./class-kind.ts";
import { machineKind } from "./machine-kind.ts";

/** An `absent` object has backups of another deployment, and does not exist in this one. */
export type ListedObject = Omit<ObjectEntry, "state"> & { readonly state: ObjectEntry["state"] | "absent" };

export interface FoundObject extends ListedObject {
  /** The object's backups from all deployments, the newest first. */
  readonly backups: readonly ObjectBackup[];
  /** The ids of the catalogs of earlier deployments. */
  readonly predecessors: readonly string[];
  readonly kind: BackupKind;
}

/** The classes that are known to be replicated, that have backups, or that the plan names. */
export async function knownClasses(env: Env): Promise<readonly ObjectClass[]> {
  const { classes: named = [] } = planInForce(env);
  const known = (await applicationClasses(env)).map(async (one) =>
    named.includes(one.name) || (await isReplicated(one)) || (await relativesOf(one)).length > 0 ? [one] : [],
  );
  return (await Promise.all(known)).flat();
}

/** Whether the class is known to understand the calls for nodes. A plain Durable Object would take one for a request. */
export async function isReplicated(found: ObjectClass): Promise<boolean> {
  if (await hasObjects(found)) return true;
  return (await replicatedBindings(found.workerEnv)).known.some(({ name }) => name === found.name);
}

export async function findClass(env: Env, name: string): Promise<ObjectClass> {
  const missing = missingForObjects(env);
  if (missing !== null) throw new ApiError("misconfigured", `The list and the backups of objects need ${missing}.`);
  const found = (await applicationClasses(env)).find((one) => one.name === name);
  if (found !== undefined) return found;
  const names = (await knownClasses(env)).map((one) => one.name).join(", ") || "none";
  throw new ApiError("not_found", `No such class. Use the name of its binding. This Worker has: ${names}.`);
}

/** Includes the objects that an earlier deployment has backed up, so that an operator can restore them. */
export async function listObjects(
  found: ObjectClass,
  limit: number,
  prefix?: string,
  after?: string,
): Promise<{ readonly objects: readonly ListedObject[]; readonly next: string | null }> {
  const merged = new Map<string, ListedObject>(await found.catalog.entries(limit + 1, prefix, after));
  for (const { position, entry } of await earlierObjects(found, limit + 1, prefix, after)) {
    if (!merged.has(position)) merged.set(position, entry.state === "present" ? { ...entry, state: "absent" } : entry);
  }
  const page = [...merged].toSorted(([one], [other]) => (one < other ? -1 : 1));
  const objects = page.slice(0, limit).map(([, object]) => object);
  return {
    objects: objects.filter(isListed),
    next: page.length > limit ? (page[limit - 1]?.[0] ?? null) : null,
  };
}

/**
 * Whether a list shows this entry. If an ordinary Durable Object is first called by its id, its data moves into a
 * replicated object that is named after that id. The data moves again once a caller uses the object's name. That leaves
 * an entry without data under the id, which is hidden.
 */
function isListed({ group, name, state, lastBackup }: ListedObject): boolean {
  const isVacatedId = state === "moved" && /^[\da-f]{64}$/.test(name ?? group);
  return lastBackup !== undefined || (state !== "absent" && !isVacatedId);
}

/** Throws `not_found` for an object that neither exists nor has a backup. */
export async function findObject(found: ObjectClass, target: Target, givenName?: string): Promise<FoundObject> {
  const [{ catalog }, { group }] = [found, target];
  const [entry, relatives] = await Promise.all([catalog.entry(group), relativesOf(found)]);
  const catalogs = [catalog, ...relatives.map((one) => one.catalog)];
  const backups = (await Promise.all(catalogs.map((one) => one.backups(group))))
    .flat()
    .toSorted((one, other) => other.timeMs - one.timeMs);
  // An object may exist without having registered yet, so we ask it.
  const mayExist = entry === undefined && (backups.length > 0 || (await isReplicated(found)));
  const kind = entry === undefined && mayExist ? await findKind(found, group, catalogs) : kindOf(entry);
  const state = entry?.state ?? (mayExist ? await askState(kind, target) : "absent");
  if (state === "absent" && backups.length === 0) {
    throw new ApiError("not_found", `${found.name} has no such object, and no backup of one.`);
  }
  let name = givenName ?? plainGroupOf(group) ?? entry?.name ?? null;
  for (const relative of relatives) name ??= (await relative.catalog.entry(group))?.name ?? null;
  const predecessors = relatives.filter(({ isEarlier }) => isEarlier).map((one) => one.catalog.id);
  const lastBackup =
    backups.find((one) => one.registry === catalog.id) ?? backups.find((one) => predecessors.includes(one.registry));
  return { group, name, state, backups, predecessors, kind, ...(lastBackup && { lastBackup }) };
}

export function kindOf(entry: ObjectEntry | undefined): BackupKind {
  return entry?.isMachine === true ? machineKind : classKind;
}

/** Returns the kind of a group whose entry may be missing, as in a new deployment, or after the bucket has lost keys. */
export async function findKind(
  found: ObjectClass,
  group: string,
  catalogs: readonly BackupCatalog[] = [found.catalog],
): Promise<BackupKind> {
  for (const catalog of catalogs) {
    const [first] = await catalog.entries(1);
    // A list shows no kind if the metadata was dropped.
    const entry = first && (await catalog.entry(first[1].group));
    if (entry !== undefined) return kindOf(entry);
    const [backup] = await catalog.backups(group, 1);
    if (backup === undefined) continue;
    const start = await callBucket(async () => {
      const file = await catalog.bucket.get(catalog.backupKey(group, backup), { range: { offset: 0, length: 1 } });
      return await file?.arrayBuffer();
    });
    if (start !== undefined) return new Uint8Array(start)[0] === exportFormats.machine ? machineKind : classKind;
  }
  const described = await askMonitor<ClassDescription>(found.env, { kind: "describe" });
  return described?.kind === "machine" ? machineKind : classKind;
}

/**
 * Asks the object for its state. If its group exists but has no leader, it counts as present, because an operator then
 * needs to see its nodes.
 */
async function askState(kind: BackupKind, target: Target): Promise<ListedObject["state"]> {
  if (!(await clientOf(target).exists(target))) return "absent";
  const backupStatus = await kind.status(within(target, 2 * maxStatusMs)).catch(returning());
  return backupStatus instanceof ApiError ? "present" : backupStatus.state;
}

/** Whether the user has deleted the object in the earlier deployment that had it last. */
export async function wasDeletedEarlier(
  { catalog }: ObjectClass,
  { group, predecessors }: FoundObject,
): Promise<boolean> {
  let newest: ObjectEntry | undefined;
  for (const id of predecessors) {
    const entry = await new BackupCatalog(catalog.bucket, id).entry(group);
    if (entry !== undefined && (newest === undefined || replacesEntry(entry, newest))) newest = entry;
  }
  return newest?.state === "deleted";
}

/** Returns the last backup of an earlier deployment, if the object has begun again in this one without such a backup. */
export async function unrestoredBackup(found: ObjectClass, object: FoundObject): Promise<ObjectBackup | null> {
  const { group, state, backups, predecessors } = object;
  const last = backups.find((one) => predecessors.includes(one.registry) && one.reason !== "before_restore");
  if (last === undefined || state === "absent") return null;
  return (await found.catalog.hasInherited(group)) || (await wasDeletedEarlier(found, object)) ? null : last;
}
