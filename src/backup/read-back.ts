/** Finds the keys of an import that other clients have changed since they were compared. */

import { compareBytes } from "../bytes/compare.ts";
import { ignoring } from "../cluster/errors.ts";
import type { StoreClient } from "../cluster/store/store.ts";
import { maxPageItems } from "../kv/limits.ts";
import { type Item, noLease } from "../kv/model.ts";
import { listQuery } from "../kv/operations.ts";
import { RowHash } from "../sql/row-hash.ts";

/** Keys in ascending order that were compared together. */
interface Part {
  readonly first: Uint8Array;
  readonly last: Uint8Array;
  readonly marks: Uint32Array;
}

/** The dump is gone by the end of its import, so this keeps four bytes of each key with its revision. */
export class ReadBack {
  /** Null once the keys go back, as in joined exports. Later lines may then replace earlier ones on purpose. */
  private parts: Part[] | null = [];

  /** @param keys all keys of a call to the leader. @param equal the items among them that are as they should be */
  add(keys: readonly Uint8Array[], equal: readonly Item[]): void {
    const sorted = keys.toSorted(compareBytes);
    const [first, last, before] = [sorted[0], sorted.at(-1), this.parts?.at(-1)?.last];
    if (first === undefined || last === undefined) return;
    if (before !== undefined && compareBytes(first, before) <= 0) this.parts = null;
    // A key with a lease may expire meanwhile.
    const marks = Uint32Array.from(
      equal.filter(({ lease }) => lease === noLease),
      markOf,
    );
    this.parts?.push({ first: first.slice(), last: last.slice(), marks });
  }

  async countChanged(store: StoreClient): Promise<number> {
    let changed = 0;
    const parts = this.parts ?? [];
    for (const [at, part] of parts.entries()) {
      const end = parts[at + 1]?.first;
      // The last part was compared just now. A token with several prefixes may not list the keys between them.
      if (end !== undefined) changed += (await countIn(store, part, end).catch(ignoring("forbidden"))) ?? 0;
    }
    return changed;
  }
}

async function countIn(store: StoreClient, { first, marks }: Part, end: Uint8Array): Promise<number> {
  const missing = new Set(marks);
  const range = { prefix: new Uint8Array(0), start: first, end, limit: maxPageItems, keysOnly: true };
  for (let after: Uint8Array | null = null; missing.size > 0;) {
    const query = listQuery({ ...range, after });
    const { items, next } = await store.query("list", query);
    for (const item of items) missing.delete(markOf(item));
    if (next === null) break;
    after = next;
  }
  return missing.size;
}

function markOf({ key, modRevision }: Item): number {
  const hash = new RowHash();
  for (const part of [new Uint8Array(key).buffer, modRevision]) hash.add(part);
  return Number.parseInt(hash.value.slice(-8), 16);
}
