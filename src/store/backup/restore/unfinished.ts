/**
 * Describes the unfinished restores into a group, so that any operator can finish them.
 *
 * The group's own record of a restore has only numbers, and so only digests of the source and the prefixes
 * (`restore-records.ts`). The words are in a note among the target's objects in the bucket. The record alone says whether
 * the restore is unfinished, so a note that is missing or left over harms no restore.
 */

import { concatenate } from "../../../support/bytes/records.ts";
import { keysWithPrefix, rangeOperation, single } from "../../model/operations.ts";
import { maxPageItems } from "../../model/limits.ts";
import type { StoredRestoreRecord } from "../../model/restore-records.ts";
import { hasGroup } from "../../service/access/access.ts";
import type { StoreClient } from "../../service/store.ts";
import { Archive, type Restored } from "../archive/archive.ts";
import type { RestorePlan } from "./plan.ts";
import { unlessLost } from "./point-checks.ts";
import { readUnfinished } from "./target-records.ts";

type Named = Pick<StoredRestoreRecord<"unfinished">, "command">;

interface Note extends Restored {
  readonly from: string;
  /** The parameters of `POST /restore` besides the target and the state. */
  readonly options: { readonly only?: string; readonly prefix?: string };
}

const noteName = ({ command }: Named): string => `unfinished-${command}`;

/** The records of restores belong to a name, whatever its epoch. */
function notesOf({ archive, into }: RestorePlan): Archive {
  return new Archive(archive.bucket, into.group, { epoch: 0, isCertain: false });
}

/** Stores nothing for a prefix that is not UTF-8, which the options of a client can't have. */
export async function putNote(plan: RestorePlan, record: Named, begun: Restored): Promise<void> {
  const { exact, allowsEmpty, ifAbsent, leaseTtlMs } = plan.choices;
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  const [only, prefix] = [decoder.decode(plan.choices.only), decoder.decode(plan.choices.prefix)];
  if ((only + prefix).includes("\uFFFD")) return;
  const options = {
    ...(only !== "" && { only }),
    ...(prefix !== only && { prefix }),
    ...(exact && { exact }),
    ...(allowsEmpty && { allow_empty: true }),
    ...(ifAbsent && { if_absent: true }),
    ...(leaseTtlMs !== null && { lease_ttl: `${leaseTtlMs}ms` }),
    ...(plan.archive.isFormer && { former: true }),
    ...(plan.revivesTokens && { revive_tokens: true }),
  };
  const note: Note = { ...begun, from: plan.from.group, options };
  await unlessLost(notesOf(plan).putRestored(noteName(record), note));
}

export async function deleteNotes(plan: RestorePlan, records: readonly Named[]): Promise<void> {
  await unlessLost(notesOf(plan).deleteRestored(records.map(noteName)));
}

/** The body of `GET /restore`. */
export async function unfinishedJson(store: StoreClient, archive: Archive): Promise<object> {
  const { access } = store.target;
  const restores: object[] = [];
  for (const record of await readUnfinished(store)) {
    const note = (await unlessLost(archive.restored(noteName(record)))) as Note | null;
    const isShown = note !== null && (access === undefined || hasGroup(access, note.from));
    restores.push({
      revision: record.revision,
      time: new Date(record.timeMs).toISOString(),
      from: isShown ? note.from : null,
      options: isShown ? note.options : null,
      written: note && (await countWritten(store, note)),
    });
  }
  return { restores };
}

/** The platform ends a restore whose caller has left, so the restore can't store how far it got. */
async function countWritten(store: StoreClient, { options, targetRevision }: Note): Promise<number> {
  const span = keysWithPrefix(new TextEncoder().encode(options.prefix ?? options.only ?? ""));
  const later = { ...span, keysOnly: true, limit: maxPageItems, minModRevision: targetRevision + 1 };
  for (let [count, key] = [0, span.key]; ;) {
    const [result] = (await store.txn(single(rangeOperation({ ...later, key })))).txn.results;
    const items = result?.kind === "range" ? result.items : [];
    const last = items.at(-1);
    count += items.length;
    if (last === undefined || (result?.kind === "range" && !result.more)) return count;
    key = concatenate([last.key, Uint8Array.of(0)]);
  }
}
