/**
 * Distinguishes the backups of a group from those of a lost group with the same name, as in a new deployment.
 *
 * Suppose that the bucket has a backup of `shop` up to revision 500, and a new deployment has written 600 revisions to
 * its own `shop`. Adding the changes 501 to 600 to that backup would produce a state that never existed. So before a
 * backup is continued, its last state is compared with the group's history. Usually the cluster time of that revision
 * decides it. If either side has no time, the checksums of all keys are compared.
 */

import { compareBytes } from "../../../support/bytes/compare.ts";
import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { ApiError, ignoring, returning } from "../../../group/base/errors.ts";
import { type Ask, type Found, foundIn } from "../../service/answers.ts";
import type { Target } from "../../../group/base/target.ts";
import { RowHash } from "../../../support/sql/row-hash.ts";
import type { Archive } from "./archive.ts";
import { type Backup, lastOf, type Moment } from "./backup.ts";
import { withArchiveMemory } from "../archive-memory.ts";
import { BackupState } from "../restore/backup-state.ts";
import { contentOf } from "../import/comparison.ts";
import { isOfOtherDeployment } from "./deployment.ts";
import { type Entry, entryOf } from "../format/entry.ts";
import { pageOf, RevisionReader } from "../export/export.ts";
import { askLeader, readStampMs } from "./present.ts";
import { readAppliedMs } from "./renewals.ts";

const noBytes = new Uint8Array(0);

/**
 * Whether the last state of a backup is part of this group's history. Returns null if that is unknown, because the
 * history or the bucket has lost the state.
 */
export async function hasLastState(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  backup: Backup,
): Promise<boolean | null> {
  // Even an equal state, as of two empty groups, must not make two deployments continue one backup.
  if (isOfOtherDeployment(backup, target.env)) return false;
  const { revision } = lastOf(backup);
  const leader = askLeader(cluster, target);
  const hasTime = await hasTimeOf(leader, backup);
  if (hasTime !== null) return hasTime;
  const hasKeysAt = async (at: number): Promise<boolean | null> => {
    const own = await RevisionReader.open(cluster, target, { prefix: noBytes, revision: at })
      .then(({ ask }) => sumOfGroup(ask, backup, at))
      .catch(returning("compacted", "future_revision"));
    if (own instanceof ApiError) return own.code === "compacted" ? null : false;
    return await hasSum(archive, backup, own, target);
  };
  // To delete what its last change has replaced, a store compacts to a further revision without changes, which has no time.
  const isRaised = (await readStampMs(leader, revision)) === null && (await readStampMs(leader, revision + 1)) === 0;
  if (!isRaised) return await hasKeysAt(revision);
  return (await hasKeysAt(revision + 1)) === true ? true : null;
}

/**
 * Whether a backup is known to be of another group's history. If the two can no longer be compared, as after a
 * compaction, the mark that an earlier comparison has left in the bucket decides.
 */
export async function isOfLostGroup(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  backup: Backup,
): Promise<boolean> {
  const isOwn = await hasLastState(cluster, target, archive, backup);
  return isOwn === null ? await archive.isMarkedLost(backup) : !isOwn;
}

/** Like `hasLastState`, but asks only one node, which has the revision of the backup. It does not wake an idle group. */
export async function nodeHasLastState(ask: Ask, archive: Archive, backup: Backup, target: Target): Promise<boolean> {
  const hasTime = await hasTimeOf(ask, backup);
  if (hasTime !== null) return hasTime;
  // The time of the node's last command identifies the group's state. It is stored after a match, so that the keys of
  // an idle group are compared only once.
  const appliedMs = await readAppliedMs(ask);
  const mark = appliedMs === 0 ? null : `${lastOf(backup).revision} ${appliedMs}`;
  if (mark !== null && mark === (await archive.matched(backup.id))) return true;
  if ((await hasSum(archive, backup, await sumOfGroup(ask, backup), target)) !== true) return false;
  if (mark !== null) await archive.putMatched(backup.id, mark);
  return true;
}

/**
 * Whether the backup's last revision has the same cluster time in the group. Returns null if there is no time to
 * compare. A revision has no time if a restore has raised the group to it, or if release 0.2.0 stored it.
 */
async function hasTimeOf(ask: Ask, backup: Backup): Promise<boolean | null> {
  if (backup.otherGroup !== undefined) return false;
  const { revision, stampMs } = lastOf(backup);
  const ownMs = await readStampMs(ask, revision);
  if (ownMs === -1) return false;
  return stampMs !== null && ownMs !== null && stampMs + ownMs > 0 ? stampMs === ownMs : null;
}

/** Whether the checksums of the keys in the backup's last state add up to `sum`. Null if the backup can't be read. */
async function hasSum(archive: Archive, backup: Backup, sum: bigint, target: Target): Promise<boolean | null> {
  const { revision, timeMs } = lastOf(backup);
  const saved = await sumOfBackup(archive, { backup, revision, timeMs }, target).catch(
    ignoring("not_found", "invalid_body", "too_large"),
  );
  return saved === undefined ? null : saved === sum;
}

/**
 * Adds up the checksums of the group's keys at a revision. For an incomplete copy, it stops after that copy's last key.
 */
async function sumOfGroup(ask: Ask, backup: Backup, revision = lastOf(backup).revision): Promise<bigint> {
  let sum = 0n;
  let after: Uint8Array | null = null;
  do {
    const query = pageOf(noBytes, revision, after);
    const page: Found<"list"> = foundIn("list", await ask(query));
    for (const item of page.items) {
      if (backup.after !== null && compareBytes(item.key, backup.after) > 0) return sum;
      sum += checksumOf(entryOf(item, null), item.modRevision);
    }
    after = page.next;
  } while (after !== null);
  return sum;
}

async function sumOfBackup(archive: Archive, moment: Moment, target: Target): Promise<bigint> {
  return await withArchiveMemory("comparisons", target, async (reserve) => {
    const state = await BackupState.open(archive, moment, { only: noBytes, leaseTtlMs: null, system: null, reserve });
    let sum = 0n;
    for (const object of state.objects) {
      for await (const entries of state.entriesOf(object)) {
        for (const entry of entries) if (entry.value !== null) sum += checksumOf(entry, entry.revision ?? 0);
      }
    }
    return sum;
  });
}

/** The checksum of one key. The checksums are added up, because a backup does not return its keys in order. */
function checksumOf(entry: Entry, revision: number): bigint {
  const hash = new RowHash();
  for (const part of [new Uint8Array(entry.key).buffer, contentOf(entry), revision]) hash.add(part);
  return BigInt(`0x${hash.value}`);
}
