/**
 * Finds the keys of an import that other clients have changed since they were compared.
 *
 * The import of an export compares each set of keys right after writing it. Another client may overwrite one of them
 * while later keys are still being imported, and the result should then not say `verified`. So `Comparison` records the
 * revisions of the compared keys here, and checks at the end that the keys still have them.
 */

import { compareBytes } from "../../../support/bytes/compare.ts";
import { StoreClient } from "../../service/store.ts";
import { maxPageItems } from "../../model/limits.ts";
import type { Item } from "../../model/model.ts";
import { listQuery } from "../../model/operations.ts";
import { RowHash } from "../../../support/sql/row-hash.ts";

/** Keys that were compared together. */
interface Part {
  readonly first: Uint8Array;
  readonly last: Uint8Array;
  /**
   * One number for each key. Its upper 32 bits are a hash of the key, and its lower 32 bits a hash of the key with its
   * revision.
   */
  marks: BigUint64Array;
}

/** Remembers eight bytes for each compared key, because the dump is no longer in memory when its import ends. */
export class ReadBack {
  private readonly parts: Part[] = [];

  /**
   * @param keys all keys that the import has sent in one call to the leader
   * @param lasting the items of those keys that match the dump, and must still be unchanged when the import ends
   */
  add(keys: readonly Uint8Array[], lasting: readonly Item[]): void {
    const sorted = keys.toSorted(compareBytes);
    const [first, last] = [sorted[0], sorted.at(-1)];
    if (first === undefined || last === undefined) return;
    // A file may join several exports, whose later lines replace earlier ones on purpose. So the earlier marks of these
    // keys are removed.
    const earlier = this.parts.filter(
      (part) => compareBytes(first, part.last) <= 0 && compareBytes(part.first, last) <= 0,
    );
    const replaced = new Set(earlier.length === 0 ? [] : keys.map((key) => hashOf(key, 0)));
    for (const part of earlier) part.marks = part.marks.filter((mark) => !replaced.has(mark >> 32n));
    this.parts.push({ first: first.slice(), last: last.slice(), marks: BigUint64Array.from(lasting, markOf) });
  }

  async countChanged({ cluster, target }: StoreClient): Promise<number> {
    // A token with several prefixes may not list the keys between them, so the list is made without the caller's
    // rights. The result is only a count of the caller's own keys.
    const store = new StoreClient(cluster, { ...target, access: undefined });
    let changed = 0;
    // The last part was compared just now.
    for (const part of this.parts.slice(0, -1)) changed += await countIn(store, part);
    return changed;
  }
}

async function countIn(store: StoreClient, { first, last, marks }: Part): Promise<number> {
  const missing = new Set(marks);
  const range = { prefix: new Uint8Array(0), start: first, limit: maxPageItems, keysOnly: true };
  for (let after: Uint8Array | null = null; missing.size > 0;) {
    const query = listQuery({ ...range, after });
    const { items, next } = await store.query("list", query);
    for (const item of items) missing.delete(markOf(item));
    if (next === null || compareBytes(next, last) >= 0) break;
    after = next;
  }
  return missing.size;
}

function markOf({ key, modRevision }: Item): bigint {
  return (hashOf(key, 0) << 32n) | hashOf(key, modRevision);
}

function hashOf(key: Uint8Array, revision: number): bigint {
  const hash = new RowHash();
  for (const part of [new Uint8Array(key).buffer, revision]) hash.add(part);
  return BigInt(`0x${hash.value.slice(-8)}`);
}
