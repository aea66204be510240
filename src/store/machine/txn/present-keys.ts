/**
 * Selects and compares present keys in SQL, for commands, which read a whole range in one turn.
 *
 * A query can read a long range key by key and pause in between. A command can't pause, so it lets SQLite do the work.
 * The table `kv_keys` alone is not enough, because the latest changes are only in memory. So each method goes through
 * the parts that `KeyIndex.presentParts` yields. It runs its statement without the outdated rows (`replaced`), and adds
 * the states from memory (`recent`). `existing` is the SQL condition for keys that are not deleted.
 */

import type { Sql } from "../../../support/sql/sql.ts";
import type { KeyIndex } from "../mvcc/key-index.ts";
import { boundsOf, isWithin, type KeyRange, latin1FromBytes, successor } from "../../model/key-text.ts";
import { exists, type KeyState, keyStateOf, type KeyStateRow } from "../mvcc/key-state.ts";
import {
  columnOf,
  compareStates,
  type Filters,
  orderBy,
  passes,
  type Selector,
  type StoredRow,
} from "../mvcc/selection.ts";

/** A condition for a key, as SQL that ends with a parameter, and for a state in memory. */
export interface Condition {
  /**
   * The SQL, which refers to a row `k` of `kv_keys`. If `withValues` is true, it may also refer to the key's row `r` in
   * `kv_revisions`.
   */
  readonly sql: string;
  readonly withValues: boolean;
  readonly operand: number | string | Uint8Array;
  /** Tests a state in memory. It is not used if `withValues` is true. */
  readonly isMet: (state: KeyState) => boolean;
}

interface RowSizes {
  readonly withValues: boolean;
  /** Whether the content type and the metadata are measured in bytes. If false, their characters are counted. */
  readonly inBytes: boolean;
}

const columns = `k.key AS key, k.position AS position, k.jump AS jump, k.create_revision AS create_revision,
  k.mod_revision AS mod_revision, k.version AS version, k.lease AS lease, k.value_bytes AS value_bytes`;
const within = "k.key >= ? AND k.key < ?";
/** Leaves out the outdated rows. Its parameter is `replaced`, as JSON. */
const isIncluded = "k.position NOT IN (SELECT value FROM json_each(?))";
const filters = `k.mod_revision >= ? AND k.mod_revision <= ? AND k.create_revision >= ? AND k.create_revision <= ?`;
const numberedFilters = "k.mod_revision BETWEEN ?6 AND ?7 AND k.create_revision BETWEEN ?8 AND ?9";

/** How many keys `rank` returns: a waiter in a queue, and the two before it. */
const rankedKeys = 3;
const newestFirst = compareStates({ field: "createRevision", descending: true });

/** The most rows to find at a time. SQLite returns them as one text, which has 2 MB at most. */
const maxFoundRows = 16_384;

export class PresentKeys {
  private readonly sql: Sql;
  private readonly index: KeyIndex;

  constructor(sql: Sql, index: KeyIndex) {
    this.sql = sql;
    this.index = index;
  }

  /**
   * For each part of a range in turn, yields the first keys by the filters and the order of `selector`. The states of a
   * part are in any order. `drafts` has the states that the transaction has put so far, which replace the stored states
   * of those keys.
   */
  *select(range: KeyRange, selector: Selector, drafts: readonly KeyState[]): Generator<readonly KeyState[], void> {
    const drafted = new Set(drafts.map(({ key }) => key));
    const { most } = selector;
    for (const { range: part, recent, replaced, existing } of this.index.presentParts(range)) {
      const draftsOfPart = drafts.filter(({ key }) => isWithin(key, part));
      const without = [...replaced, ...draftsOfPart.flatMap(({ key }) => this.index.newest(key)?.position ?? [])];
      const limit = this.limitOf(part, existing, selector, without.length);
      const rows = this.sql.exec<KeyStateRow>(
        statementOf(existing, selector, limit.length > 0),
        ...boundsOf(part),
        ...boundsIn(selector),
        ...limit,
        JSON.stringify(without),
        most === 0 ? -1 : most,
      );
      const inMemory = [...recent.filter((state) => exists(state) && !drafted.has(state.key)), ...draftsOfPart];
      yield [...Array.from(rows, keyStateOf), ...inMemory.filter((state) => passes(state, selector))];
    }
  }

  /**
   * The newest rows of the existing keys of a range in their order, `most` or fewer, with the sizes of their keys, texts
   * and values.
   *
   * @param filter null for all keys
   */
  *rows(
    range: KeyRange,
    sizes: RowSizes,
    most: number,
    filter: Filters | null = null,
  ): Generator<readonly StoredRow[], void> {
    const filterBindings = filter === null ? [] : boundsIn(filter);
    let left = most;
    for (const { range: part, recent, replaced, existing } of this.index.presentParts(range)) {
      const without = JSON.stringify(replaced);
      const selected = recent.filter((state) => exists(state) && (filter === null || passes(state, filter)));
      const inMemory = JSON.stringify(selected.map(({ position }) => position));
      for (let { from } = part; left > 0;) {
        const limit = Math.min(left, maxFoundRows);
        const [row] = this.sql
          .exec<{ found: string; last: ArrayBuffer | null }>(
            rowsStatement(existing, sizes, filter !== null),
            ...boundsOf({ from, to: part.to }),
            without,
            inMemory,
            limit,
            ...filterBindings,
          )
          .toArray();
        const rows = JSON.parse(row?.found ?? "[]") as StoredRow[];
        left -= rows.length;
        yield rows;
        const last = row?.last ?? null;
        if (rows.length < limit || last === null) break;
        from = successor(latin1FromBytes(last));
      }
    }
  }

