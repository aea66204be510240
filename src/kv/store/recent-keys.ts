/** Knows the keys whose latest changes are not in the table of keys yet. */

import type { AppendedRows } from "./appended-rows.ts";
import { indexRowBytes } from "./disk-size.ts";
import { stateColumns } from "./history.ts";
import { type KeyRange, type KeyText, latin1FromBytes } from "./key-text.ts";
import type { LeaseId } from "../model.ts";
import type { KeyState } from "./key-state.ts";
import { Memtable, type RecentKey } from "./memtable.ts";
import type { Meta } from "./schema.ts";

/** Each key has up to 2 KiB, and a result 2 MB at most. */
const rowsTogether = 512;
/** Returns the keys in one piece, and the other columns as one text, because a row for each takes much longer. */
const changesStatement = `SELECT CAST(group_concat(key, '') AS BLOB) AS keys,
    json_group_array(json_array(length(key), position, jump, create_revision, mod_revision, version, lease, value_bytes))
      AS others
  FROM (SELECT ${stateColumns} FROM kv_revisions AS r WHERE r.position > ? ORDER BY r.position LIMIT ${rowsTogether})`;
const tableRowsStatement = `SELECT k.key, k.version, k.position
  FROM kv_revisions AS r CROSS JOIN kv_keys AS k ON k.key = r.key WHERE r.position > ?`;

/** A key that is no longer in memory, and belongs in the table. */
export interface LeavingKey {
  readonly state: KeyState;
  /** True if the table has no row of the key. */
  readonly isNew: boolean;
}

type ChangesRow = { keys: ArrayBuffer | null; others: string };
/** The length of the key, and the columns after the key in their order. */
type OtherColumns = [number, number, number, number, number, number, LeaseId, number];
type TableRow = { key: ArrayBuffer; version: number; position: number };

/**
 * They are in memory, which follows from the tables. A node that starts reads them when it first needs them, so that it can
 * take part in an election before. Their rows in the table are anywhere in it, so it reads these only for a range of keys.
 */
export class RecentKeys {
  private readonly sql: AppendedRows;
  private readonly meta: Meta;
  private readonly keys = new Memtable();
  private isRead = false;
  /** The keys whose rows in the table are not known yet. */
  private readonly unplaced = new Set<KeyText>();
  /** The sum of the lengths of the keys. */
  private length = 0;
  /** The size on the disk of the rows that the table lacks, or may lack. */
  private newRowBytes = 0;

  constructor(sql: AppendedRows, meta: Meta) {
    this.sql = sql;
    this.meta = meta;
  }

  get size(): number {
    return this.memory.size;
  }

  get bytes(): number {
    this.read();
    return this.length;
  }

  /** At most what a merge of all keys adds to the table. */
  get rowBytes(): number {
    this.read();
    return this.newRowBytes;
  }

  /** The lowest of the keys' newest positions. Undefined if there are no keys. */
  get oldestPosition(): number | undefined {
    return this.memory.oldestPosition;
  }

  /** Reads the changes since the last merge, unless they are in memory. Must not be called first within a command. */
  read(): void {
    if (this.isRead) return;
    const states: KeyState[] = [];
    let next: readonly KeyState[];
    do {
      next = this.changesAfter(states.at(-1)?.position ?? this.meta.mergedPosition);
      states.push(...next);
    } while (next.length === rowsTogether);
    // Not before: if a prediction fails here, the next command still needs the keys.
    this.isRead = true;
    this.keys.load(states);
    for (const key of this.keys.names) {
      this.unplaced.add(key);
      this.length += key.length;
      this.newRowBytes += indexRowBytes(key.length);
    }
  }

  /** The newest state of a key; undefined if it is not in memory. */
  get(key: KeyText): KeyState | undefined {
    return this.memory.get(key)?.state;
  }

  /** In the order of the keys. */
  range(range: KeyRange): KeyState[] {
    return this.memory.range(range).map(({ state }) => state);
  }

  /** The same with what the table has of these keys. */
  placedRange(range: KeyRange): RecentKey[] {
    const { memory } = this;
    if (this.unplaced.size > 0) this.place();
    return memory.range(range);
  }

  /** Keeps the newest state of a key. The rest describes its row in the table, unless the memory knows it. */
  set(state: KeyState, isIndexed: boolean, rowPosition: number): void {
    const { memory } = this;
    const known = memory.get(state.key);
    memory.set({ isIndexed, rowPosition, ...known, state });
    if (known !== undefined) return;
    this.length += state.key.length;
    if (rowPosition === 0) this.newRowBytes += indexRowBytes(state.key.length);
  }

  /** See `Memtable.takeUpTo`. */
  takeUpTo(position: number): LeavingKey[] {
    return this.leave(this.memory.takeUpTo(position));
  }

  /** See `Memtable.takeNeighbours`. */
  takeNeighbours(count: number, position: number): LeavingKey[] {
    return this.leave(this.memory.takeNeighbours(count, position));
  }

  /** The next states in the history, in the order of their positions. */
  private changesAfter(position: number): KeyState[] {
    const [row] = this.sql.exec<ChangesRow>(changesStatement, position).toArray();
    const keys = new Uint8Array(row?.keys ?? new ArrayBuffer(0));
    let end = 0;
    return (JSON.parse(row?.others ?? "[]") as OtherColumns[]).map(([length, newest, jump, ...others]) => {
      const [createRevision, modRevision, version, lease, valueBytes] = others;
      const key = latin1FromBytes(keys.subarray(end, (end += length)));
      return { key, position: newest, jump, createRevision, modRevision, version, lease, valueBytes };
    });
  }

  private leave(taken: readonly RecentKey[]): LeavingKey[] {
    return taken.map(({ state, rowPosition }) => {
      this.length -= state.key.length;
      if (rowPosition === 0) this.newRowBytes -= indexRowBytes(state.key.length);
      const isUnplaced = this.unplaced.delete(state.key);
      return { state, isNew: rowPosition === 0 && !isUnplaced };
    });
  }

  private get memory(): Memtable {
    this.read();
    return this.keys;
  }

  private place(): void {
    for (const row of this.sql.exec<TableRow>(tableRowsStatement, this.meta.mergedPosition)) {
      const key = latin1FromBytes(row.key);
      if (!this.unplaced.delete(key)) continue;
      this.keys.place(key, row.version > 0, row.position);
      this.newRowBytes -= indexRowBytes(key.length);
    }
    // The table lacks the others.
    this.unplaced.clear();
  }
}
