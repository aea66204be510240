/** Deletes many keys at one revision, and writes their rows in steps. */

import { maxKeyBytes } from "../limits.ts";
import { noLease } from "../model.ts";
import { boundedRules, exactRules, follows } from "../rules.ts";
import { type History, rowFrameBytes } from "./history.ts";
import type { IndexLimits, KeyIndex } from "./key-index.ts";
import { jumpTarget, type KeyState, noContent } from "./key-state.ts";
import { bytesFromLatin1, type KeyText } from "./key-text.ts";
import type { Leases } from "./leases.ts";
import type { PastLeases } from "./past-leases.ts";
import type { DeletionTarget, PendingDeletion, PendingDeletions, UnwrittenRow } from "./pending-deletions.ts";
import type { Meta } from "./schema.ts";
import type { Usages } from "./usage.ts";

/** The revision of a write, and the time of its log entry. */
export interface WriteContext {
  readonly revision: number;
  readonly timeMs: number;
}

/** How much one command deletes at once. */
export interface DeletionLimits {
  readonly rows: number;
  readonly keyBytes: number;
}

/** The most bytes of keys whose rows one command writes. A small store needs room for them. It exceeds the longest key. */
export const maxDeletedKeyBytes = 32 * 1024;
/** Before `exactRules`, only steps had a limit. */
const formerStepBytes = 128 * 1024;

/** To finish a deletion takes about as long as to write so many rows. */
const rowsPerDeletion = 8;

/** While so many deletions are pending, the leader proposes no command that can begin more, and no large lease expires. */
export const maxPendingDeletions = 64;

export function deletionLimits(deletedRows: number, rules: number | undefined): DeletionLimits {
  return {
    rows: follows(rules, boundedRules) ? deletedRows : Number.POSITIVE_INFINITY,
    keyBytes: follows(rules, exactRules) ? maxDeletedKeyBytes : Number.POSITIVE_INFINITY,
  };
}

/**
 * A large deletion takes effect at once: it reserves a position for the row of each key. From then on the index shows
 * the keys as deleted, and the history shows the rows. Later commands write them, block by block. A key that is put
 * again gets its row first. So in the end the history is the same as if all rows had been written at once.
 */
export class LargeDeletions {
  private readonly meta: Meta;
  private readonly history: History;
  private readonly index: KeyIndex;
  private readonly leases: Leases;
  private readonly pastLeases: PastLeases;
  private readonly pending: PendingDeletions;
  private readonly usages: Usages;
  private readonly eraRows: number;
  private readonly stepRows: number;

  constructor(
    meta: Meta,
    history: History,
    index: KeyIndex,
    leases: Leases,
    pastLeases: PastLeases,
    pending: PendingDeletions,
    usages: Usages,
    { eraRows, deletedRows }: IndexLimits,
  ) {
    this.meta = meta;
    this.history = history;
    this.index = index;
    this.leases = leases;
    this.pastLeases = pastLeases;
    this.pending = pending;
    this.usages = usages;
    this.eraRows = eraRows;
    this.stepRows = deletedRows;
  }

  /**
   * Deletes the existing keys of a target.
   *
   * @param count the number of these keys
   */
  begin(target: DeletionTarget, count: number, { revision, timeMs }: WriteContext): void {
    const { meta, index } = this;
    const firstPosition = meta.lastPosition + 1;
    meta.lastPosition += count;
    meta.keys -= count;
    this.usages.changeMany(target.range);
    // Steps write to the table of keys directly, so none of the keys may be in memory.
    index.mergeAll();
    this.pending.add({ ...target, revision, timeMs, firstPosition, lastPosition: meta.lastPosition });
  }

  /** Writes the row of a key if a pending deletion has deleted the key. Returns the key's newest state. */
  settle(key: KeyText): KeyState | undefined {
    const before = this.index.newest(key)?.unwritten;
    const deletion = before && this.pending.find(before);
    if (before !== undefined && deletion !== undefined) {
      this.write(deletion, [{ position: this.pending.positionOf(deletion, before), before }]);
    }
    return this.index.newest(key);
  }

  /** Writes the next rows, fewer if their keys are long. Returns their number. */
  step(rules: number | undefined): number {
    if (!follows(rules, exactRules)) return this.stepFirst({ rows: this.stepRows, keyBytes: formerStepBytes }).rows;
    let [rows, keyBytes] = [0, 0];
    for (let work = 0; work < this.stepRows && keyBytes <= maxDeletedKeyBytes - maxKeyBytes && !this.pending.isEmpty;) {
      const written = this.stepFirst({ rows: this.stepRows - work, keyBytes: maxDeletedKeyBytes - keyBytes });
      rows += written.rows;
      keyBytes += written.keyBytes;
      work += written.rows + rowsPerDeletion;
    }
    return rows;
  }

  /** Writes rows of the first deletion. */
  private stepFirst(most: DeletionLimits): DeletionLimits {
    const { first } = this.pending;
    if (first === undefined) return { rows: 0, keyBytes: 0 };
    const rows = this.pending.nextRows(most.rows);
    let bytes = 0;
    const end = rows.findIndex(({ before }) => (bytes += before.key.length) > most.keyBytes);
    const written = end < 0 ? rows : rows.slice(0, end);
    this.write(first, written);
    const last = written.at(-1);
    if (last === undefined || last.position === first.lastPosition) this.pending.removeFirst();
    else this.pending.advance(last);
    if (this.pending.isEmpty) this.pastLeases.releaseEnded();
    return { rows: written.length, keyBytes: written.reduce((sum, { before }) => sum + before.key.length, 0) };
  }

  private write({ revision, timeMs }: PendingDeletion, rows: readonly UnwrittenRow[]): void {
    const deleted = { createRevision: 0, version: 0, lease: noLease, ...noContent };
    for (const { position, before } of rows) {
      const key = bytesFromLatin1(before.key);
      const jump = jumpTarget(position, before, this.eraRows);
      this.pastLeases.keepUnwritten(before);
      this.leases.release(before.lease, before.key);
      this.history.append({ ...deleted, position, revision, timeMs, previous: before.position, jump, key });
      this.meta.sizeBytes += rowFrameBytes + key.length;
    }
    this.index.include(rows.map(({ position }) => position));
  }
}
