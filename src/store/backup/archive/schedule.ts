/**
 * Backs up the groups of a deployment when the Worker's cron trigger fires.
 *
 * The platform may end a trigger at any moment, so the next run can continue its work. The outcomes are "noted" at the
 * monitor, from which the health report gets the age of each backup.
 */

import { groupsNamed } from "../../../client/base/partition-name.ts";
import { isInMaintenance } from "../../../group/base/maintenance.ts";
import { ClusterClient } from "../../../group/client/cluster-client.ts";
import { ignoringLock } from "../../../support/platform/bucket-calls.ts";
import { ApiError, groupDeleted, hasCode, ignoring } from "../../../group/base/errors.ts";
import { GroupDirectory, type GroupPage } from "../../service/system/groups/directory.ts";
import { backupMade, type BackupOutcome, byBackupAge, noteBackups } from "./outcomes.ts";
import { readNewestStatus } from "../../../group/administration/node-status.ts";
import { type Ask, foundIn } from "../../service/answers.ts";
import type { Target } from "../../../group/base/target.ts";
import { deploymentTarget, storeTarget } from "../../service/store-target.ts";
import { type Env, systemGroup } from "../../../support/settings/env.ts";
import { encodeQuery } from "../../model/query-codec.ts";
import type { MemberSpecification } from "../../../node/protocol/calls.ts";
import { withScheduledMemory } from "../archive-memory.ts";
import { Archive, isWhole, otherBackupText } from "./archive.ts";
import { type Backup, hasPresentFormat, lastOf } from "./backup.ts";
import { completeCopy, newCopy } from "./copy.ts";
import { deploymentOf, isOfOtherDeployment, withoutLaterDeployments } from "./deployment.ts";
import { expireAll, groupsWithFiles, readStoreHorizonMs } from "./expiry.ts";
import { markSaved } from "./marks.ts";
import { openArchive, readEpoch } from "./open-archive.ts";
import { hasLastState, isOfLostGroup, nodeHasLastState } from "./lineage.ts";
import { type BackupPlan, planInForce } from "../../../group/backups/backup-plan.ts";
import { dayMs } from "../../../group/backups/horizon.ts";
import { isPlanned } from "../../service/planned-groups.ts";
import { askLeader, type Present, readPresent, readStampMs } from "./present.ts";
import { recordChanges } from "./change-archiver.ts";
import { hasNewRenewals, renewalsIntactUntilMs } from "./renewals.ts";
import { setupOf } from "../restore/succession.ts";

/**
 * A new copy is due when this many keys have changed since the last one, because a restore keeps all of those in
 * memory.
 */
const maxChangedKeys = 250_000;
const pageGroups = 1000;
/** How long the nodes may be unreachable before a backup stops. The next one continues it. */
export const backupTimeoutMs = 30_000;

/**
 * The interval at which outcomes are sent to the monitor. Sending them only at the end would lose them if the platform
 * ends the trigger. Sending each one would delay every backup while the monitor is down.
 */
const noteEveryMs = 20_000;
/**
 * The number of groups that are backed up at once, each by one loop, called a lane. An invocation has six connections
 * (Workers docs, "Limits").
 */
const lanes = 6;

/**
 * Backs up the system group and the groups of the plan that have changed, the longest unsaved first, and deletes their expired backups.
 * Throws an `Error` that names the groups whose backup failed, so that the platform shows the trigger as failed.
 */
