/**
 * Items of a result whose rows are known, and which are read in steps.
 *
 * A transaction can return very many items, for example the previous values of a large deletion. Every node applies it,
 * but only one has a caller that waits for them. So the transaction finds just the positions and sizes of their rows in
 * the history. `LateResults` reads the items afterwards, where they are needed.
 */

import type { Item } from "../../model/model.ts";
import type { History, RowFacts } from "../mvcc/history.ts";
import { ItemList } from "./item-list.ts";
import type { StoredRow } from "../mvcc/selection.ts";
import { bytesPerUnit } from "../steps.ts";

/** The work of reading a row, in scanned keys. */
const rowWork = 2;
/** The most rows and bytes to read at a time. SQLite returns them as one text and one blob, which have 2 MB at most. */
const maxChunkRows = 256;
const maxChunkBytes = 1024 * 1024;
/**
 * The most items that are retained as objects, and not in encoded form. It is low, because a transaction can have
 * thousands of such lists.
 */
const maxPlainItems = 16;

export class UnreadItems {
  /**
   * The list that the transaction's result refers to. `readNext` fills it, and it is complete when `isRead` is true.
   */
  readonly items: readonly Item[];
  private readonly list: ItemList;
  private taken = 0;
  private readonly history: History;
  private readonly parts: readonly (StoredRow | Item)[];
  private readonly withValues: boolean;
  private readonly arrange: ((items: Item[]) => void) | undefined;

  /**
   * @param parts the rows of the items in the order of their keys, or the items of rows that are not written yet
   * @param arrange called with all items, to put them in another order
   */
  constructor(
    history: History,
    parts: readonly (StoredRow | Item)[],
    withValues: boolean,
    arrange?: (items: Item[]) => void,
  ) {
    this.list = new ItemList(parts.length > maxPlainItems);
    this.items = this.list.items;
    this.history = history;
    this.parts = parts;
    this.withValues = withValues;
    this.arrange = arrange;
  }

  get size(): number {
    return this.parts.length;
  }

  /** The memory of the items when they are read. */
  get bytes(): number {
    return this.parts.reduce((sum, part) => sum + (isRow(part) ? part[1] : 0), this.size * this.list.frameBytes);
  }

  get isRead(): boolean {
    return this.taken === this.size;
  }

  /** The work of reading all items, in units of one scanned key. */
  get work(): number {
    return this.parts.reduce((sum, part) => sum + (isRow(part) ? workOf(part) : 0), 0);
  }

  /** Reads the next items, if there are any. Returns the work that it took. */
  readNext(): number {
    const { list, items, parts } = this;
    const rows: StoredRow[] = [];
    let work = 0;
    for (let bytes = 0, at = this.taken; rows.length < maxChunkRows; at += 1) {
      const part = parts[at];
      if (!isRow(part) || (rows.length > 0 && bytes + part[1] > maxChunkBytes)) break;
      rows.push(part);
      bytes += part[1];
      work += workOf(part);
    }
    if (rows.length > 0) this.readRows(rows);
    const next = parts[items.length];
    if (next !== undefined && !isRow(next)) list.push(next);
    this.taken = items.length;
    if (this.isRead && this.arrange !== undefined) list.rearrange(this.arrange);
    return work;
  }

  private readRows(rows: readonly StoredRow[]): void {
    const positions = rows.map(([position]) => position);
    const { facts, bytes } = this.history.packed(positions, this.withValues);
    if (facts.length !== rows.length) throw new Error("a row of a result is missing from the history");
    let at = 0;
    for (const fact of facts) {
      const [, , , , keyBytes, valueBytes] = fact;
      const end = at + keyBytes;
      const value = this.withValues ? bytes.subarray(end, end + valueBytes) : null;
      this.list.push(itemOf(fact, bytes.subarray(at, end), value));
      at = end + (value?.length ?? 0);
    }
  }
}

function isRow(part: StoredRow | Item | undefined): part is StoredRow {
  return Array.isArray(part);
}

function workOf([, bytes]: StoredRow): number {
  return rowWork + bytes / bytesPerUnit;
}

function itemOf(
  [createRevision, modRevision, version, lease, , valueBytes, contentType, metadata]: RowFacts,
  key: Uint8Array,
  value: Uint8Array | null,
): Item {
  return { key, createRevision, modRevision, version, lease, contentType, metadata, valueBytes, value };
}
