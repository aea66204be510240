/**
 * Carries out the plan of a restore.
 *
 * The order of the steps matters, because a restore can fail after any of them. Suppose that all keys of `shop`, which
 * has reached revision 5,000, are restored into `copy`. That group is in use at revision 70, and its own last backup
 * has revision 60.
 *
 * If the keys were simply written, a damaged file would show only after half of them had been replaced. The writes 61
 * to 70 would be overwritten without being in any backup. And until the revisions are raised, `copy` would issue
 * fencing tokens that `shop` has issued before. So the restore takes these steps:
 *
 * 1. It backs up the revisions 61 to 70, so that the restore can be undone (`unsaved-values.ts`).
 * 2. It reads the whole backup, so that damage is refused while `copy` is untouched.
 * 3. It stores which backup and revision it has chosen. After the next step, a retry with the same parameters may
 *    find others.
 * 4. It raises the revisions of `copy` (`succession.ts`).
 * 5. It records that it is unfinished, writes the keys, and removes that record (`progress.ts`).
 */

import { hasCode, ignoring, returning } from "../../../group/base/errors.ts";
import { directoryPrefix, GroupDirectory } from "../../service/system/groups/directory.ts";
import type { Archive, Restored } from "../archive/archive.ts";
import { keepClosed, reopen } from "./closure.ts";
import { lastOf, type Moment } from "../archive/backup.ts";
import { withArchiveMemory } from "../archive-memory.ts";
import { companionPrefix, companionPrefixes } from "../../model/companions.ts";
import { BackupState } from "./backup-state.ts";
import { isOfOtherDeployment, withoutLaterDeployments } from "../archive/deployment.ts";
import { type RestorePlan, takesNewest } from "./plan.ts";
import { unlessLost } from "./point-checks.ts";
import { isOfLostGroup } from "../archive/lineage.ts";
import { backUpPendingChanges, betweenBackups, openOwnArchive } from "./pending-changes.ts";
import { askLeader, readStampMs } from "../archive/present.ts";
import { Restore, type RestoreOptions, type RestoreResult } from "./restore.ts";
import { adoptSetup, isUnused, raisedRevision, raiseRevision, regionWarnings, skipTo } from "./succession.ts";
import { requireSavedTarget } from "./unsaved-values.ts";
import { hasChanged } from "./source-changes.ts";
import { SystemRestore } from "./system-restore.ts";
import { recordBegun, recordFailed, recordFinished } from "./progress.ts";
import { spell } from "../../../group/base/advice.ts";
import { warningJson } from "../../http/advice.ts";

/**
 * Starts the restore. It resolves once the backup's state is open, so that a damaged backup is refused before a
 * response begins. `report` settles when the restore ends.
 */
export async function executeRestore(
  plan: RestorePlan,
  signal: AbortSignal,
): Promise<{ readonly restore: Restore; readonly report: Promise<object> }> {
  const { store, archive, choices, name } = plan;
  const isEmpty = plan.before !== null && isUnused(plan.before);
  if (!choices.dryRun && isEmpty) {
    await keepClosed(store, choices.only.length + choices.prefix.length === 0, plan.isNew);
  }
  // Each restore gets idempotency keys of its own. If two restores shared them, the store would refuse the writes of
  // the second. With the option `exact`, that restore would by then have deleted the keys that its backup does not
  // have.
  const once = { key: `restore ${name ?? crypto.randomUUID()}`, session: plan.once?.session ?? "" };
  const system = SystemRestore.of(store, choices.prefix.join() !== choices.only.join(), {
    ifAbsent: choices.ifAbsent,
    revivesTokens: plan.revivesTokens,
  });
  const companions = system === null && companionPrefix(choices.prefix) !== null ? companionPrefixes(choices.only) : [];
  const opened = Promise.withResolvers<Restore>();
  const report = withArchiveMemory("imports", store.target, async (reserve) => {
    const options = {
      ...choices,
      companions,
      system,
      reserve,
      name,
      signal,
      once,
      isRollback: isRollback(plan),
      isTargetMissing: plan.before === null,
    };
    const restore = new Restore(store, archive, await openState(archive, plan.moment, options), options);
    opened.resolve(restore);
    return await run(plan, restore, system);
  });
  report.catch(opened.reject);
  return { restore: await opened.promise, report };
}

/**
 * The fields of the report that warn of writes which the target lacks after the restore: values that were overwritten,
 * and changes of the source since its backup.
 */
interface Losses {
  readonly overwritten?: number;
  readonly undo_revision?: number;
  readonly source_changed?: boolean;
}

