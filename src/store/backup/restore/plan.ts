/**
 * Decides which state a restore writes, and whether it continues an earlier attempt.
 *
 * Suppose that the newest backup of a group has 1,000 keys at revision 900, and a faulty job deletes them all. The
 * operator restores "the newest backup", which fails at revision 905 with 400 keys written. The cron trigger then backs
 * up those 400 keys. If the same command took the newest backup again, it would restore 400 keys and report them as
 * verified.
 *
 * So the plan first looks for an earlier attempt. A retry with the same idempotency key finds it in the bucket, and
 * continues with revision 900. A new request could mean either state, so it is refused (`repetition.ts`).
 */

import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { ApiError, groupDeleted, ignoring } from "../../../group/base/errors.ts";
import { isInMaintenance } from "../../../group/base/maintenance.ts";
import { GroupDirectory } from "../../service/system/groups/directory.ts";
import { stageOf } from "../../service/system/groups/reconciliation.ts";
import type { Found } from "../../service/answers.ts";
import { type IdempotencyKey, nameOfWrite } from "../../service/idempotency.ts";
import { refuseOtherCount } from "../../service/known-groups.ts";
import { systemTarget } from "../../service/store-target.ts";
import { StoreClient } from "../../service/store.ts";
import { type Target, within } from "../../../group/base/target.ts";
import { idempotencyWindowMs } from "../../model/limits.ts";
import type { Archive, Restored } from "../archive/archive.ts";
import type { Moment } from "../archive/backup.ts";
import { isOfOtherDeployment } from "../archive/deployment.ts";
import { refuseForeign, requireMoment, unlessLost } from "./point-checks.ts";
import { adoptEpoch, permittedArchive, readEpoch } from "../archive/open-archive.ts";
import { askLeader, readStampMs } from "../archive/present.ts";
import type { RestoreRequest } from "./request.ts";
import { isUnused } from "./succession.ts";
import { isAttemptOf, refuseTwoStates } from "./repetition.ts";
import { readUnfinished, unfinishedWarnings } from "./target-records.ts";
import { term } from "../../model/terms.ts";
import type { ErrorMessage } from "../../../group/base/advice.ts";

interface Attempt {
  /** The epoch of the target. */
  readonly epoch: number;
  /** The name of the restore's record in the bucket. Null without an idempotency key. */
  readonly name: string | null;
  readonly earlier: { readonly begun: Restored; readonly moment: Moment } | null;
}

export interface RestorePlan extends RestoreRequest, Attempt {
  readonly source: StoreClient;
  readonly store: StoreClient;
  readonly archive: Archive;
  readonly moment: Moment;
  /** The status of the target. Null in a dry run for a group that does not exist. */
  readonly before: Found<"status"> | null;
  /** Whether the group is restored from its own backups, and not from those of another or a deleted group. */
  readonly isInPlace: boolean;
  /**
   * Whether the restore must add its target to the directory of groups, because this deployment does not create a group
   * at its first use.
   */
  readonly mayCreate: boolean;
  /** Whether the target exists only through this restore. */
  readonly isNew: boolean;
  /** Whether the target has an unfinished attempt of this request, with this state. */
  readonly isRepeated: boolean;
  readonly warnings: readonly ErrorMessage[];
}

/**
 * The timeout for calls to the source group and to the directory of groups. They may be lost, so a restore must not
 * wait long for them.
 */
const lookupTimeoutMs = 3000;

const rightsEnded =
  "The backups show that a group of this name was once deleted, so earlier tokens and users have lost their rights in it.";

const newerOfOther = "Another deployment has a newer backup of this group in the bucket, which was not used.";

/**
 * Returns the plan of a restore, or throws an `ApiError` if the restore is refused. It writes nothing to the target,
 * but has two other effects on which the plan depends. It may back up the latest changes of the source. In a new
 * deployment, it may give the group the epoch of its backups (`adoptEpoch`).
 */
