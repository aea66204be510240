/**
 * Finds the time of a group's newest backup, in a few pages of the bucket's list.
 *
 * It uses the list alone, so that a Worker without backups need not bundle `Archive`.
 */

import { callBucket } from "../../../group/backups/bucket.ts";

/** The folder of a backup, and its files with data. The names of folders sort by their time. */
const backupFolder = /\/\d{8}T\d{6}Z\/$/;
const dataFile = /\.ndjson\.gz$/;
/** R2 may return short pages. */
const maxFolderPages = 3;
/** How many of the newest folders are opened. A folder has no data while its backup begins, or while it is deleted. */
const maxOpened = 3;
/** The time of a backup that lies beyond these bounds. No acceptance of another group gives it up. */
const unknownMs = Number.MAX_SAFE_INTEGER;

/** Returns null unless the newest backup is of a written group. Throws if the bucket fails. */
export async function lastSavedMs(bucket: R2Bucket, group: string): Promise<number | null> {
  const folders = await listFolders(bucket, group);
  if (folders === null) return unknownMs;
  for (const prefix of folders.slice(-maxOpened).toReversed()) {
    const { objects, truncated } = await callBucket(() => bucket.list({ prefix, include: ["customMetadata"] }));
    const files = objects.filter(({ key }) => dataFile.test(key));
    if (files.length > 0) return truncated || files.some(isOfWrittenGroup) ? Math.max(...files.map(timeOf)) : null;
    if (truncated) return unknownMs;
  }
  return folders.length > maxOpened ? unknownMs : null;
}

/** Returns null if there are more pages. */
async function listFolders(bucket: R2Bucket, group: string): Promise<string[] | null> {
  const [folders, first] = [[] as string[], { prefix: `${group}/`, delimiter: "/" }];
  for (let pages = 0, options: R2ListOptions = first; pages < maxFolderPages; pages += 1) {
    const asked = options;
    const page = await callBucket(() => bucket.list(asked));
    folders.push(...page.delimitedPrefixes.filter((folder) => backupFolder.test(folder)));
    if (!page.truncated) return folders;
    options = { ...first, cursor: page.cursor };
  }
  return null;
}

/** A file whose metadata was lost in a copy of the bucket may have any revision. */
function isOfWrittenGroup({ customMetadata: of }: R2Object): boolean {
  return Number(of?.["revision"] ?? of?.["until"] ?? of?.["at"]) !== 1;
}

function timeOf({ customMetadata, uploaded }: R2Object): number {
  return Number(customMetadata?.["time"] ?? uploaded);
}
