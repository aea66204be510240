/** Keeps the target's record of a restore from before its first key until its end, because a backup may save a part of its keys. */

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
