/**
 * Refuses a restore whose backups do not have the state that the caller means.
 *
 * If the wanted state is later than the last backup, the source's latest changes are backed up first. The danger is to
 * restore an earlier state silently, because the bucket has lost a file, the history was compacted, or the backup is
 * that of another group with the same name. In those cases the restore is refused, with a message that names the last
 * state that exists.
 */

import { requireWholeDeployment } from "../../service/access/access.ts";
import { ApiError } from "../../../group/base/errors.ts";
import type { StoreClient } from "../../service/store.ts";
import type { Target } from "../../../group/base/target.ts";
import type { Archive } from "../archive/archive.ts";
import { type Backup, lastOf, type Moment } from "../archive/backup.ts";
import { isOfOtherDeployment, isOfRival, withoutLaterDeployments } from "../archive/deployment.ts";
import { findMoment, hasRevision, isBeyond, type WantedMoment } from "./restore-point.ts";
import { isOfLostGroup } from "../archive/lineage.ts";
import { type Present, readPresent } from "../archive/present.ts";
import { recordChanges } from "../archive/change-archiver.ts";
import { term } from "../../model/terms.ts";

/**
 * Returns the wanted state, or throws an `ApiError`. It returns an earlier state than that of the wanted time only if
 * the source's history is lost.
 */
export async function requireMoment(
  source: StoreClient,
  store: StoreClient,
  archive: Archive,
  wanted: WantedMoment,
  exact: boolean,
): Promise<Moment> {
  const listAll = async (): Promise<readonly Backup[]> => (await archive.list()).filter(({ after }) => after === null);
  // The caller means the history of this deployment, even if a copy of the Worker has a newer backup, or the same revision.
  const list = async (): Promise<readonly Backup[]> => withoutLaterDeployments(await listAll(), source.target.env);
  const isInPlace = store.target.group === source.target.group && !archive.isFormer;
  const patient = source.withTimeout(store.target.timeoutMs);
  let backups = await list();
  let { timeMs } = wanted;
  const [newest] = backups;
  if (newest !== undefined && !archive.isFormer && isBeyond(newest, wanted)) {
    // If the source is also the target, it must respond. Any other source may be lost, and gets only a short time.
    const present = isInPlace
      ? await readPresent(patient.cluster, patient.target)
      : await unlessLost(readPresent(source.cluster, source.target));
    let isUnchanged = false;
    if (present !== null) {
      const isRecorded = await recordChanges(patient.cluster, patient.target, archive, newest, present);
      // The backup of a lost group can have higher revisions than the newest one.
      const isListed = backups.some((one) => wanted.revision !== undefined && hasRevision(one, wanted.revision));
      if (!isRecorded && !isListed) await refuseCompacted(patient, archive, newest, present);
      const { revision } = lastOf(newest);
      if (timeMs !== undefined) timeMs = Math.min(timeMs, present.timeMs);
      isUnchanged = isRecorded && present.revision === revision;
    }
    backups = await list();
    const backup = isUnchanged ? backups.find(({ id }) => id === newest.id) : undefined;
    if (backup !== undefined && timeMs !== undefined) return { backup, revision: lastOf(newest).revision, timeMs };
  }
  const moment = (await findMoment(archive, backups, wanted)) ?? (await findMoment(archive, await listAll(), wanted));
  if (moment !== null) {
    const isEarlier = wanted.revision === undefined && moment.timeMs < (timeMs ?? Number.POSITIVE_INFINITY);
    if (isEarlier && archive.isOfOlderNamesake(moment.backup)) throw ofOlderNamesake(moment);
    if (isEarlier && (await archive.hasLostStatesAfter(moment))) {
      throw noStateAfter(
        moment,
        "because an object is missing from the bucket, or is damaged. Back the group up again, or give a revision",
      );
    }
    const rollsBackFurther = isInPlace && exact && moment.timeMs < (timeMs ?? 0);
    if (!rollsBackFurther || (await store.query("status", { kind: "status" })).keys === 0) return moment;
    throw noStateAfter(moment, "and the group may have later keys");
  }
  const oldest = backups.at(-1);
  const since = oldest && `${new Date(oldest.timeMs).toISOString()}, revision ${oldest.revision}`;
  const message = since === undefined ? "" : ` The oldest state is from ${since}.`;
  const cause = `No backup of this group has that state.${message}`;
  if (archive.epoch === 0 || archive.isFormer) throw new ApiError("not_found", cause);
  throw new ApiError(
    "not_found",
    (door) => `${cause} Backups of a deleted group need ${term(door, "flag", "former")}.`,
  );
}

/**
 * Throws if the caller may not restore a backup that another deployment has made. Such a backup can be of an unrelated
 * group with the same name. The other deployment may still run a group that was deleted here, or may have deleted the
 * group that still runs here.
 */
export async function refuseForeign(
  archive: Archive,
  { backup }: Moment,
  { env, group, access }: Target,
  into: string,
): Promise<void> {
  if (!isOfOtherDeployment(backup, env)) return;
  if ((backup.epoch ?? 0) > archive.epoch) requireWholeDeployment(access);
  if (into !== group && (access?.groups.includes("*") ?? true)) return;
  if (!isOfRival(backup, await archive.listAll(), env)) return;
  const cause = `The backup ${backup.id} is of another deployment, which has used the bucket while this one did.`;
  const advice =
    "Give the time or revision of a backup of this deployment, or restore into another group as an administrator of all groups.";
  throw new ApiError("invalid_parameter", `${cause} ${advice}`);
}

/**
 * Called if the changes since a backup could not be recorded. Throws an error that says the history was compacted,
 * unless the group has no later revision or the backup is of a lost group with the same name.
 */
async function refuseCompacted(
  { cluster, target }: StoreClient,
  archive: Archive,
  backup: Backup,
  present: Present,
): Promise<void> {
  const last = lastOf(backup);
  if (present.revision <= last.revision || (await isOfLostGroup(cluster, target, archive, backup))) return;
  throw noStateAfter(last, "because the history was compacted before a backup read it");
}

function ofOlderNamesake({ timeMs }: Moment): ApiError {
  const reason = "The last deleted group of this name has no known backup.";
  const advice = `To restore what may be an older group, give the time ${new Date(timeMs).toISOString()}.`;
  return new ApiError("not_found", `${reason} ${advice}`);
}

function noStateAfter({ revision, timeMs }: Pick<Moment, "revision" | "timeMs">, reason: string): ApiError {
  const last = `The last one before it is from ${new Date(timeMs).toISOString()}, revision ${revision}.`;
  return new ApiError("not_found", `No backup has that state, ${reason}. ${last}`);
}

/** Null if the source of a restore does not answer. */
export async function unlessLost<Value>(work: Promise<Value>): Promise<Value | null> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof ApiError) return null;
    throw error;
  }
}
