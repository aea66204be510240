/**
 * Describes a backup, and stores that description in the metadata of its objects.
 *
 * A backup is a full copy of a group's keys at one revision. Later runs of the cron trigger add objects with the
 * changes of keys and the renewals of leases since the last run, if there are any. So one backup can restore any
 * revision from its copy to its last change.
 *
 * Two clocks are involved. `timeMs` is on the wall clock. Leases and the times of changes use the group's cluster time,
 * which stops while the group has no leader. The objects therefore record `lagMs`, how far the cluster time was behind.
 */

import { decodeBase64Url, encodeBase64Url } from "../../../support/bytes/base64.ts";

/**
 * A copy of all keys at one revision, in parts that are exports of their own. Each part is written at once, and says in its
 * metadata where the next one begins, so that an interrupted copy resumes after its last part.
 */
export interface Backup {
  /** The time at which it began, such as `20261224T180000Z`. */
  readonly id: string;
  readonly revision: number;
  readonly timeMs: number;
  /** The epoch of the group. Null if release 0.2.0 made the backup. */
  readonly epoch: number | null;
  /** Identifies the deployment that has made it (`deploymentOf`). Null for a backup of 0.2.0. */
  readonly deployment: string | null;
  /**
   * The cluster time at which its revision was written. Another group of this name may reach the same revision, but at
   * another time. 0 if the revision has no time, and null if the time is unknown.
   */
  readonly stampMs: number | null;
  /**
   * How far the cluster time was behind the wall clock (`Present.lagMs`). It has been added to the times in the parts.
   * Null for a backup of 0.2.0.
   */
  readonly lagMs: number | null;
  /**
   * True if the group's history does not continue the previous backup in the folder, for example because that backup is
   * from a lost deployment. The same revision can then mean different states in the two backups.
   */
  readonly beginsHistory: boolean;
  /**
   * The name of the group that made the backup, if an operator has since moved the backup to another group's folder.
   */
  readonly otherGroup?: string | undefined;
  /** The number of keys so far. */
  readonly keys: number;
  /** The `ContentChecksum` of the keys so far. */
  readonly content: string;
  readonly bytes: number;
  /** The names of its objects with keys, in their order. */
  readonly parts: readonly string[];
  /** The last key so far. Null if the copy is complete. */
  readonly after: Uint8Array | null;
  /** The changes that were recorded after the copy, in order and without gaps. */
  readonly changes: readonly Changes[];
  /** The renewals that were recorded after the copy, in order. */
  readonly renewals: readonly Renewals[];
}

/**
 * An object with the TTL and the expiry of each lease that was granted or renewed after the cluster time `fromMs`. It
 * is complete up to `toMs`, and may have later renewals.
 */
export interface Renewals {
  readonly name: string;
  readonly fromMs: number;
  readonly toMs: number;
  /** The revision and the time of the group when the renewals were recorded. */
  readonly revision: number;
  readonly timeMs: number;
  /** See `Backup.lagMs`. */
  readonly lagMs: number | null;
}

/** An object with all changes after one revision and up to another. */
export interface Changes {
  readonly name: string;
  readonly since: number;
  readonly revision: number;
  /**
   * The time at which the changes were recorded. If the group was already past `revision` by then, it is the time of
   * the last change in this object.
   */
  readonly timeMs: number;
  /** See `Backup.lagMs`. */
  readonly lagMs: number | null;
  /** The number of keys in the group after them. Null if it is unknown. */
  readonly keys: number | null;
  /** See `Backup.stampMs`. */
  readonly stampMs: number | null;
  /** The number of keys that they change. 0 if it is unknown. */
  readonly changedKeys: number;
  /**
   * The last revision in this object that a client has written, as opposed to one at which a key expired. 0 if the
   * object has only expiries. It equals `revision` if the causes are unknown.
   */
  readonly written: number;
  /** Whether they only create keys, so that they leave no deleted or overwritten value in the backup. False if it is unknown. */
  readonly onlyAdds: boolean;
}

/** The state of the copy at the end of a part, from the metadata of that part. */
export type BackupCheckpoint = Pick<
  Backup,
  "revision" | "timeMs" | "lagMs" | "stampMs" | "epoch" | "deployment" | "beginsHistory" | "keys" | "content" | "after"
>;

/** A state that can be restored. */
export interface Moment {
  readonly backup: Backup;
  readonly revision: number;
  /** A restored key gets the lifetime that it had left at this time. */
  readonly timeMs: number;
}

/** The last state of a backup. */
export function lastOf(backup: Backup): Pick<Changes, "revision" | "timeMs" | "keys" | "stampMs"> {
  const { revision, timeMs, keys, stampMs } = backup.changes.at(-1) ?? backup;
  const renewed = backup.renewals.findLast((one) => one.revision === revision);
  return { revision, timeMs: Math.max(timeMs, renewed?.timeMs ?? 0), keys, stampMs };
}