export async function planRestore(cluster: ClusterClient, request: RestoreRequest): Promise<RestorePlan> {
  const { from, into, wanted, choices } = request;
  // A retry sends the generations that the groups had at its first attempt. These numbers show whether a group was
  // deleted and created again since. A first attempt sends none, but the responses of nodes add to the same map, so it
  // is copied here. The generation that nodes report may be below the epoch in a restored directory of groups.
  const firstAttempts = new Map(from.writes?.generations);
  const opened = await permittedArchive(cluster, from, request.former);
  // A restore needs the same rights as `PUT /v1/groups/{into}`. A mistyped source has no backups, and creates nothing.
  const mayCreate = into.mustExist === true && (await opened.list()).length > 0;
  const written = mayCreate ? { ...into, mustExist: false } : into;
  const read = mayCreate && into.group === from.group ? written : from;
  const store = new StoreClient(cluster, written);
  const source = new StoreClient(cluster, { ...read, timeoutMs: Math.min(from.timeoutMs, lookupTimeoutMs) });
  const momentIn = async (backups: Archive): Promise<Moment> => {
    const found = await requireMoment(source, store, backups, wanted, choices.exact);
    await refuseForeign(backups, found, from, into.group);
    backups.requireParts(found.backup);
    return found;
  };
  // The first call to a node creates it, so the state for a new group is found before that.
  const isNew = mayCreate && (await isNewGroup(cluster, request));
  if (isNew) await refuseOtherCount(cluster, systemTarget(into.env, into.timeoutMs, into.keepAlive), into.group);
  const forNewGroup = isNew ? await momentIn(opened) : null;
  // A dry run does not call a target that the directory does not know. With `exact` it does, because the directory may
  // have lost the group, and the dry run must not hide that keys would be deleted.
  const skipsTarget = forNewGroup !== null && choices.dryRun && !choices.exact;
  const before = skipsTarget ? null : await readTarget(store, from);
  const isInPlace = into.group === from.group && !opened.isFormer;
  const continuesBackups = async (): Promise<boolean> =>
    isOfOtherDeployment((await momentIn(opened)).backup, from.env) || before === null || isUnused(before);
  const hasAdopted = !choices.dryRun && isInPlace && (await adoptEpoch(cluster, written, continuesBackups));
  const archive = hasAdopted ? await permittedArchive(cluster, read) : opened;
  // The group may have been deleted and created again between the opening of the archive and its first answer.
  if (isInPlace && (await readEpoch(cluster, written)) !== archive.epoch) throw groupDeleted();
  const attempt = await findAttempt(store, archive, request, firstAttempts);
  const moment = attempt.earlier?.moment ?? forNewGroup ?? (await momentIn(archive));
  const warnings = hasAdopted ? [rightsEnded] : [];
  const unfinished = before === null ? [] : await readUnfinished(store);
  if (
    request.ifBehind &&
    attempt.earlier === null &&
    unfinished.length === 0 &&
    (await hasData(store, before, moment))
  ) {
    throw new ApiError("precondition_failed", `The group ${into.group} does not await a restore.`);
  }
  const isRepeated = unfinished.some((record) => isAttemptOf(record, request, moment));
  if (takesNewest(request) && attempt.earlier === null) {
    // Only the target's own backups can contain what an unfinished restore has left. The latest one of another group is whole.
    if (from.group === into.group) await refuseTwoStates(request, unfinished, archive, moment);
    if (!archive.isFormer && !isOfOtherDeployment(moment.backup, from.env)) {
      const others = unfinished.filter((record) => !isAttemptOf(record, request, moment));
      warnings.push(...unfinishedWarnings(from.group, isInPlace ? others : await unlessLost(readUnfinished(source))));
    }
  }
  const [newest] = takesNewest(request) ? await archive.list() : [];
  if (newest && newest.deployment !== moment.backup.deployment && isOfOtherDeployment(newest, from.env)) {
    warnings.push(newerOfOther);
  }
  return {
    ...request,
    ...attempt,
    source,
    store,
    archive,
    moment,
    before,
    isInPlace,
    mayCreate,
    isNew,
    isRepeated,
    warnings,
  };
}

/**
 * Whether a restore of this state could only undo writes of the group. A move repeats its restore while the deployment is
 * closed, or after the other deployment has made a newer backup.
 */
async function hasData(
  { cluster, target }: StoreClient,
  before: RestorePlan["before"],
  moment: Moment,
): Promise<boolean> {
  if (before === null || isUnused(before)) return false;
  const { start, settings } = (await cluster.leaderStatus(target)).status;
  if (start !== undefined) return false;
  if (!isOfOtherDeployment(moment.backup, target.env)) return true;
  return !isInMaintenance(target.env) && (settings.marks?.restoredMs ?? 0) >= moment.timeMs;
}

/** A group with backups of its own has existed, whatever the directory says. */
async function isNewGroup(cluster: ClusterClient, { from, into }: RestoreRequest): Promise<boolean> {
  if (into.group === from.group) return false;
  const entry = await unlessLost(new GroupDirectory(cluster, within(into, lookupTimeoutMs)).find(into.group));
  return entry !== null && stageOf(entry) < 0;
}