export async function runBackups(env: Env): Promise<void> {
  const { RAFT_BACKUPS: bucket, RAFT_BACKUP_PLAN: given } = env;
  // The trigger may exist for other work, so a deployment without any backup settings is not an error.
  if (bucket === undefined && given === undefined) return;
  if (bucket === undefined) throw new Error("the Worker's configuration has no bucket with the binding RAFT_BACKUPS");
  const plan = planInForce(env);
  // Maintenance is used to move to another deployment. Both then have the bucket, and a group may be half restored, so
  // nothing is backed up.
  if (isInMaintenance(env)) return;
  const cluster = new ClusterClient();
  const failures: string[] = [];
  const fail = (subject: string, error: unknown): void => {
    failures.push(`${subject}: ${error instanceof Error ? error.message : String(error)}`);
  };
  let directoryError: ApiError | undefined;
  const planned = await plannedGroups(cluster, env, plan.groups).catch((error: unknown) => {
    if (!hasCode(error, "awaits_restore")) fail("the list of groups", error);
    if (error instanceof ApiError) directoryError = error;
    // The fallback is a stale read from a single node, which may lack the newest groups. If that fails too, only the
    // names that the plan spells out remain.
    return plannedGroups(cluster, env, plan.groups, true).catch(() =>
      plan.groups.filter((name) => !name.endsWith("*")),
    );
  });
  const mayExpire = Number.isFinite(await readStoreHorizonMs(env, bucket, plan.keepDays));
  const keepMs = mayExpire ? plan.keepDays * dayMs : Number.POSITIVE_INFINITY;
  const outcomes: BackupOutcome[] = [];
  let notedAtMs = Date.now();
  const waiting = [{ group: systemGroup, hasFailed: false }, ...(await byBackupAge(env, planned))];
  // The groups are ordered by the age of their backups, so those that keep failing come first, and each may take a
  // whole timeout. Every second lane skips them until last, so that they can't starve the others.
  const take = (lane: number): string | undefined => {
    const at = lane % 2 === 0 ? 0 : waiting.findIndex(({ hasFailed }) => !hasFailed);
    return waiting.splice(Math.max(at, 0), 1)[0]?.group;
  };
  const run = async (lane: number): Promise<void> => {
    for (let group = take(lane); group !== undefined; group = take(lane)) {
      try {
        const target = deploymentTarget(env, group, backupTimeoutMs);
        outcomes.push(await backUpIfChanged(cluster, { ...target, directoryError }, bucket, plan, keepMs));
      } catch (error) {
        // Another run is backing up the same group and is ahead of this one. It continues, and notes the outcome.
        if (error instanceof ApiError && error.message === otherBackupText) continue;
        // The group has nothing to save, and health reports it.
        if (hasCode(error, "awaits_restore")) continue;
        fail(group, error);
        outcomes.push({ group, backupFailed: true });
      }
      if (Date.now() - notedAtMs < noteEveryMs) continue;
      notedAtMs = Date.now();
      await noteBackups(env, outcomes.splice(0));
    }
  };
  const ofDeleted = directoryError === undefined ? expireDeleted(cluster, env, bucket, keepMs, fail) : undefined;
  await Promise.all([
    ...Array.from({ length: lanes }, (_, lane) => run(lane)),
    ofDeleted?.catch((error: unknown) => fail("the list of deleted groups", error)),
  ]);
  await noteBackups(env, outcomes);
  if (failures.length > 0) throw new Error(`backups failed: ${failures.join("; ")}`);
  if (plan.mistake !== undefined) throw new Error(plan.mistake);
}

async function backUpIfChanged(
  cluster: ClusterClient,
  target: Target,
  bucket: R2Bucket,
  plan: BackupPlan,
  keepMs: number,
): Promise<BackupOutcome> {
  const { group } = target;
  // Only a name that the plan spells out can be mistyped. The matches of its patterns come from the directory.
  if (plan.groups.includes(group)) await requireCreated(cluster, target, bucket);
  const archive = await openArchive(cluster, target, bucket);
  await archive.listOnce();
  if (!(await isStored(cluster, target, archive, plan))) {
    const present = await readPresent(cluster, target).catch(async (error: unknown) => {
      // A lost group keeps its last backup, but not the earlier ones.
      if (hasCode(error, "awaits_restore")) await expireAll(cluster, target, archive, Date.now() - keepMs);
      throw error;
    });
    // The state of a group that has started empty must neither become the newest backup nor make the real ones expire.
    const hasStartedEmpty = present.revision <= 1 && (await archive.list()).some((one) => lastOf(one).revision > 1);
    if (hasStartedEmpty) return backupMade(group, archive.epoch);
    await withScheduledMemory(present.sizeBytes, (memory) => {
      // After a wait for memory, the group may have compacted that revision.
      const isRecent = Date.now() - present.timeMs < 1000;
      return backUp(cluster, { ...target, memory }, archive, plan.copyEveryDays, isRecent ? present : undefined);
    });
  }
  await expireAll(cluster, target, archive, Date.now() - keepMs);
  return backupMade(group, archive.epoch);
}

/** Visits the deleted groups of the plan that still have files. */
async function expireDeleted(
  cluster: ClusterClient,
  env: Env,
  bucket: R2Bucket,
  keepMs: number,
  fail: (subject: string, error: unknown) => void,
): Promise<void> {
  const deleted = (await listGroups(cluster, env, "deleted", true)).filter((group) => isPlanned(env, group));
  for (const group of rotated(await groupsWithFiles(bucket, deleted))) {
    // All its backups are of former groups. None is deleted before the directory and the nodes have confirmed that.
    const archive = new Archive(bucket, group, { epoch: Number.POSITIVE_INFINITY, isCertain: true });
    try {
      await archive.listOnce();
      await expireAll(cluster, deploymentTarget(env, group, backupTimeoutMs), archive, Date.now() - keepMs);
    } catch (error) {
      fail(group, error);
    }
  }
}

/**
 * Throws if the group does not exist, in a deployment where groups must be created before their use. A mistyped name in
 * the plan must fail there, and must not create a group.
 */
