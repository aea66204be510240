/** Handles the cron triggers of a Worker that has the store, replicated classes or state machines. */

import { announceHealth, finishDeletions, registerUnlisted, runsStore } from "./app.ts";
import { runBackups as runGroupBackups } from "../store/backup/archive/schedule.ts";
import type { Env } from "../support/settings/env.ts";
import { runObjectBackups } from "./object-backups/schedule.ts";

/**
 * Completes the deletions and registrations of groups, makes the backups of the plan, and posts changes of health. Throws if a
 * backup or the post fails, so that the platform shows the trigger as failed.
 *
 * To run only one part, call `finishDeletions`, `runBackups` or `announceHealth`.
 */
export const scheduled: ExportedHandlerScheduledHandler<Env> = async (_, env) => {
  const firedMs = Date.now();
  const hasStore = await runsStore(env);
  if (hasStore) {
    // The next trigger tries again.
    await finishDeletions(env).catch(() => undefined);
    await registerUnlisted(env).catch(() => undefined);
  }
  const backups = backUpPlan(env, firedMs, hasStore);
  // In an outage each backup waits for its timeout, and the platform may end the trigger before the last one.
  await settledOrLate(backups, maxBackupWaitMs);
  await finishAll([backups, announceHealth(env)]);
};

/**
 * Backs up the groups, objects and state machines that have changed, and deletes expired backups. Throws an `Error` that names the
 * backups that have failed or a mistake in `RAFT_BACKUP_PLAN`, so that the platform shows the trigger as failed.
 */
export async function runBackups(env: Env): Promise<void> {
  await backUpPlan(env, Date.now(), await runsStore(env));
}

async function backUpPlan(env: Env, firedMs: number, hasStore: boolean): Promise<void> {
  const ofGroups = hasStore ? runGroupBackups(env) : Promise.resolve();
  // The backups of groups and those of replicated objects each need all connections of the trigger, so the groups go
  // first. But slow groups must not take all of its time, so the objects wait for `maxHeadStartMs` at most.
  const ofObjects = settledOrLate(ofGroups, maxHeadStartMs).then(() => runObjectBackups(env, firedMs));
  await finishAll([ofGroups, ofObjects]);
}

/** Throws the first error only after all work has ended, because the end of the trigger would cancel the rest. */
async function finishAll(work: readonly Promise<unknown>[]): Promise<void> {
  for (const result of await Promise.allSettled(work)) if (result.status === "rejected") throw result.reason;
}

/** How long the post of changes in health waits for the outcome of the backups. */
const maxBackupWaitMs = 60_000;
const maxHeadStartMs = 5 * 60_000;

function settledOrLate(work: Promise<unknown>, timeoutMs: number): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, timeoutMs);
    const end = (): void => {
      clearTimeout(timer);
      resolve();
    };
    work.then(end, end);
  });
}
