/** Reads the history of a key by a watch that begins in the past. */

import { type Change, RaftError } from "../../client/index.ts";
import type { Store } from "./store.ts";

/** A watch from the oldest revision reports all past changes before the first new one. */
export async function watchedHistory(store: Store, key: Uint8Array, from = 1): Promise<Change[]> {
  const changes: Change[] = [];
  const end = new AbortController();
  let last: number | undefined;
  for await (const entry of store.entries({ key }, { keysOnly: true })) last = entry.modRevision;
  try {
    for await (const change of store.follow({ key }, { from, pastOnly: true, signal: end.signal })) {
      changes.push(change);
      if (change.entry.modRevision === last) break;
    }
  } catch (error) {
    const isCompacted = error instanceof RaftError && error.code === "compacted";
    const start = isCompacted ? Number(error.facts["compact_revision"]) : 0;
    if (start > from) return await watchedHistory(store, key, start);
    throw error;
  } finally {
    end.abort();
  }
  return changes;
}

/** The error of a watch whose next changes are gone. */
export function compacted(revision: number, cause = ""): RaftError {
  const facts = { compact_revision: revision };
  return new RaftError("compacted", `The history starts at revision ${revision}. ${cause}`.trim(), { facts });
}