/**
 * Whether the backup's full copy is in the format that this release writes. `lagMs` shows that, because the metadata
 * has included it since `archiveFormat` 2.
 */
export function hasPresentFormat({ lagMs }: Backup): boolean {
  return lagMs !== null;
}

/** The state and the clocks of a group when a copy, changes or renewals were recorded. */
export type Reading = Pick<Changes, "revision" | "timeMs" | "lagMs">;

/** Returns the latest reading of the backup's changes and renewals that `accepts` allows, or else that of its copy. */
export function lastReading(backup: Backup, accepts: (reading: Reading) => boolean = () => true): Reading {
  const readings: readonly Reading[] = [...backup.changes, ...backup.renewals].filter((one) => accepts(one));
  return readings.reduce((last, one) => (one.timeMs >= last.timeMs ? one : last), backup);
}

/** How much further the cluster time has fallen behind the wall clock. 0 if that is unknown. */
export function lagGrowthMs(from: Reading, to: Reading): number {
  return from.lagMs === null || to.lagMs === null ? 0 : to.lagMs - from.lagMs;
}

function writeClock(lagMs: number | null, stampMs: number | null = null): Record<string, string> {
  return { ...(lagMs !== null && { lag: String(lagMs) }), ...(stampMs !== null && { stamp: String(stampMs) }) };
}

function readMs(text: string | undefined): number | null {
  return text === undefined ? null : Number(text);
}

export function writeProgress(progress: BackupCheckpoint): Record<string, string> {
  const { revision, timeMs, lagMs, stampMs, epoch, deployment, beginsHistory, keys, content, after } = progress;
  const numbers = { revision: String(revision), time: String(timeMs), keys: String(keys) };
  const known = { ...(epoch !== null && { epoch: String(epoch) }), ...(after && { after: encodeBase64Url(after) }) };
  const origin = { ...(deployment !== null && { deployment }), ...(beginsHistory && { begins: "true" }) };
  return { ...numbers, content, ...known, ...writeClock(lagMs, stampMs), ...origin };
}

/** Null for an object that is not part of a copy. */
export function readProgress(metadata: Record<string, string>): BackupCheckpoint | null {
  const { revision, time, lag, stamp, epoch, deployment = null, begins, keys, content, after } = metadata;
  if (revision === undefined || content === undefined) return null;
  const rest = after === undefined ? null : (decodeBase64Url(after) ?? null);
  const numbers = { revision: Number(revision), timeMs: Number(time), stampMs: readMs(stamp), keys: Number(keys) };
  return {
    ...numbers,
    lagMs: readMs(lag),
    epoch: epoch === undefined ? null : Number(epoch),
    deployment,
    beginsHistory: begins === "true",
    content,
    after: rest,
  };
}

export function writeChanges({
  since,
  revision,
  timeMs,
  lagMs,
  stampMs,
  keys,
  changedKeys,
  written,
  onlyAdds,
}: Omit<Changes, "name">): Record<string, string> {
  const counts = { changed: String(changedKeys), ...(keys !== null && { keys: String(keys) }) };
  return {
    since: String(since),
    until: String(revision),
    written: String(written),
    time: String(timeMs),
    ...counts,
    ...(onlyAdds && { adds: "true" }),
    ...writeClock(lagMs, stampMs),
  };
}

export function writeRenewalTimes({
  fromMs,
  toMs,
  revision,
  timeMs,
  lagMs,
}: Omit<Renewals, "name">): Record<string, string> {
  return { from: String(fromMs), to: String(toMs), at: String(revision), time: String(timeMs), ...writeClock(lagMs) };
}

/** Null for an object without renewals. */
export function readRenewalTimes(name: string, { from, to, at, time, lag }: Record<string, string>): Renewals | null {
  if (from === undefined) return null;
  return {
    name,
    fromMs: Number(from),
    toMs: Number(to),
    revision: Number(at),
    timeMs: Number(time),
    lagMs: readMs(lag),
  };
}

/** Null for an object without changes. */
export function readChanges(
  name: string,
  { since, until, time, lag, stamp, keys, changed, written, adds }: Record<string, string>,
): Changes | null {
  if (since === undefined || until === undefined) return null;
  const counts = { keys: keys === undefined ? null : Number(keys), changedKeys: Number(changed ?? 0) };
  return {
    name,
    since: Number(since),
    revision: Number(until),
    written: Number(written ?? until),
    onlyAdds: adds === "true",
    timeMs: Number(time),
    lagMs: readMs(lag),
    stampMs: readMs(stamp),
    ...counts,
  };
}

/** Whether a backup has the state with this revision and time. Of several that do, the newest is meant. */
export function hasState(backup: Backup, { revision, timeMs }: Omit<Moment, "backup">): boolean {
  return backup.revision <= revision && revision <= lastOf(backup).revision && backup.timeMs <= timeMs;
}