async function requireCreated(cluster: ClusterClient, target: Target, bucket: R2Bucket): Promise<void> {
  const { env, group } = target;
  if (storeTarget(env, group).mustExist !== true) return;
  const directory = new GroupDirectory(cluster, target);
  const known = await directory.find(group, { consistency: "stale" }).catch(() => undefined);
  if ((known?.present ?? null) !== null) return;
  const entry = await directory.find(group).catch(async (error: unknown) => {
    // Backups must continue while the directory has no leader.
    if ((await new Archive(bucket, group, { epoch: 0, isCertain: false }).list()).length === 0) throw error;
  });
  if (entry?.present === null && entry.deleted === null) throw new Error("there is no such group");
}

/**
 * The groups that the names and patterns of the plan select.
 *
 * @param mayBeStale by default true for a plan without patterns, which then does not wake the system group
 */
async function plannedGroups(
  cluster: ClusterClient,
  env: Env,
  names: readonly string[],
  mayBeStale = !names.some((name) => name.endsWith("*")),
): Promise<readonly string[]> {
  const listed = await listGroups(cluster, env, "present", mayBeStale);
  const groups = new Set(
    names.flatMap((name) => {
      const named = groupsNamed(name, listed);
      // The directory may have lost a group, or not have learned of it yet.
      return named.length > 0 || name.endsWith("*") ? named : name;
    }),
  );
  // If the monitor does not respond, the groups are backed up in this order.
  return rotated([...groups]);
}

/** The platform may end the trigger before the last group, so each run begins with another one. */
function rotated(groups: readonly string[]): readonly string[] {
  const first = groups.length === 0 ? 0 : Math.floor(Math.random() * groups.length);
  return [...groups.slice(first), ...groups.slice(0, first)];
}

async function listGroups(
  cluster: ClusterClient,
  env: Env,
  folder: "present" | "deleted",
  mayBeStale: boolean,
): Promise<readonly string[]> {
  const listed: string[] = [];
  const directory = new GroupDirectory(cluster, { env, timeoutMs: backupTimeoutMs });
  for (let after: string | null = null, isFirst = true; isFirst || after !== null; isFirst = false) {
    const page: GroupPage = await directory.page(folder, after, pageGroups, mayBeStale);
    listed.push(...page.groups);
    after = page.next;
  }
  return listed;
}

/** Whether the bucket has lost an object that only a new copy can replace. */
function hasLosses(backup: Backup): boolean {
  return !isWhole(backup) || Number.isFinite(renewalsIntactUntilMs(backup));
}

/** Whether the last backup has the present state, and can stay the last one. Does not wake an idle group. */
async function isStored(cluster: ClusterClient, target: Target, archive: Archive, plan: BackupPlan): Promise<boolean> {
  const [newest] = await archive.list();
  if (newest === undefined || hasLosses(newest)) return false;
  // The values that its changes have replaced or deleted stay in the bucket until a later copy lets it expire.
  const hasFormerValues = newest.changes.some(({ onlyAdds }) => !onlyAdds);
  if (hasFormerValues && Date.now() - newest.timeMs >= plan.copyEveryDays * dayMs) return false;
  const last = lastOf(newest);
  const isAt = async (member: MemberSpecification, isFirst: boolean): Promise<boolean> => {
    const ask: Ask = (query) =>
      cluster.queryNodes(target, { query: encodeQuery(query), members: [member], consistency: "stale", once: true });
    const { revision, keys } = foundIn("status", await ask({ kind: "status" }));
    if (revision !== last.revision || keys !== (last.keys ?? keys) || (await hasNewRenewals(ask, newest))) return false;
    // At one revision, all nodes have the same keys.
    return !isFirst || (await nodeHasLastState(ask, archive, newest, target));
  };
  // Nodes and settings change without a revision, so they are compared too. A group that was never written is exempt,
  // because it may be that of a new deployment.
  const hasSetup = async (): Promise<boolean> => {
    if (last.revision <= 1) return true;
    const [saved, { status }] = await Promise.all([archive.setup(newest.id), readNewestStatus(cluster, target)]);
    return JSON.stringify(saved) === JSON.stringify(setupOf(status));
  };
  const [first, ...others] = cluster.members(target);
  // One call is enough to show a change.
  if (first === undefined || !(await isAt(first, true).catch(() => false))) return false;
  const checks = [hasSetup(), ...others.map((member) => isAt(member, false))];
  const answers = await Promise.all(checks.map((check) => check.catch(() => false)));
  return answers.every(Boolean);
}

/**
 * Returns a backup with the present state. Completes an interrupted copy, records what has changed since the newest copy,
 * and makes a new copy if one is due or has lost a part.
 */
