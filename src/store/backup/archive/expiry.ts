/**
 * Deletes the backups of a group that no state of the last `keepDays` needs.
 *
 * A backup expires when a whole later one is older than the "horizon" (`readHorizonMs`). So a group keeps its last backup
 * for good, unless a user has deleted it. A deletion counts as the last state. The directory has no time for it, so the first
 * trigger that finds it records that moment in the group's folder.
 */

import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { readNewestStatus } from "../../../group/administration/node-status.ts";
import { listBucket } from "../../../group/backups/bucket.ts";
import { readHorizonMs } from "../../../group/backups/horizon.ts";
import { ApiError, returning } from "../../../group/base/errors.ts";
import type { Target } from "../../../group/base/target.ts";
import { maxCallKeys } from "../../../support/platform/bucket-calls.ts";
import type { Env } from "../../../support/settings/env.ts";
import { idempotencyWindowMs } from "../../model/limits.ts";
import { recordsIn } from "../../model/restore-records.ts";
import { type Archive, type Deletion, isWhole } from "./archive.ts";
import { type Backup, hasState, lastOf } from "./backup.ts";
import { deploymentOf, isOfOtherDeployment } from "./deployment.ts";
import { readDeletedEpoch } from "./open-archive.ts";

export function readStoreHorizonMs(env: Env, bucket: R2Bucket, keepDays: number): Promise<number> {
  return readHorizonMs(bucket, ownerOf(env), keepDays);
}

function ownerOf(env: Env): string {
  return deploymentOf(env)?.slice(0, 16) ?? "store";
}

/** Deletes the expired backups of the archive's own group. It does not wake that group. */
export async function expireOwn(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  horizonMs: number,
): Promise<void> {
  const own = (await archive.list()).filter((backup) => !isOfOtherDeployment(backup, target.env));
  await deleteUnused(cluster, target, archive, superseded(own, horizonMs));
  await archive.forgetRestores(Math.min(horizonMs, Date.now() - idempotencyWindowMs));
}

/** The same, and also for the deleted groups that had its name. */
export async function expireAll(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  horizonMs: number,
): Promise<void> {
  const listFormer = async (): Promise<readonly Backup[]> => {
    const living = new Set((await archive.list()).map(({ id }) => id));
    return (await archive.listAll()).filter((one) => !living.has(one.id) && !isOfOtherDeployment(one, target.env));
  };
  await expireOwn(cluster, target, archive, horizonMs);
  await deleteUnused(
    cluster,
    target,
    archive,
    await dueAfterDeletions(cluster, target, archive, await listFormer(), horizonMs),
  );
  const left = await listFormer();
  const isSpent = (deletion: Deletion): boolean =>
    deletion.timeMs <= horizonMs && !left.some((backup) => hasEnded(backup, deletion));
  await archive.forgetDeletions((await archive.deletions(ownerOf(target.env))).filter(isSpent));
}

/** Without its backup, a running or interrupted restore would leave its target between two states. */
async function deleteUnused(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  due: readonly Backup[],
): Promise<void> {
  if (due.length === 0) return;
  const newest = await readNewestStatus(cluster, target).catch(returning());
  if (newest instanceof ApiError && newest.code !== "group_deleted") return;
  const unfinished = newest instanceof ApiError ? [] : recordsIn(newest.status.settings.marks, "unfinished");
  const inUse = await archive.restoredSince(Date.now() - idempotencyWindowMs);
  for (const backup of due.toSorted((one, other) => one.timeMs - other.timeMs)) {
    if (!inUse.has(backup.id) && !unfinished.some((state) => hasState(backup, state))) await archive.delete(backup.id);
  }
}

/** Records the deletions that are new, and returns the backups of deleted groups that have expired. */
async function dueAfterDeletions(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  former: readonly Backup[],
  horizonMs: number,
): Promise<readonly Backup[]> {
  const deletions = await archive.deletions(ownerOf(target.env));
  const unrecorded = former.filter((backup) => !deletions.some((one) => hasEnded(backup, one)));
  const due = new Set([
    ...former.filter((backup) => deletions.some((one) => one.timeMs <= horizonMs && hasEnded(backup, one))),
    ...[...Map.groupBy(former, ({ epoch }) => epoch).values()].flatMap((ofOne) => superseded(ofOne, horizonMs)),
  ]);
  if (unrecorded.length + due.size === 0) return [];
  // A higher epoch in the folder proves nothing, because another deployment can have written it.
  const [timeMs, epoch] = [Math.ceil(Date.now()), await readDeletedEpoch(cluster, target)];
  if (epoch === undefined) return [];
  const found = { epoch, timeMs, owner: ownerOf(target.env) };
  if (unrecorded.some((backup) => hasEnded(backup, found))) await archive.addDeletion(found);
  return [...due].filter((backup) => hasEnded(backup, found));
}

/** After a loss of the directory, a later group can have the epoch of a deleted one. So the time counts too. */
function hasEnded(backup: Backup, { epoch, timeMs }: Deletion): boolean {
  return (backup.epoch ?? 0) <= epoch && lastOf(backup).timeMs <= timeMs;
}

/**
 * Returns the backups that are not needed to restore a moment from `beforeMs` on. The newest whole backup from before
 * that time stays, because it has the first such moments. Later incomplete backups stay too, because an operator may be
 * putting their objects back.
 */
function superseded(backups: readonly Backup[], beforeMs: number): readonly Backup[] {
  // The ids have another order than the times if an operator has renamed a backup.
  const byTime = backups.toSorted((one, other) => other.timeMs - one.timeMs);
  const oldest = byTime.findIndex((backup) => backup.timeMs <= beforeMs && isWhole(backup));
  const kept = new Set(oldest < 0 ? byTime : byTime.slice(0, oldest + 1));
  const [newest] = backups;
  return backups.filter((backup) => backup !== newest && !kept.has(backup));
}

/**
 * Returns the groups that have a folder. The directory keeps each deleted name for good, so this skips from key to key
 * instead of listing each folder.
 */
export async function groupsWithFiles(bucket: R2Bucket, groups: readonly string[]): Promise<readonly string[]> {
  const found: string[] = [];
  let [folders, listedTo] = [new Set<string>(), ""];
  for (const folder of groups.map((group) => `${group}/`).toSorted()) {
    if (listedTo < folder) {
      const keys = (await listBucket(bucket, { startAfter: folder }, maxCallKeys)).map(({ key }) => key);
      folders = new Set(keys.map((key) => key.slice(0, key.indexOf("/") + 1)));
      listedTo = keys[maxCallKeys - 1] ?? "\uFFFF";
    }
    if (folders.has(folder)) found.push(folder.slice(0, -1));
  }
  return found;
}
