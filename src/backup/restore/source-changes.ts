/** Finds out whether the source of a restore has changes that its backup lacks. */

import { ignoring } from "../../cluster/base/errors.ts";
import type { Found } from "../../cluster/base/answers.ts";
import type { StoreClient } from "../../cluster/store/store.ts";
import { companionPrefixes } from "../../kv/companions.ts";
import { isOfOtherDeployment } from "../archive/deployment.ts";
import { pageOf } from "../export/export.ts";
import type { RestorePlan } from "./plan.ts";
import { unlessLost } from "./point-checks.ts";

/** False if the caller has chosen a state, and if the source is the target, is lost, or belongs to another deployment. */
export async function hasSourceChanged(plan: RestorePlan): Promise<boolean> {
  const { source, from, into, wanted, archive, moment, choices } = plan;
  if ((wanted.timeMs ?? wanted.revision) !== undefined || from.group === into.group) return false;
  if (archive.isFormer || isOfOtherDeployment(moment.backup, from.env)) return false;
  return (await unlessLost(hasChangedSince(source, choices.only, moment.revision))) === true;
}

async function hasChangedSince(store: StoreClient, only: Uint8Array, revision: number): Promise<boolean> {
  const status = await store.query("status", { kind: "status" });
  if (status.revision <= revision) return false;
  if (only.length === 0) return true;
  for (const prefix of [only, ...companionPrefixes(only)]) {
    // Without the history, a deletion can't be ruled out.
    const before = await summaryOf(store, prefix, revision).catch(ignoring("compacted"));
    const present = await summaryOf(store, prefix, 0);
    if (present.keys !== before?.keys || present.lastRevision > revision) return true;
  }
  return false;
}

/** @param revision 0 for the present one */
async function summaryOf(
  store: StoreClient,
  prefix: Uint8Array,
  revision: number,
): Promise<{ readonly keys: number; readonly lastRevision: number }> {
  let [keys, lastRevision] = [0, 0];
  let after: Uint8Array | null = null;
  do {
    const page: Found<"list"> = await store.query("list", { ...pageOf(prefix, revision, after), keysOnly: true });
    keys += page.items.length;
    for (const { modRevision } of page.items) lastRevision = Math.max(lastRevision, modRevision);
    after = page.next;
  } while (after !== null);
  return { keys, lastRevision };
}
