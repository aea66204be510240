/**
 * Copies all keys of a group to its archive, a part at a time.
 *
 * Each backup begins with such a full copy at one revision, to which later runs add the changes (`change-archiver.ts`). Each
 * part is one compressed object in the bucket.
 */

import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import type { Target } from "../../../group/base/target.ts";
import type { Archive } from "./archive.ts";
import type { Backup, BackupCheckpoint } from "./backup.ts";
import { CompressedExport } from "../export/compressed-export.ts";
import { ContentChecksum } from "../format/entry.ts";
import { RevisionReader } from "../export/export.ts";
import type { Present } from "./present.ts";

const noBytes = new Uint8Array(0);

/** A copy of the present state that has no keys yet. */
export async function newCopy(
  archive: Archive,
  { revision, timeMs, lagMs, stampMs }: Present,
  beginsHistory: boolean,
  deployment: string | null,
): Promise<Backup> {
  const empty = { keys: 0, content: "0", after: null, bytes: 0, parts: [], changes: [], renewals: [] };
  return {
    ...(await archive.next(timeMs)),
    revision,
    timeMs,
    lagMs,
    stampMs,
    deployment,
    beginsHistory,
    ...empty,
  };
}

/**
 * Completes a copy, and returns it. Each part is stored as soon as it is full, so if the platform ends this call, the
 * next call resumes after the last part. Throws an `ApiError` with the code `compacted` if the copy's revision can no
 * longer be read.
 */
export async function completeCopy(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  begun: Backup,
  present: Present,
): Promise<Backup> {
  const { id, revision, timeMs, stampMs, epoch, deployment, beginsHistory } = begun;
  const lagMs = begun.lagMs ?? present.lagMs;
  const reader = await RevisionReader.open(cluster, target, { prefix: noBytes, revision, atMs: timeMs - lagMs });
  const header = { group: target.group, revision, timeMs };
  let { keys, bytes } = begun;
  const parts = [...begun.parts];
  const content = new ContentChecksum(0, begun.content);
  let part = new CompressedExport(header, lagMs);
  for await (const { entries, next } of reader.pages(noBytes, begun.after)) {
    keys += entries.length;
    for (const [entry, revisions] of entries) {
      content.add(entry);
      await part.add(entry, revisions);
    }
    if (next !== null && !part.isLarge) continue;
    const compressed = await part.finish();
    const progress: BackupCheckpoint = {
      revision,
      timeMs,
      lagMs,
      stampMs,
      epoch,
      deployment,
      beginsHistory,
      keys,
      content: content.text,
      after: next,
    };
    parts.push(await archive.putPart(id, parts.length + 1, compressed, progress));
    bytes += compressed.length;
    if (next !== null) part = new CompressedExport(header, lagMs);
  }
  return { ...begun, lagMs, keys, content: content.text, after: null, bytes, parts };
}
