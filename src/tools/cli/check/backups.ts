/** Checks that a backup restores what was written, and that the cron trigger makes backups. */

import { type Entry, RaftAdmin, type RaftClient, RaftError } from "../../../client/index.ts";
import { formatDuration, plural } from "../../../support/format.ts";
import type { Scratch } from "./scratch.ts";
import { failed, type Outcome, passed, skipped, warned } from "./verdict.ts";

const systemGroup = "_system";
const prefix = "backup/";
const hourMs = 3_600_000;
/** The longest time between two runs of the cron trigger that is not a failure. The trigger may run only once a day. */
const maxIntervalMs = 25 * hourMs;
const addBucket = "Bind an R2 bucket as RAFT_BACKUPS in wrangler.toml, and deploy (docs/operate/backup.md).";
const addTrigger =
  'Check that wrangler.toml has crons = ["0 * * * *"] under [triggers], that the Worker exports `scheduled`, and what the log of the trigger says.';

const hasNoBucket = (error: unknown): boolean =>
  error instanceof RaftError && error.code === "misconfigured" && error.message.includes("RAFT_BACKUPS");

/**
 * Backs the group up, changes some keys, and backs it up again. Then it restores the first copy and the later changes
 * into a second group, and compares the two groups. Without a bucket the step is skipped. If a backup plan needs that
 * bucket, the step for the deployment's health reports it.
 */
export async function checkBackup(scratch: Scratch, expectsBucket: boolean): Promise<Outcome> {
  const [client, { admin, signal }] = [scratch.client(), scratch];
  // The cron trigger may be making a backup of this group at the same time, so a failed call is retried.
  const backUp = (): Promise<unknown> => scratch.retry(() => admin.createBackup({ signal: scratch.deadline }));
  const puts = Array.from({ length: 20 }, (_, at) => {
    const value = Uint8Array.from({ length: 50 * at }, () => Math.random() * 256);
    return { put: { key: `${prefix}${at}/é`, value, contentType: `application/x-${at}`, metadata: { at } } };
  });
  await client.txn({ success: puts }, { signal });
  try {
    await backUp();
  } catch (error) {
    if (!hasNoBucket(error)) throw error;
    const outcome = skipped("This deployment has no bucket, so it makes no backups.");
    return scratch.isLocal || !expectsBucket ? outcome : { ...outcome, advice: addBucket };
  }
  const changes = [{ delete: { key: `${prefix}1/é` } }, { put: { key: `${prefix}2/é`, value: "changed" } }];
  await client.txn({ success: changes }, { signal });
  // R2 allows one write a second to a key, and both backups write the group's setup.
  await scratch.wait(1000);
  await backUp();
  const into = `${scratch.group}-restored`;
  await scratch.create(into);
  signal.throwIfAborted();
  const { verified } = await admin.restore({ into, only: prefix, signal: scratch.deadline });
  const [source, restored] = await Promise.all([contentOf(client, signal), contentOf(scratch.client(into), signal)]);
  const differing = [...new Set([...source.keys(), ...restored.keys()])].filter(
    (key) => source.get(key) !== restored.get(key),
  );
  if (verified === true && differing.length === 0 && source.size === puts.length - 1) {
    return passed(`A copy and later changes were restored into a new group: all ${plural(source.size, "key")} match.`);
  }
  const advice = "Do not rely on these backups. Look for rules or programs that change the bucket, or report a bug.";
  return failed("The restored group differs from its source.", advice, differing);
}

async function contentOf(client: RaftClient, signal: AbortSignal): Promise<Map<string, string>> {
  const { entries } = await client.list({ prefix, signal });
  const describe = ({ value, contentType, metadata }: Entry): string =>
    JSON.stringify([value?.join(), contentType, metadata]);
  return new Map(entries.map((entry) => [entry.key, describe(entry)]));
}

/**
 * Checks that the cron trigger runs. A client can't fire the trigger, so this looks at its results: each run backs up
 * the system group if that group has changed. If the system group has an old change that no backup contains, no run has
 * succeeded since that change. Each check deletes its temporary group, which changes the system group, so the next
 * check has a change to look for.
 */
export async function checkTrigger(scratch: Scratch): Promise<Outcome> {
  const [system, { signal }] = [scratch.client(systemGroup), scratch];
  let backups;
  try {
    ({ backups } = await new RaftAdmin(system).listBackups({ signal }));
  } catch (error) {
    if (hasNoBucket(error)) return skipped("Without a bucket, the trigger leaves no trace.");
    if (!(error instanceof RaftError) || error.code !== "forbidden") throw error;
    return warned("Only API_TOKEN may see the trace of the trigger.", "Repeat the check with API_TOKEN.");
  }
  const newest = backups.find(({ complete }) => complete);
  const { entries } = await system.list({ keysOnly: true, limit: 1000, signal });
  const unsaved = entries.filter(({ modRevision }) => modRevision > (newest?.until_revision ?? 0));
  const waitMs = Math.max(0, ...unsaved.map(({ updatedAt }) => Date.now() - (updatedAt?.getTime() ?? Infinity)));
  const isLate = waitMs > 2 * hourMs;
  const ageMs = newest === undefined ? Infinity : Math.max(0, Date.now() - Date.parse(newest.until));
  if (!isLate && ageMs <= maxIntervalMs) {
    return passed(`The system group was backed up ${formatDuration(ageMs)} ago, and no change is overdue.`);
  }
  if (scratch.isLocal) return skipped("It never fires by itself on this machine.");
  if (isLate) {
    const detail = `A change of the system group has waited ${formatDuration(waitMs)} for its backup.`;
    return waitMs > maxIntervalMs ? failed(detail, addTrigger) : warned(detail, addTrigger);
  }
  const detail = newest === undefined ? "It has made no backup yet." : "No recent backup shows that it still fires.";
  return warned(detail, "Repeat the check after the next full hour: this one leaves a change for it to back up.");
}
