/** Finds the revisions of a key. */

import type { Sql } from "../../../support/sql/sql.ts";
import { maxPageItems, maxPageValueBytes } from "../../model/limits.ts";
import type { Item } from "../../model/model.ts";
import type { HistoryQuery } from "../../model/query-model.ts";
import { stateColumns } from "../mvcc/history.ts";
import { itemOf, itemSteps } from "../mvcc/items.ts";
import { type KeyState, keyStateOf, type KeyStateRow, noContent } from "../mvcc/key-state.ts";
import { latin1FromBytes } from "../../model/key-text.ts";
import type { Reading } from "./reading.ts";
import type { AnswerBudget } from "../sizes.ts";
import type { Steps } from "../steps.ts";
import type { StoreParts } from "../store-parts.ts";

/** From a position, follows the key's rows back. */
const walkStatement = `WITH RECURSIVE walk (position) AS (
    SELECT ?1
    UNION ALL
    SELECT r.previous FROM walk AS w JOIN kv_revisions AS r ON r.position = w.position WHERE r.previous > 0
    LIMIT ?2
  )
  SELECT ${stateColumns} FROM walk AS w CROSS JOIN kv_revisions AS r ON r.position = w.position`;

interface HistoryPage {
  readonly items: readonly Item[];
  /** Whether there are earlier revisions. */
  readonly more: boolean;
}

type Parts = Pick<StoreParts, "index" | "history" | "pending" | "authors">;

export class KeyHistory {
  private readonly sql: Sql;
  private readonly parts: Parts;

  constructor(sql: Sql, parts: Parts) {
    this.sql = sql;
    this.parts = parts;
  }

  /**
   * Reads one page of a key's revisions, the newest first. The page is limited so that all its values fit into an
   * answer.
   */
  *page({ key, before, limit, withValues }: HistoryQuery, reading: Reading, budget: AnswerBudget): Steps<HistoryPage> {
    const newest = this.parts.index.newest(latin1FromBytes(key));
    // A deletion before the compacted revision is gone, and so are all earlier changes of its key.
    if (newest === undefined || (newest.version === 0 && newest.modRevision < reading.compactRevision)) {
      return { items: [], more: false };
    }
    const until = before <= 0 ? Number.POSITIVE_INFINITY : before;
    const { authors } = this.parts;
    // Without `withUpdates`, the times are not converted to dates, because the Worker compares them with the cluster
    // time.
    const convert = reading.withUpdates ? authors.toWallMs : (timeMs: number) => timeMs;
    const unwritten = newest.modRevision < until ? this.unwritten(newest, convert) : [];
    const most = Math.min(limit, maxPageItems) - unwritten.length;
    const isOldest = newest.unwritten !== undefined && newest.modRevision <= reading.compactRevision;
    const states = isOldest ? [] : this.statesBefore(newest.position, until, most + 1, reading.compactRevision);
    let bytes = 0;
    const end = states.findIndex(({ valueBytes }, at) => {
      bytes += withValues ? valueBytes : 0;
      return at === most || (at > 0 && bytes > maxPageValueBytes);
    });
    const shown = end < 0 ? states : states.slice(0, end);
    // A compaction beyond the oldest revision can delete it before it is read.
    const oldest = Math.max(shown.at(-1)?.modRevision ?? reading.revision, reading.compactRevision);
    const updatesAt = (positions: readonly number[]) => authors.updatesAt(positions, convert);
    const source = { ...reading.sourceAt(oldest), authors: { updatesAt } };
    const items = yield* itemSteps(source, shown, withValues, budget);
    return { items: [...unwritten, ...items.map(withoutContent)], more: end >= 0 };
  }

  /** The deletion of a key whose row is not written yet. */
  private unwritten(newest: KeyState, convert: (timeMs: number) => number): Item[] {
    const { pending, authors } = this.parts;
    const deletion = newest.unwritten && pending.find(newest.unwritten);
    if (deletion === undefined) return [];
    const { timeMs, firstPosition } = deletion;
    const update = { timeMs: convert(timeMs), author: authors.at(firstPosition) };
    return [{ ...itemOf(newest, noContent, false), update }];
  }

  /** The written states of a key before a revision, the newest first, back to the compacted one. */
  private statesBefore(position: number, until: number, most: number, compactRevision: number): KeyState[] {
    const { history } = this.parts;
    // Rows before the compacted revision may not be deleted yet.
    const newest = Math.max(until - 1, compactRevision);
    const first =
      newest === Number.POSITIVE_INFINITY ? position : history.statesAt([position], newest).get(position)?.position;
    if (first === undefined) return [];
    const states = this.sql.exec<KeyStateRow>(walkStatement, first, most).toArray().map(keyStateOf);
    const end = states.findIndex(({ modRevision }) => modRevision <= compactRevision);
    const last = states[end];
    const isKept = last !== undefined && (last.version > 0 || last.modRevision === compactRevision);
    const kept = last === undefined ? states : states.slice(0, isKept ? end + 1 : end);
    return kept.filter(({ modRevision }) => modRevision < until);
  }
}

/** A deletion has no value, not even an empty one. */
function withoutContent(item: Item): Item {
  return item.version === 0 ? { ...item, value: null } : item;
}
