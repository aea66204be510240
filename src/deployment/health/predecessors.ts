/**
 * Compares the objects of a class with those of the earlier deployments that have used its bucket.
 *
 * When an operator moves to a new deployment with the same bucket, its replicated objects refuse calls until they are
 * restored. The bucket has a catalog of objects for each deployment. From those, `leftBehind` finds the objects that
 * were never restored here, or that the earlier deployment has changed since.
 */

import { type ObjectClass, relativesOf, timeOfFirstBackup } from "../lookup/classes.ts";
import type { BackupCatalog } from "../../group/backups/catalog.ts";
import { bucketFailed } from "../../group/backups/bucket.ts";
import { readAcceptance, replacesEntry } from "../../node/catalog/predecessors.ts";
import type { ObjectEntry } from "../../node/catalog/entries.ts";

export interface EarlierObject {
  /** The key of the object's entry in a catalog, by which lists are sorted. */
  readonly position: string;
  readonly entry: ObjectEntry;
  /** The catalog of the deployment that had the object last. */
  readonly catalog: BackupCatalog;
}

export interface LeftBehind {
  readonly entry: ObjectEntry;
  /** `missing`: it was never restored here. `changed`: the earlier deployment has changed it after the restored backup. */
  readonly reason: "missing" | "changed";
  /** Whether the earlier deployment has changes that are in no backup. */
  readonly isUnsaved: boolean;
}

/**
 * The most objects that are compared. Each request for health repeats the comparison, with one call of the bucket for
 * every 1,000 objects.
 */
const maxCompared = 10_000;
/**
 * The comparison ends this long after this deployment's first backup, because an operator may leave objects behind on
 * purpose, as in a preview.
 */
const comparedForMs = 30 * 86_400_000;

/** Returns the first objects in the order of their positions. */
export async function earlierObjects(
  found: ObjectClass,
  limit: number,
  prefix?: string,
  after?: string,
): Promise<readonly EarlierObject[]> {
  const byPosition = new Map<string, EarlierObject>();
  for (const { catalog } of (await relativesOf(found)).filter(({ isEarlier }) => isEarlier)) {
    for (const [position, entry] of await catalog.entries(limit, prefix, after)) {
      const former = byPosition.get(position);
      if (former === undefined || replacesEntry(entry, former.entry)) {
        byPosition.set(position, { position, entry, catalog });
      }
    }
  }
  return [...byPosition.values()].toSorted((one, other) => (one.position < other.position ? -1 : 1)).slice(0, limit);
}

/** Returns the objects whose newest data is not in this deployment. It wakes none. */
export async function leftBehind(found: ObjectClass): Promise<readonly LeftBehind[]> {
  if (Date.now() - ((await timeOfFirstBackup(found)) ?? Infinity) > comparedForMs) return [];
  const objects = (await earlierObjects(found, maxCompared)).filter(({ entry }) => entry.state === "present");
  if (objects.length === 0 || (await readAcceptance(found.catalog).catch(bucketFailed)) !== undefined) return [];
  const inherited = await found.catalog.inherited(maxCompared);
  // `inherited` has the objects that were restored here, and is sorted by group instead of by position. If the limit
  // has cut it short, it says nothing about the groups after its end.
  const lastKnown = inherited.size < maxCompared ? undefined : [...inherited.keys()].at(-1);
  const unsaved = new Set<string>();
  for (const [catalog, own] of Map.groupBy(objects, (one) => one.catalog)) {
    for (const group of await unsavedIn(catalog, own)) unsaved.add(group);
  }
  return objects.flatMap(({ entry }): LeftBehind[] => {
    if (lastKnown !== undefined && entry.group > lastKnown) return [];
    const [restoredMs, isUnsaved] = [inherited.get(entry.group), unsaved.has(entry.group)];
    if (restoredMs === undefined) return [{ entry, reason: "missing", isUnsaved }];
    return isUnsaved || (entry.lastBackup?.timeMs ?? 0) > restoredMs ? [{ entry, reason: "changed", isUnsaved }] : [];
  });
}

/** Returns the groups among these objects that have changed since their last backup. */
async function unsavedIn(catalog: BackupCatalog, objects: readonly EarlierObject[]): Promise<readonly string[]> {
  const entries = new Map(objects.map(({ entry }) => [entry.group, entry]));
  // A manual backup can leave a notice of an earlier round behind. An object that is created again counts its rounds from 0.
  const open = (await catalog.notices(maxCompared)).filter(({ group, round, timeMs }) => {
    const { round: savedRound = 0, lastBackup } = entries.get(group) ?? {};
    return round >= savedRound || timeMs > (lastBackup?.timeMs ?? 0);
  });
  return [...open, ...(await catalog.failures(maxCompared))].flatMap(({ group }) => (entries.has(group) ? group : []));
}