export async function backUp(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  copyEveryDays: number,
  justRead?: Present,
): Promise<Backup> {
  const present = justRead ?? (await readPresent(cluster, target));
  // If a bucket lock keeps a damaged object from being replaced, its backup can't be continued, and a new copy is due.
  const found = await newestCopy(cluster, target, archive, present).catch(ignoringLock);
  if (found && isOfOtherDeployment(found, target.env)) await continueOwnBackup(cluster, target, archive, present);
  const copied = found && (await inPresentFormat(cluster, target, archive, found, present));
  // The changes are recorded even if a new copy follows, so that no state is missing between the two backups.
  const isRecorded =
    copied !== undefined &&
    hasPresentFormat(copied) &&
    (await recordChanges(cluster, target, archive, copied, present).catch(ignoringLock));
  const changedKeys = copied?.changes.reduce((sum, changes) => sum + changes.changedKeys, 0) ?? 0;
  if (
    !isRecorded ||
    hasLosses(copied) ||
    present.timeMs - copied.timeMs >= copyEveryDays * dayMs ||
    changedKeys > maxChangedKeys
  ) {
    // The group may have been deleted and created again since the archive was opened. `present` would then be the state
    // of the new group.
    if (!isRecorded && (await readEpoch(cluster, target)) > archive.epoch) throw groupDeleted();
    const begins = copied !== undefined && !isRecorded && (await isOfLostGroup(cluster, target, archive, copied));
    const begun = await newCopy(archive, present, begins, deploymentOf(target.env));
    await completeCopy(cluster, target, archive, begun, present);
  }
  const newest = (await archive.list()).find(({ after }) => after === null) as Backup;
  const { status } = await cluster.leaderStatus(target);
  // If a bucket lock prevents the settings from being replaced, only a new copy can store the current ones.
  const hasSetup = await archive.putSetup(newest.id, setupOf(status));
  if (!hasSetup && copyEveryDays > 0) return await backUp(cluster, target, archive, 0);
  await markSaved(cluster, target, status.settings, lastOf(newest).revision);
  return newest;
}

/**
 * If the newest backup is another deployment's, a new copy is due. This first adds the changes up to now to this
 * deployment's own last backup, so that the states before the new copy can be restored.
 */
async function continueOwnBackup(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  present: Present,
): Promise<void> {
  const own = withoutLaterDeployments(await archive.list(), target.env).find(({ after }) => after === null);
  if (own && hasPresentFormat(own)) await recordChanges(cluster, target, archive, own, present).catch(ignoringLock);
}

/**
 * Returns the newest complete copy. It first completes an interrupted copy, if that copy's revision can still be read.
 * Otherwise it deletes that copy, because failed attempts would pile up.
 */
async function newestCopy(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  present: Present,
): Promise<Backup | undefined> {
  const backups = await archive.list();
  const [newest] = backups;
  if (newest === undefined) return undefined;
  if (newest.after === null) return newest;
  const complete = backups.find(({ after }) => after === null);
  if (!hasPresentFormat(newest)) return complete;
  try {
    const isOwn = await hasLastState(cluster, target, archive, { ...newest, changes: [] });
    if (isOwn === true) return await completeCopy(cluster, target, archive, newest, present);
    if (isOwn === false) return complete;
  } catch (error) {
    if (!(error instanceof ApiError) || !["compacted", "future_revision"].includes(error.code)) throw error;
  }
  if (!isOfOtherDeployment(newest, target.env) && !(await wasFinished(archive, newest))) {
    await archive.delete(newest.id);
  }
  return complete;
}

/**
 * If a backup has an older format, starts a new one in the current format. It is not continued in the new format,
 * because the release that began it must be able to read all of it. The new copy has the last state of the old backup,
 * so there is no gap. Returns the old backup if the group no longer has that state.
 */
async function inPresentFormat(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  backup: Backup,
  present: Present,
): Promise<Backup> {
  if (hasPresentFormat(backup) || (await hasLastState(cluster, target, archive, backup)) !== true) return backup;
  const { revision, timeMs } = lastOf(backup);
  const stampMs = await readStampMs(askLeader(cluster, target), revision);
  const last = { ...present, revision, timeMs: timeMs + 1, stampMs };
  const begun = await newCopy(archive, last, false, deploymentOf(target.env));
  return (await completeCopy(cluster, target, archive, begun, present).catch(ignoring("compacted"))) ?? backup;
}

/** A copy that has lost its last part looks like an interrupted one, but only a finished copy gets changes and settings. */
async function wasFinished(archive: Archive, { id, changes }: Backup): Promise<boolean> {
  return changes.length > 0 || (await archive.setup(id).catch(ignoring("invalid_body"))) !== null;
}