/**
 * Reads the status of the target. This first answer also ties the request to the group, so that its writes can't reach
 * a later group of the same name.
 */
async function readTarget(store: StoreClient, from: Target): Promise<Found<"status">> {
  const status = await store.query("status", { kind: "status" }).catch(ignoring("group_not_found"));
  if (status) return status;
  const message = `There is no group ${store.target.group}, and no backup of ${from.group} to create it from.`;
  throw new ApiError("group_not_found", message);
}

/** @param firstAttempts the generations of the groups at the first attempt of a retry */
async function findAttempt(
  store: StoreClient,
  archive: Archive,
  request: RestoreRequest,
  firstAttempts: ReadonlyMap<string, number>,
): Promise<Attempt> {
  const { from, into, choices } = request;
  const once = choices.dryRun ? null : request.once;
  const epoch = once === null ? 0 : await readEpoch(store.cluster, store.target);
  // If a group was deleted and created again since the first attempt, its nodes refuse only the commands of the retry.
  // But the retry must also neither set up the new group nor read its backups.
  const isSuccessor = ({ group }: Target, of: number): boolean => of > (firstAttempts.get(group) ?? of);
  if (isSuccessor(into, epoch) || (!archive.isFormer && isSuccessor(from, archive.epoch))) throw groupDeleted();
  if (once === null) return { epoch, name: null, earlier: null };
  // If the target was deleted and created again, a repetition gets another name and begins anew. With `exact` it would
  // then delete the new group's keys, so its name omits the target's epoch. It finds the first attempt, and is refused.
  const name = await nameOfRestore(request, [archive.epoch, choices.exact ? 0 : epoch], once);
  const earlier = await earlierAttempt(store, epoch, archive, name);
  if (epoch > (earlier?.begun.targetEpoch ?? epoch)) {
    const cause = `This restore began in a group that was deleted, and would delete the keys of the new ${into.group}.`;
    throw new ApiError(
      "idempotency_key_reused",
      (door) => `${cause} To roll the new group back, ${term(door, "other_key")}.`,
    );
  }
  return { epoch, name, earlier };
}

/** Differs for another request, source or caller, and for other epochs of the source and the target. */
function nameOfRestore(
  { from, identity }: RestoreRequest,
  epochs: readonly number[],
  once: IdempotencyKey,
): Promise<string> {
  const all = [from.group, ...identity, ...epochs, from.access?.scope ?? "", once.key];
  return nameOfWrite({ ...once, key: JSON.stringify(all) });
}

/** A backup that is made meanwhile must not change what a repeated request restores. */
async function earlierAttempt(
  store: StoreClient,
  epoch: number,
  archive: Archive,
  name: string,
): Promise<Attempt["earlier"]> {
  const begun = await archive.restored(name);
  if (begun === null || begun.startMs < Date.now() - idempotencyWindowMs) return null;
  if (epoch <= (begun.targetEpoch ?? epoch) && (await hasLeftNothing(store, archive, name, begun))) return null;
  const backup = (await archive.list()).find(({ id }) => id === begun.id);
  if (backup === undefined) {
    throw new ApiError("not_found", "The backup that this restore began with has been deleted.");
  }
  return { begun, moment: { backup, revision: begun.revision, timeMs: begun.timeMs } };
}

/** Whether a restore is known to have written nothing to this group. Its record outlives a lost deployment. */
async function hasLeftNothing(store: StoreClient, archive: Archive, name: string, begun: Restored): Promise<boolean> {
  const { targetRevision, targetStampMs, raisedTo = 0, startMs } = begun;
  const { revision } = await store.query("status", { kind: "status" });
  if (revision < targetRevision) return true;
  // Before its raise a restore writes no key, so it loses nothing by beginning anew. Up to 0.9.0 it could go on without
  // the raise, and then stored this record.
  if (revision < raisedTo && (await archive.restored(`${name}.unraised`))?.startMs !== startMs) return true;
  if ((targetStampMs ?? 0) <= 0) return false;
  const stampMs = (await readStampMs(askLeader(store.cluster, store.target), targetRevision)) ?? 0;
  return stampMs > 0 && stampMs !== targetStampMs;
}

export function takesNewest({ wanted }: RestoreRequest): boolean {
  return (wanted.timeMs ?? wanted.revision) === undefined;
}
