/**
 * Decides whether a transaction repeats one that a token with other prefixes has committed under the same idempotency
 * key.
 *
 * Suppose that the server finds a receipt that another token has written. That token may be this caller's predecessor,
 * and then the call is a repetition. Or it may belong to another tenant that chose the same key. If the tokens'
 * prefixes don't settle this, the server returns the receipt as a "candidate". The client then runs the function
 * without committing, and the keys that it uses decide.
 */

import { hasCode, RaftError } from "../base/errors.ts";
import { entryOf } from "../base/json.ts";
import { idOf, type KeyId } from "../base/key-id.ts";
import { readKeys } from "../keys/reading.ts";
import type { Api } from "../transport/api.ts";
import type { Call } from "./commit.ts";
import type { TransactionRun } from "./transaction.ts";

export interface Candidate {
  readonly revision: number;
  /** The keys that both tokens could write, as far as the server knows. */
  readonly prefixes: readonly string[];
  /** The receipt's entry, which has the transaction's result. Null if the caller may not read that result. */
  readonly item: unknown;
}

/**
 * Compares the keys that `run` has used with each candidate, and has three outcomes:
 *
 * - If only one candidate has keys in common with the run, and its token could have made the whole run, it returns
 *   that result. That token could also undo the run's writes, so its receipt gives it no new power.
 * - If the run has no key in common with any candidate, it returns undefined, and the run may commit.
 * - Otherwise it throws `idempotency_key_reused`.
 */
export async function firstResultAmong(
  candidates: readonly Candidate[],
  run: TransactionRun,
  api: Api,
  call: Call,
): Promise<{ readonly result?: unknown } | undefined> {
  const written = [...run.writes.keys()];
  // A run without writes is compared by its reads. In `compares`, the name of a range begins with its first key, so the
  // test for a prefix works for ranges too.
  const used = written.length > 0 ? written : [...run.compares.keys()];
  const related: { readonly item: unknown; readonly isWhole: boolean }[] = [];
  for (const { revision, prefixes, item } of candidates) {
    const within = used.filter((id) => prefixes.some((prefix) => id.startsWith(idOf(prefix))));
    const isWhole = prefixes.length > 0 && within.length === used.length;
    if (isWhole || within.length > 0 || (await hasWritten(revision, written, api, call))) {
      related.push({ item, isWhole });
    }
  }
  const [first, second] = related;
  if (first === undefined) return undefined;
  if (first.isWhole && first.item !== null && second === undefined) return entryOf(first.item).json();
  throw new RaftError(
    "idempotency_key_reused",
    "A token with other prefixes has committed a transaction with this idempotencyKey, so nothing was written. " +
      "If this call repeats that transaction, read the current state. Otherwise choose another key.",
  );
}

/** Whether the commit at a revision has put one of these keys. After a compaction, only their present revisions can show that. */
async function hasWritten(revision: number, ids: readonly KeyId[], api: Api, call: Call): Promise<boolean> {
  if (ids.length === 0) return false;
  const read = (at: { readonly revision?: number }) => readKeys(api, ids, call, { keysOnly: true, ...at });
  const { entries } = await read({ revision }).catch((error: unknown) => {
    if (hasCode(error, "compacted")) return read({});
    throw error;
  });
  return [...entries.values()].some((entry) => entry?.modRevision === revision || entry?.createRevision === revision);
}
