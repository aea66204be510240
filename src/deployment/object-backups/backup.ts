/**
 * Backs up one replicated object, or one group of a state machine, which counts as an object here.
 *
 * A backup streams an export of the object into the R2 bucket, and updates the object's entry in the catalog.
 *
 * A backup deletes the notices that it covers. If it fails, it stores a "failure" in their place, which the next
 * trigger treats like a notice. A "lock" is R2's bucket lock, which allows new keys but refuses to overwrite or delete
 * any (docs/internals/object-backups.md).
 */

import { planInForce } from "../../group/backups/backup-plan.ts";
import { readHorizonMs } from "../../group/backups/horizon.ts";
import { deleteUnlocked } from "../../group/backups/bucket.ts";
import { ignoringLock, isLocked } from "../../support/platform/bucket-calls.ts";
import { ignoring } from "../../group/base/errors.ts";
import type { BackupCatalog } from "../../group/backups/catalog.ts";
import type { Notice, ObjectBackup } from "../../node/catalog/entries.ts";
import type { Target } from "../../group/base/target.ts";
import type { BackupStatus } from "../../classes/base/replicated-class.ts";
import { thrownText } from "../../classes/base/thrown-text.ts";
import { idOf, isUnique } from "../../classes/calls/ids.ts";
import { plainGroupOf } from "../../classes/calls/object-names.ts";
import { otherExportText } from "../../classes/transfer/export-cut.ts";
import type { BackupKind, Cover } from "./backup-kind.ts";
import { superseded } from "./expiry.ts";

export interface BackupJob {
  readonly catalog: BackupCatalog;
  readonly kind: BackupKind;
  readonly target: Target;
  readonly reason: ObjectBackup["reason"];
  /** The object's notices and failures that were in the bucket before the job began. */
  readonly notices: readonly Notice[];
  /**
   * Whether the bucket already has a failure that was caused by a bucket lock. Notices can then remain although their
   * backups were made, because the lock keeps them from being deleted.
   */
  readonly meetsLock?: boolean;
  /** Runs the export of an object of this size when there is memory for it. */
  readonly admit?: <Result>(bytes: number, work: () => Promise<Result>) => Promise<Result>;
}

interface Saved {
  readonly lastBackup: ObjectBackup;
  readonly round: number;
}

/**
 * Returns the new backup, or null if the group has no object to back up. If the backup fails, it stores a failure in
 * place of the notices, and returns the error. If the failure can't be stored either, it throws, and the notices stay.
 *
 * Under a bucket lock the new file can be stored, but the catalog's entry may not be overwritten, nor the notices
 * deleted. The backup can still be restored, so it is returned, and a stored failure reports the lock.
 */
export async function backUpObject(job: BackupJob): Promise<ObjectBackup | Error | null> {
  const { catalog, target, kind } = job;
  const { group } = target;
  const done = job.notices.map(({ key }) => key);
  const cover: Cover = ({ noticeMs, round }) => void done.push(catalog.noticeOf(group, noticeMs, round).key);
  let backup: ObjectBackup | null = null;
  try {
    const before = await kind.status(target).catch(ignoring("group_deleted"));
    const made = await alreadyMade(job, before);
    const status = made ? before : before && (await kind.begin(target, before, cover).catch(ignoring("group_deleted")));
    if (status?.state === "present") {
      const work = (): Promise<Saved> => save(job, status, cover);
      const saved = made
        ? { lastBackup: made, round: status.round }
        : await (job.admit?.(status.bytes, work) ?? work());
      backup = saved.lastBackup;
      await list(job, status, saved);
    } else if (status?.state !== "absent") {
      await catalog.register({ group, name: plainGroupOf(group), state: status?.state ?? "deleted", ...kind.marks });
    }
    await catalog.delete(done);
    return backup;
  } catch (error) {
    const failure = error instanceof Error ? error : new Error(thrownText(error));
    // Another export of the object is running, so the notices stay. If that export is a backup, it deletes the notices
    // that it covers.
    if (failure.message === otherExportText) return failure;
    if (isLocked(failure)) {
      if (job.meetsLock !== true) await catalog.addFailure(group, failure.message);
      return backup ?? failure;
    }
    await catalog.addFailure(group, failure.message);
    await catalog.delete(done).catch(ignoringLock);
    return failure;
  }
}

/**
 * Returns the newest backup if it already covers all these notices, which remain only because of a lock. Otherwise each
 * trigger would store the same state again.
 */
async function alreadyMade(
  { catalog, target, notices, meetsLock }: BackupJob,
  backupStatus: BackupStatus | undefined,
): Promise<ObjectBackup | undefined> {
  if (meetsLock !== true || backupStatus?.isChanged !== false) return undefined;
  const [newest] = await catalog.backups(target.group);
  const asking = notices.filter((notice) => !("reason" in notice && isLocked(notice.reason)));
  return newest !== undefined && asking.every(({ timeMs }) => timeMs < newest.timeMs) ? newest : undefined;
}

async function save(job: BackupJob, status: BackupStatus, cover: Cover): Promise<Saved> {
  const { catalog, target, reason, kind } = job;
  const begun = catalog.newBackup(reason);
  const file = { bucket: catalog.bucket, key: catalog.backupKey(target.group, begun) };
  const { bytes, round } = await kind.store(target, status, file, cover);
  return { lastBackup: { ...begun, bytes }, round };
}

async function list(
  { catalog, target, reason, kind }: BackupJob,
  { name, isWrapped }: BackupStatus,
  saved: Saved,
): Promise<void> {
  const id = isWrapped && name !== null && !isUnique(name) && { id: String(idOf(target.env.RAFT_NODE, name)) };
  await catalog.register({ group: target.group, name, ...id, state: "present", ...saved, ...kind.marks });
  // This also serves a class that the plan leaves out, and that no trigger visits.
  if (reason !== "manual") return;
  const horizonMs = await readHorizonMs(catalog.bucket, catalog.id, planInForce(target.env).keepDays);
  const keys = superseded(await catalog.filesOf(target.group), horizonMs).map(({ key }) => key);
  await deleteUnlocked(catalog.bucket, keys);
}
