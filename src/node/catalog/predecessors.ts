/**
 * The keys by which deployments that share a bucket find each other's catalogs of a class.
 *
 * Each deployment publishes its catalog under the name of the binding at its first backup. Those that did so earlier
 * are its predecessors. An acceptance gives up their objects.
 */

import { listKeys, retryBucket, writeText } from "../../support/platform/bucket-calls.ts";
import { type ObjectEntry, objectsFolder, type CatalogEntries } from "./entries.ts";

export const maxRelatives = 50;

/** An administrator has let all objects of a class start without the data that they had elsewhere at this time. */
export interface Acceptance {
  readonly timeMs: number;
  /** The value of `RAFT_JURISDICTION` at that time. */
  readonly jurisdiction?: string | undefined;
}

export function publishedFolder(binding: string): string {
  return `${objectsFolder}classes/${binding}/`;
}

/** Returns the ids of the catalogs that were published for this binding, in the order of their first backups. */
export async function publishedIds(bucket: R2Bucket, binding: string, limit = maxRelatives): Promise<string[]> {
  const keys = await listKeys(bucket, { prefix: publishedFolder(binding) }, limit);
  return [...new Set(keys.map(({ key }) => key.slice(key.lastIndexOf("/") + 1)))];
}

/**
 * Whether the entry of a later deployment replaces that of a former one. The later deployment may have been a trial,
 * after which the former one has kept running. So the newer backup decides.
 */
export function replacesEntry({ state, lastBackup }: ObjectEntry, former: ObjectEntry): boolean {
  if (lastBackup === undefined) return state !== "present" || former.lastBackup === undefined;
  return lastBackup.timeMs >= (former.lastBackup?.timeMs ?? 0);
}

export function readAcceptance({ bucket, id }: CatalogEntries): Promise<Acceptance | undefined> {
  return retryBucket(async () => await (await bucket.get(acceptanceKey(id)))?.json<Acceptance>());
}

export function writeAcceptance({ bucket, id }: CatalogEntries, acceptance: Acceptance): Promise<void> {
  return writeText(bucket, acceptanceKey(id), JSON.stringify(acceptance));
}

function acceptanceKey(catalog: string): string {
  return `${objectsFolder}${catalog}/accepted`;
}
