/** Tells the backups of a group from those of a lost group with the same name, as in a new deployment. */

import { compareBytes } from "../bytes/compare.ts";
import type { ClusterClient } from "../cluster/cluster-client.ts";
import { ApiError, ignoring, returning } from "../cluster/errors.ts";
import type { Target } from "../cluster/target.ts";
import { type Archive, type Backup, lastOf, type Moment } from "./archive.ts";
import { ArchiveMemory } from "./archive-memory.ts";
import { BackupState } from "./backup-state.ts";
import { ContentChecksum, type Entry } from "./entry.ts";
import { RevisionReader } from "./export.ts";
import { askLeader, readStampMs } from "./present.ts";

const noBytes = new Uint8Array(0);

/**
 * Whether the last state of a backup is one of this group's history. Another group has the same revisions, and its changes
 * would make a state that never existed. Null if that is unknown, because the history or the bucket has lost the state.
 */
export async function hasLastState(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  backup: Backup,
): Promise<boolean | null> {
  const { revision, timeMs, stampMs } = lastOf(backup);
  const ownMs = await readStampMs(askLeader(cluster, target), revision);
  if (ownMs === -1) return false;
  if (stampMs !== null && ownMs !== null && stampMs + ownMs > 0) return stampMs === ownMs;
  // A raise has no time, and an earlier release has stored none. Then only the keys can tell.
  const own = await sumOfGroup(cluster, target, revision, backup.after).catch(
    returning("compacted", "future_revision"),
  );
  if (own instanceof ApiError) return own.code === "compacted" ? null : false;
  const saved = await sumOfBackup(archive, { backup, revision, timeMs }, target.timeoutMs).catch(
    ignoring("not_found", "invalid_body", "too_large"),
  );
  return saved === undefined ? null : saved === own;
}

/** @param last the last key of an incomplete copy */
async function sumOfGroup(
  cluster: ClusterClient,
  target: Target,
  revision: number,
  last: Uint8Array | null,
): Promise<bigint> {
  const reader = await RevisionReader.open(cluster, target, { prefix: noBytes, revision });
  let sum = 0n;
  for await (const { entries } of reader.pages(noBytes)) {
    for (const [entry, { modRevision }] of entries) {
      if (last !== null && compareBytes(entry.key, last) > 0) return sum;
      sum += checksumOf(entry, modRevision);
    }
  }
  return sum;
}

async function sumOfBackup(archive: Archive, moment: Moment, timeoutMs: number): Promise<bigint> {
  const memory = new ArchiveMemory(timeoutMs);
  try {
    const state = await BackupState.open(archive, moment, { only: noBytes, leaseTtlMs: null, system: null, memory });
    let sum = 0n;
    for (const object of state.objects) {
      for await (const entries of state.entriesOf(object)) {
        for (const entry of entries) if (entry.value !== null) sum += checksumOf(entry, entry.revision ?? 0);
      }
    }
    return sum;
  } finally {
    memory.release();
  }
}

/** These are added up, because the keys of a backup are not in order. */
function checksumOf(entry: Entry, revision: number): bigint {
  const content = new ContentChecksum(0);
  content.add(entry);
  return BigInt(`0x1${content.text}`) * BigInt(revision);
}
