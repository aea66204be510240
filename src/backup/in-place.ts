/** Compares the keys of a group with the entries that were saved from them. */

import type { StoreClient } from "../cluster/store/store.ts";
import { type Item, noLease } from "../kv/model.ts";
import { hasContent, visitItems } from "./comparison.ts";
import { type Entry, hasEnded } from "./entry.ts";
import type { Chunk, ImportedEntry } from "./import-chunks.ts";

/**
 * A key stays on the lease that it had, because its owner may still renew that. An unchanged key is not written, so a
 * rollback needs space only for the keys that it changes.
 */
export async function withKeptParts(store: StoreClient, chunks: readonly Chunk[]): Promise<readonly Chunk[]> {
  const asked = chunks.flatMap(({ entries }) => entries).filter((entry) => entry.isInPlace && !hasEnded(entry));
  if (asked.length === 0) return chunks;
  const marked = new Map<ImportedEntry, ImportedEntry>();
  await visitItems(store, asked, (entry, item) => {
    const { keeps: _, ...unmarked } = entry;
    const keeps = item === null ? undefined : keptPart(item, entry);
    marked.set(entry, { ...unmarked, ...(keeps && { keeps }) });
  });
  return chunks.map((chunk) => ({ ...chunk, entries: chunk.entries.map((entry) => marked.get(entry) ?? entry) }));
}

function keptPart(item: Item, entry: Entry): ImportedEntry["keeps"] {
  if (!hasLifetime(item, entry)) return undefined;
  if (hasContent(item, entry)) return "all";
  return item.lease === noLease ? undefined : "lease";
}

/** A dump does not name the lease of a single key, so only the revision shows that it is the same one. */
function hasLifetime({ lease, modRevision }: Item, { lifetime, revision }: Entry): boolean {
  if (lifetime === null) return lease === noLease;
  return lifetime.lease === null ? lease !== noLease && modRevision === revision : lease === lifetime.lease;
}