  /** The newest keys up to a revision of creation, three or fewer, and the number of keys before that revision. */
  rank(range: KeyRange, createRevision: number): { newest: readonly KeyState[]; earlier: number } {
    let [newest, earlier]: [KeyState[], number] = [[], 0];
    for (const { range: part, recent, replaced, existing } of this.index.presentParts(range)) {
      const statement = rankStatement(existing);
      const bindings = [...boundsOf(part), createRevision, JSON.stringify(replaced)];
      const rows = this.sql.exec<KeyStateRow & { earlier: number }>(statement, ...bindings).toArray();
      const created = recent.filter((state) => exists(state) && state.createRevision <= createRevision);
      earlier += rows[0]?.earlier ?? 0;
      for (const state of created) if (state.createRevision < createRevision) earlier += 1;
      newest = [...newest, ...rows.map(keyStateOf), ...created].sort(newestFirst).slice(0, rankedKeys);
    }
    return { newest, earlier };
  }

  /** True if all keys of a range meet a condition. */
  allMeet(range: KeyRange, condition: Condition): boolean {
    const rows = condition.withValues ? "CROSS JOIN kv_revisions AS r ON r.position = k.position" : "";
    for (const { range: part, recent, replaced, existing } of this.index.presentParts(range)) {
      if (!this.allInMemoryMeet(recent.filter(exists), condition)) return false;
      const failing = `(SELECT 1 FROM kv_keys AS k ${rows} WHERE ${within} AND ${existing}
        AND NOT (${condition.sql}) AND ${isIncluded} LIMIT 1)`;
      const bindings = [...boundsOf(part), condition.operand, JSON.stringify(replaced)];
      if (this.index.countRows(failing, ...bindings) > 0) return false;
    }
    return true;
  }

  /**
   * The value in the field of the selector beyond which no key of a part can be among the first. Finding it first is
   * faster than to sort all keys, each of which might come before all earlier ones.
   *
   * @param ignored how many rows of the part may not count
   */
  private limitOf(part: KeyRange, existing: string, selector: Selector, ignored: number): number[] {
    const { field, descending, most } = selector;
    if (most === 0 || field === "key") return [];
    const column = columnOf[field];
    const statement = `SELECT ${column} AS value FROM kv_keys AS k WHERE ${within} AND ${existing}
      AND ${filters} ORDER BY ${column} ${descending ? "DESC" : "ASC"} LIMIT 1 OFFSET ?`;
    const bindings = [...boundsOf(part), ...boundsIn(selector), most + ignored - 1];
    const [row] = this.sql.exec<{ value: number }>(statement, ...bindings).toArray();
    return row === undefined ? [] : [row.value];
  }

  private allInMemoryMeet(states: readonly KeyState[], { sql, withValues, operand, isMet }: Condition): boolean {
    if (!withValues) return states.every(isMet);
    const positions = JSON.stringify(states.map(({ position }) => position));
    const statement = `SELECT 1 FROM kv_revisions AS r WHERE r.position IN (SELECT value FROM json_each(?))
      AND NOT (${sql}) LIMIT 1`;
    return this.sql.exec(statement, positions, operand).toArray().length === 0;
  }
}

/** Both parts in one statement, because each client that waits for a lock needs them. */
function rankStatement(existing: string): string {
  const counted = `FROM kv_keys AS k WHERE k.key >= ?1 AND k.key < ?2 AND ${existing}
    AND k.position NOT IN (SELECT value FROM json_each(?4))`;
  return `SELECT ${columns}, (SELECT count(*) ${counted} AND k.create_revision < ?3) AS earlier
    ${counted} AND k.create_revision <= ?3 ORDER BY create_revision DESC, key LIMIT ${rankedKeys}`;
}

function rowsStatement(existing: string, { withValues, inBytes }: RowSizes, isFiltered: boolean): string {
  const metadata = inBytes ? "octet_length(r.metadata)" : "length(r.metadata)";
  return `SELECT json_group_array(json_array(r.position, length(r.key) + length(r.content_type)
      + ${metadata} + ${withValues ? "length(r.value)" : "0"})) AS found, max(e.key) AS last FROM (
      SELECT k.key AS key, k.position AS position FROM kv_keys AS k
        WHERE k.key >= ?1 AND k.key < ?2 AND ${existing} ${isFiltered ? `AND ${numberedFilters}` : ""}
          AND k.position NOT IN (SELECT value FROM json_each(?3))
      UNION ALL
      SELECT m.key, m.position FROM json_each(?4) AS j CROSS JOIN kv_revisions AS m ON m.position = j.value
        WHERE m.key >= ?1
      ORDER BY key LIMIT ?5
    ) AS e CROSS JOIN kv_revisions AS r ON r.position = e.position`;
}

/** @param isLimited whether a limit for the field of the selector is bound too */
function statementOf(existing: string, selector: Selector, isLimited: boolean): string {
  const { field, descending } = selector;
  const limit = isLimited ? `AND k.${columnOf[field]} ${descending ? ">=" : "<="} ?` : "";
  return `SELECT ${columns} FROM kv_keys AS k WHERE ${within} AND ${existing} AND ${filters} ${limit} AND ${isIncluded}
    ORDER BY ${orderBy(selector)} LIMIT ?`;
}

function boundsIn({ minModRevision, maxModRevision, minCreateRevision, maxCreateRevision }: Filters): number[] {
  const most = Number.MAX_SAFE_INTEGER;
  return [minModRevision, maxModRevision || most, minCreateRevision, maxCreateRevision || most];
}
