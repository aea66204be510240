/**
 * Compares the keys of a group with the entries that were saved from them.
 *
 * An import is "in place" if it writes keys back to the group and the names that they came from, as a rollback does.
 * Many of them are then unchanged, or still have their lease.
 */

import { foundIn } from "../../service/answers.ts";
import type { StoreClient } from "../../service/store.ts";
import { type Item, type LeaseId, noLease } from "../../model/model.ts";
import { mapInLanes } from "../../../support/memory/lanes.ts";
import { hasContent, readPresentLeases, visitItems, withoutValue } from "./comparison.ts";
import { type Entry, hasEnded } from "../format/entry.ts";
import type { Chunk, ImportedEntry } from "./import-chunks.ts";

/**
 * Returns the chunks with `keeps` set on their entries. A key that still has its lease stays on it, because its owner
 * may still renew that lease. An unchanged key is not written, so a rollback needs space only for the keys that it
 * changes.
 */
export async function withKeptParts(store: StoreClient, chunks: readonly Chunk[]): Promise<readonly Chunk[]> {
  const asked = chunks.flatMap(({ entries }) => entries).filter((entry) => entry.isInPlace && !hasEnded(entry));
  if (asked.length === 0) return chunks;
  const marked = new Map<ImportedEntry, ImportedEntry>();
  const rewritten = new Map<LeaseId, ImportedEntry[]>();
  const leased = new Map<Item, ImportedEntry>();
  const mark = (entry: ImportedEntry, keeps?: ImportedEntry["keeps"]): void => {
    const { keeps: _, ...unmarked } = entry;
    marked.set(entry, { ...unmarked, ...(keeps && { keeps }) });
  };
  await visitItems(store, asked, (entry, item) => {
    const keeps = item === null ? undefined : keptPart(item, entry);
    mark(entry, keeps);
    if (item === null || keeps === undefined || item.lease === noLease) return;
    leased.set(withoutValue(item), entry);
    if (item.modRevision === entry.revision) return;
    rewritten.getOrInsert(item.lease, []).push(entry);
  });
  // An id can be chosen again after its lease has ended. If the lease was granted after the entry was written, it is
  // another lease, and nothing is kept.
  const checks = mapInLanes([...rewritten], async ([id, entries]) => {
    const granted = await readGrantRevision(store, id);
    for (const entry of entries) if (granted >= (entry.revision ?? Number.POSITIVE_INFINITY)) mark(entry);
  });
  const [terms] = await Promise.all([readPresentLeases(store, [...leased.keys()]), checks]);
  // A group of this name in another deployment can have the same revisions and lease ids. If an entry has more time
  // left than the TTL of the key's present lease, it must have had another lease, and nothing is kept.
  for (const [at, entry] of [...leased.values()].entries()) {
    if ((terms[at]?.ttlMs ?? Number.POSITIVE_INFINITY) < (entry.lifetime?.leftMs ?? 0)) mark(entry);
  }
  return chunks.map((chunk) => ({ ...chunk, entries: chunk.entries.map((entry) => marked.get(entry) ?? entry) }));
}

/**
 * Returns the revision at which a lease was granted. Returns 0 if that is unknown, for example because the lease was
 * granted before release 0.3.0.
 */
async function readGrantRevision(store: StoreClient, id: LeaseId): Promise<number> {
  const grant = foundIn("leaseGrant", await store.ask({ kind: "leaseGrant", id }));
  return grant.grantRevision ?? 0;
}

function keptPart(item: Item, entry: Entry): ImportedEntry["keeps"] {
  if (!hasLifetime(item, entry)) return undefined;
  if (hasContent(item, entry)) return "all";
  return item.lease === noLease ? undefined : "lease";
}

/**
 * Whether the existing key still has the entry's lease, or neither has a lease. If a key has a TTL of its own, the dump
 * does not name its lease. Only an unchanged revision then shows that the lease is the same.
 */
function hasLifetime({ lease, modRevision }: Item, { lifetime, revision }: Entry): boolean {
  if (lifetime === null) return lease === noLease;
  return lifetime.lease === null ? lease !== noLease && modRevision === revision : lease === lifetime.lease;
}
