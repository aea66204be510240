/**
 * Keeps a restore from replacing or deleting values that no backup has.
 *
 * Normally the target is backed up first, so that the restore can be undone. That is impossible if the bucket fails, or
 * if a new backup would become the newest one in place of a backup that is still needed. The restore is then refused,
 * unless it would lose nothing or the caller accepts the loss.
 */

import { isInMaintenance } from "../../../group/base/maintenance.ts";
import { ApiError, returning } from "../../../group/base/errors.ts";
import type { StoreClient } from "../../service/store.ts";
import { plural } from "../../../support/format.ts";
import { Deadline, pause } from "../../../support/time/time.ts";
import { otherBackupText } from "../archive/archive.ts";
import { isOfOtherDeployment } from "../archive/deployment.ts";
import { isOfLostGroup } from "../archive/lineage.ts";
import { backUpPendingChanges, makeFirstBackup } from "./pending-changes.ts";
import { type RestorePlan, takesNewest } from "./plan.ts";
import type { Restore } from "./restore.ts";
import { asHttp } from "../../http/advice.ts";
import { term } from "../../model/terms.ts";
import { type ErrorMessage, spell } from "../../../group/base/advice.ts";

/** Call it before the restore changes anything. Its error has the number `overwritten`. */
export async function requireSavedTarget(plan: RestorePlan, restore: Restore): Promise<void> {
  const { store, before, choices, into, moment } = plan;
  if (before === null || before.keys === 0 || choices.dryRun || choices.ifAbsent || plan.earlier !== null) return;
  // A move repeats its restore while the new deployment is closed, so the target has only what that has written.
  if (plan.isInPlace && isOfOtherDeployment(moment.backup, into.env) && isInMaintenance(into.env)) return;
  const takesOwnNewest = plan.isInPlace && takesNewest(plan);
  let saved = takesOwnNewest ? false : await backUpInTurn(store);
  if (saved === true) return;
  // `check` names the cause if the backup is damaged or the request is mistaken, and the remedies below would not help.
  const overwritten = await restore.countOverwritten().catch(async (error: unknown) => {
    await restore.check();
    throw error;
  });
  if (overwritten === 0) return;
  if (saved === false && !takesOwnNewest) saved = await makeFirstBackup(store).catch(returning());
  if (saved === true || plan.acceptsLoss) return;
  await restore.check();
  const loss = `The restore would ${choices.exact ? "replace or delete" : "replace"} ${plural(overwritten, "key")} of ${into.group}, and no backup has the present values.`;
  const failure = saved;
  let remedy: ErrorMessage =
    "A new backup would hide that of an earlier group with this name, so restore into another group.";
  if (failure !== false) {
    remedy = (door) => `The backup before the restore has failed. ${failure.messageIn(asHttp(door))}`;
  } else if (takesOwnNewest && !(await isOfLostGroup(store.cluster, store.target, plan.archive, moment.backup))) {
    const newest = `The newest backup has revision ${moment.revision}, from ${new Date(moment.timeMs).toISOString()}.`;
    remedy = (door) => `To back them up first, name the state with ${term(door, "state")}. ${newest}`;
  }
  const message: ErrorMessage = (door) =>
    `${loss} ${spell(remedy, door)} To give the values up, add ${term(door, "flag", "accept_loss")}.`;
  // A retry may help if the backup has failed, so that error keeps its code.
  throw new ApiError(saved === false ? "not_confirmed" : saved.code, message, { facts: { overwritten } });
}

/** Restores of several tenants back their group up at the same time, and a backup gives way to one that is ahead. */
async function backUpInTurn(store: StoreClient): Promise<boolean | ApiError> {
  for (const deadline = new Deadline(store.target.timeoutMs); ; await pause(Math.random() * 1000)) {
    const saved = await backUpPendingChanges(store).catch(returning());
    if (!(saved instanceof ApiError) || saved.message !== otherBackupText || deadline.remainingMs <= 0) return saved;
  }
}
