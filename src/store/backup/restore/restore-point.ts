/**
 * Finds the state in an archive that a revision or a time names.
 *
 * An archive can have gaps, and can have more than one "history" if a lost group had the same name. A request that
 * falls into a gap, or matches two histories, is refused.
 */

import { ApiError } from "../../../group/base/errors.ts";
import type { Archive } from "../archive/archive.ts";
import { type Backup, type Changes, lagGrowthMs, lastOf, lastReading, type Moment } from "../archive/backup.ts";

/**
 * The recorded time of a change can be later than its real time, for example after an election. A restore to 12:00 may
 * then omit a change that was made before 12:00. If that change may be more than this much earlier, the restore does
 * not report 12:00, but the earlier time up to which its state is certain.
 */
const toleratedMs = 5000;

/** The state to restore. Without a revision and a time, it is the newest one. */
export interface WantedMoment {
  readonly revision?: number | undefined;
  readonly timeMs?: number | undefined;
}

/** Whether the wanted moment is later than the last state of this backup. */
export function isBeyond(backup: Backup, { revision = 0, timeMs = 0 }: WantedMoment): boolean {
  const last = lastOf(backup);
  return revision > last.revision || timeMs > last.timeMs;
}

export function hasRevision(backup: Backup, revision: number): boolean {
  return backup.revision <= revision && revision <= lastOf(backup).revision;
}

/**
 * Returns the wanted state, or null if no backup has it. If the wanted time is after the last backup of a history, it
 * returns that backup's last state, with the time of that state.
 *
 * @param backups the complete backups, the newest first
 */
export async function findMoment(
  archive: Archive,
  backups: readonly Backup[],
  { revision, timeMs = Number.POSITIVE_INFINITY }: WantedMoment,
): Promise<Moment | null> {
  if (revision !== undefined) return await findRevision(archive, backups, revision);
  const at = backups.findIndex((one) => one.timeMs <= timeMs);
  const [backup, next] = [backups[at], backups[at - 1]];
  if (backup === undefined) return null;
  const last = lastOf(backup);
  if (timeMs < last.timeMs) return await stateAt(archive, backup, timeMs);
  // Release 0.2.0 did not set `beginsHistory`, so a lower revision also counts as the start of a new history.
  const hasEnded = next === undefined || next.beginsHistory || next.revision < last.revision;
  if (hasEnded) return { backup, revision: last.revision, timeMs: last.timeMs };
  if (timeMs === last.timeMs || next.revision === last.revision) return { backup, revision: last.revision, timeMs };
  const [from, to] = [last.timeMs, next.timeMs].map((ms) => new Date(ms).toISOString());
  const reason = "because the history was compacted or lost before a backup read it. Give one of these times";
  throw new ApiError("not_found", `No backup has the states after ${from} and before ${to}, ${reason}.`);
}

/** Throws if two histories have the revision, such as those of a lost deployment and of a new one. */
async function findRevision(archive: Archive, backups: readonly Backup[], revision: number): Promise<Moment | null> {
  const at = backups.findIndex((one) => hasRevision(one, revision));
  const backup = backups[at];
  if (backup === undefined) return null;
  const timeMs = await timeOf(archive, backup, revision);
  const first = backups.findIndex(({ beginsHistory }, position) => position >= at && beginsHistory);
  const other = first < 0 ? undefined : backups.slice(first + 1).find((one) => hasRevision(one, revision));
  if (other === undefined) return { backup, revision, timeMs };
  const [lost, later] = [await timeOf(archive, other, revision), timeMs].map((ms) => new Date(ms).toISOString());
  const cause = `A lost group of this name had revision ${revision} at ${lost}, and a later one at ${later}.`;
  throw new ApiError("invalid_parameter", `${cause} Give one of these times in place of the revision.`);
}

async function timeOf(archive: Archive, backup: Backup, revision: number): Promise<number> {
  const changes = backup.changes.find((one) => one.since < revision && revision <= one.revision);
  if (changes === undefined) return backup.timeMs;
  for await (const entries of archive.entries(changes.name)) {
    const found = entries.find((entry) => (entry.revision ?? 0) >= revision);
    if (found !== undefined) return found.timeMs ?? changes.timeMs;
  }
  return changes.timeMs;
}

async function stateAt(archive: Archive, backup: Backup, timeMs: number): Promise<Moment> {
  const known = backup.changes.findLast((changes) => changes.timeMs <= timeMs) ?? backup;
  let { revision } = known;
  for (const changes of backup.changes.filter((one) => one.revision > known.revision)) {
    for await (const entries of archive.entries(changes.name)) {
      for (const entry of entries) {
        // 0.2.0 has recorded no times.
        if (entry.timeMs === undefined) return { backup, revision, timeMs: known.timeMs };
        if (entry.timeMs > timeMs) {
          const earliestMs = earliestTimeMs(backup, changes, entry.revision ?? 0, entry.timeMs);
          return { backup, revision, timeMs: earliestMs < timeMs - toleratedMs ? earliestMs : timeMs };
        }
        revision = entry.revision ?? revision;
      }
    }
  }
  return { backup, revision, timeMs };
}

/**
 * Returns the earliest time at which a change can have happened. Its recorded time is its cluster time plus the lag
 * when the backup ran. That lag includes all time that the cluster has lost since the previous run, even after the
 * change.
 */
function earliestTimeMs(backup: Backup, changes: Changes, revision: number, recordedMs: number): number {
  // An object without the number of keys has not reached the present, so its lag was read after later changes.
  const finished = { ...backup, changes: backup.changes.filter(({ keys }) => keys !== null) };
  const before = lastReading(finished, (one) => one.revision < revision && one.timeMs < changes.timeMs);
  return Math.max(before.timeMs, recordedMs - lagGrowthMs(before, changes));
}