/**
 * Whether the restore may overwrite values that are newer than the backup, without the caller intending it. That is not
 * the case for a rollback, which returns a group's own keys to a chosen time or revision.
 */
function mayLoseWrites(plan: RestorePlan): boolean {
  const { before, earlier, choices, wanted, moment, from } = plan;
  if (before === null || before.keys === 0 || earlier !== null || choices.ifAbsent || choices.exact) return false;
  return (
    !isRollback(plan) ||
    (wanted.timeMs ?? wanted.revision) === undefined ||
    isOfOtherDeployment(moment.backup, from.env)
  );
}

function isRollback({ isInPlace, choices }: RestorePlan): boolean {
  return isInPlace && choices.prefix.join() === choices.only.join();
}

async function run(plan: RestorePlan, restore: Restore, system: SystemRestore | null): Promise<object> {
  const { store, archive, before } = plan;
  await requireSavedTarget(plan, restore);
  const begun = await begin(plan, restore);
  const write = async (hasBackup = false): Promise<RestoreResult & Losses> => {
    const isCounted = system === null && mayLoseWrites(plan);
    // The restore itself reports a damaged backup.
    const overwritten = isCounted ? ((await unlessLost(restore.countOverwritten())) ?? 0) : 0;
    const result = await restore
      .run(begun, () => recordBegun(plan, begun))
      .catch(async (error: unknown) => {
        // The request has repeated a restore that was finished, and has written nothing.
        const isFinished = hasCode(error, "idempotency_key_reused");
        await (isFinished ? recordFinished(plan) : recordFailed(plan, begun)).catch(returning());
        throw error;
      });
    const { dryRun, only, prefix } = plan.choices;
    if (!dryRun) await reopen(store, only.length + prefix.length === 0);
    if (!dryRun) await recordFinished(plan);
    return {
      ...result,
      ...(overwritten > 0 && { overwritten, ...(hasBackup && { undo_revision: begun.targetRevision }) }),
      ...((await hasSourceChanged(plan)) && { source_changed: true }),
    };
  };
  if (before === null || plan.choices.dryRun) return reportOf(plan, begun, await write(), system);
  const warnings = [...plan.warnings];
  const setup = before.keys === 0 || plan.earlier !== null ? await archive.setup(plan.moment.backup.id) : null;
  if (setup !== null) warnings.push(...(await regionWarnings(store.cluster, store.target, setup)));
  // If the group is restored from its own newest backup, it is not backed up first. That would change the newest state,
  // which a repetition of the request takes.
  const takesOwnNewest = plan.isInPlace && takesNewest(plan);
  const result = await (takesOwnNewest || isUnused(before) ? write() : betweenBackups(store, warnings, write));
  return reportOf({ ...plan, warnings }, begun, result, system);
}

/**
 * Opens the state to restore. For the system group, it first merges the saved directory of groups, and finds the rights
 * that must not return (`SystemRestore`).
 */
async function openState(archive: Archive, moment: Moment, options: RestoreOptions): Promise<BackupState> {
  const { system, dryRun } = options;
  if (system !== null) {
    const directory = await BackupState.open(archive, moment, { ...options, only: directoryPrefix, system: null });
    for (const object of directory.objects) {
      for await (const entries of directory.entriesOf(object)) system.read(entries);
    }
    await system.settle(dryRun ? null : options.only);
    const saved = await BackupState.open(archive, moment, { ...options, system: null });
    for (const object of saved.objects) {
      for await (const entries of saved.entriesOf(object)) {
        await system.findSuccessors(entries, !dryRun);
        await system.spareRevoked(system.adapt(entries));
      }
    }
  }
  return await BackupState.open(archive, moment, options);
}

