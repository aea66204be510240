/**
 * Keeps the target's record of a restore from before its first key until its end, because a backup may save a part of
 * its keys.
 *
 * Suppose that a restore of revision 900 fails at revision 905, with 400 of its 1,000 keys written. Nothing in the keys
 * shows that 600 are missing, and the next backup looks complete. So the restore adds a record before its first write,
 * and notes the 905 in it when it fails. From that record, `plan.ts` learns which state a repetition needs, and that
 * any write after 905 is the application's.
 *
 * A record that stays too long does harm too. If the restore had failed without changing anything, the same command
 * three weeks later would count as its repetition, and would go back to revision 900. So such an attempt removes its
 * record.
 *
 * A record must not end too early either. Another restore that takes the group's own newest backup may finish with just
 * those 400 keys, so it leaves the first record in place.
 */

import { adding, digestOf, emptyDigest, type RecordMarks, recordsIn, removing } from "../../kv/restore-records.ts";
import type { Restored } from "../archive/archive.ts";
import { requestDigest, type RestorePlan, takesNewest } from "./plan.ts";
import { changeRecords, recording } from "./target-records.ts";

/** A repetition shares the record of its first attempt. */
function ownRecords(marks: RecordMarks, plan: RestorePlan) {
  const [request, { revision }] = [requestDigest(plan), plan.moment];
  return recordsIn(marks, "unfinished").filter((record) => record.request === request && record.revision === revision);
}

export async function recordBegun(plan: RestorePlan, begun: Restored): Promise<void> {
  const [{ only, prefix }, { revision, timeMs }] = [plan.choices, plan.moment];
  const origin = (begun.raisedTo ?? 0) > 0 ? "foreign" : only.join() === prefix.join() ? "past" : "renamed";
  const record = { prefix: digestOf(prefix), request: requestDigest(plan), revision, timeMs: Math.ceil(timeMs) };
  await changeRecords(plan.store, (marks) => ({
    ...recording(marks, { ...begun, prefix, origin }),
    ...(ownRecords(marks, plan).length === 0 && adding(marks, "unfinished", { ...record, stopped: 0 })),
  }));
}

/** A first attempt that has changed nothing must decide nothing later. A raise in place counts, because the empty group then gets a backup. */
export async function recordStopped(plan: RestorePlan, { raisedTo = 0 }: Restored): Promise<void> {
  const { store, isInPlace, isRepeated, choices } = plan;
  if (choices.dryRun) return;
  const hasWritten = store.target.writes?.mayHaveEffect !== false || (isInPlace && raisedTo > 0);
  if (!hasWritten && isRepeated) return;
  const { revision } = await store.query("status", { kind: "status" });
  await changeRecords(store, (marks) => {
    const own = ownRecords(marks, plan).filter(({ stopped }) => stopped < revision);
    const stopping = own.map(({ slot }) => [`unfinished${slot}.stopped`, revision] as const);
    return hasWritten ? Object.fromEntries(stopping) : removing("unfinished", own);
  });
}

/** Also ends other restores of the same keys, unless this one has taken the target's newest backup, which may be their partial result. */
export async function recordFinished(plan: RestorePlan): Promise<void> {
  const [prefix, request] = [digestOf(plan.choices.prefix), requestDigest(plan)];
  const replacesOthers = !(plan.isInPlace && takesNewest(plan));
  const isEnded = (other: { readonly prefix: number; readonly request: number }): boolean =>
    other.request === request || (replacesOthers && (prefix === emptyDigest || prefix === other.prefix));
  await changeRecords(plan.store, (marks) => removing("unfinished", recordsIn(marks, "unfinished").filter(isEnded)));
}