/** Prepares the target to replace the source, and stores the state that all attempts of the restore share. */
async function begin(plan: RestorePlan, restore: Restore): Promise<Restored> {
  const { store, source, archive, name, epoch } = plan;
  const { backup, revision, timeMs } = plan.moment;
  const { dryRun, only, prefix } = plan.choices;
  const earlier = plan.earlier?.begun;
  const start = { id: backup.id, revision, timeMs, startMs: Date.now(), parts: 0 };
  if (dryRun) return { ...start, targetRevision: plan.before?.revision ?? 0, isRaised: true };
  if (plan.mayCreate) await new GroupDirectory(store.cluster, store.target).register([store.target.group]);
  const status = await store.query("status", { kind: "status" });
  if (earlier !== undefined && status.revision >= (earlier.raisedTo ?? 0)) {
    return { ...earlier, isRaised: earlier.isRaised || earlier.raisedTo !== undefined };
  }
  const targetStampMs =
    name === null ? null : await readStampMs(askLeader(store.cluster, store.target), status.revision);
  const [all, { env }] = [await archive.list(), source.target];
  // If a copy of the Worker has reached higher revisions, that does not mean that this group has lost any.
  const history = isOfOtherDeployment(backup, env) ? all : withoutLaterDeployments(all, env);
  const backedUp = Math.max(...history.map((one) => lastOf(one).revision));
  const hasName = store.target.group === source.target.group;
  const mayBeSource = hasName && !archive.isFormer && status.revision >= backedUp;
  const isSource = mayBeSource && !(await isOfLostGroup(store.cluster, store.target, archive, backup));
  // A group that is in use and takes a part of the keys does not replace the source. It only continues above it.
  const succeeds = !isSource && (isUnused(status) || only.length + prefix.length === 0);
  const hasHistory = succeeds && !isUnused(status);
  if (hasHistory) await restore.check();
  else if (succeeds) await openOwnArchive(store);
  else if (!isSource) await openOwnArchive(store).catch(returning());
  const hasBackup = hasHistory && (await backUpPendingChanges(store));
  const isEmpty = status.keys === 0;
  const raisedTo = isSource ? 0 : raisedRevision(backedUp);
  const needsRaise = succeeds || raisedTo > status.revision;
  const ofTarget = { targetRevision: status.revision, targetStampMs, targetEpoch: epoch, raisedTo };
  const begun = earlier ?? { ...start, ...ofTarget, isRaised: !needsRaise };
  // After the raise, the same parameters may name another state or none.
  if (name !== null && earlier === undefined) await archive.beginRestore(name, begun);
  // This record only delays the expiry of the backup, so the restore can do without it.
  if (name === null) await archive.putRestored(backup.id, begun).catch(ignoring("unavailable"));
  if (!needsRaise) return { ...begun, isRaised: true };
  // After the raise, the cron trigger backs the group up even if it is still empty.
  if (plan.isInPlace && only.length + prefix.length === 0) await recordBegun(plan, begun);
  const setup = succeeds && isEmpty ? await archive.setup(backup.id) : null;
  if (setup !== null) await adoptSetup(store.cluster, store.target, setup);
  await (succeeds ? raiseRevision : skipTo)(store.cluster, store.target, raisedTo);
  if (hasBackup) await backUpPendingChanges(store);
  return { ...begun, isRaised: true };
}

function reportOf(plan: RestorePlan, begun: Restored, result: RestoreResult, system: SystemRestore | null): object {
  const { from, into, choices } = plan;
  const { differing, extra, remembered, ...counts } = result;
  const warnings = [...plan.warnings];
  const { backup, revision, timeMs } = plan.moment;
  const keys = counts.created + counts.replaced + counts.skipped + counts.expired;
  const isCopy = revision === backup.revision && choices.only.length === 0;
  if (keys === 0 && system === null) warnings.push(noKeys(choices.only));
  if (backup.otherGroup !== undefined) warnings.push(`This is a backup of the group ${backup.otherGroup}.`);
  return {
    backup: backup.id,
    revision,
    time: new Date(timeMs).toISOString(),
    ...(isCopy && { content: backup.content }),
    from: from.group,
    into: into.group,
    ...counts,
    ...(choices.dryRun ? { dry_run: true } : { verified: differing + extra === 0, differing, extra }),
    ...system?.omissionsJson,
    ...(remembered && { remembered }),
    ...(isOfOtherDeployment(backup, from.env) && { other_deployment: true }),
    ...(!begun.isRaised && { revision_raised: false }),
    ...(warnings.length > 0 && warningJson((door) => warnings.map((one) => spell(one, door)).join(" "))),
  };
}

/** An empty state equals an empty target, so `verified` does not show a mistyped prefix. */
function noKeys(only: Uint8Array): string {
  if (only.length === 0) return "The backup has no keys at that moment.";
  return "The backup has no keys with this prefix at that moment. only is a literal prefix, not a pattern or a list.";
}

/**
 * Whether the source's keys have changed since the restored state. Returns false if the caller has chosen a state, and
 * if the source is the target, is lost, or belongs to another deployment.
 */
async function hasSourceChanged(plan: RestorePlan): Promise<boolean> {
  const { source, from, into, archive, moment, choices } = plan;
  if (!takesNewest(plan) || from.group === into.group) return false;
  if (archive.isFormer || isOfOtherDeployment(moment.backup, from.env)) return false;
  const present = await unlessLost(source.query("status", { kind: "status" }));
  return (await unlessLost(hasChanged(source, choices.only, moment.revision, present?.revision ?? 0))) === true;
}
