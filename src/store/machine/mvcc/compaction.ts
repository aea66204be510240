/**
 * Compacts the history, on request or automatically.
 *
 * As in etcd, a compaction gives up the revisions before a given one, so that replaced values can be deleted.
 *
 * The retention is the group's own setting, or else `RAFT_HISTORY`. A compaction's command carries its revision, so the
 * followers' retention has no effect.
 */

import type { StoreRefusal } from "../../model/model.ts";
import { DeadRows } from "./dead-rows.ts";
import type { Change } from "./history.ts";
import { raiseNumbers } from "../schema.ts";
import type { StoreParts } from "../store-parts.ts";
import { type Retention, timedLimitsOf } from "../../model/retention.ts";

/** The most that one command compacts, so that applying it takes little time. */
interface StepLimits {
  /** The most rows of the history that it checks. */
  readonly rows: number;
  /** Once the command has deleted this many bytes of values, it deletes no further rows. */
  readonly bytes: number;
}

const stepLimits: StepLimits = { rows: 256, bytes: 4 * 1024 * 1024 };
/** The limits for log entries with rules before `boundedRules`, which must keep their effect. */
const formerStepLimits: StepLimits = { rows: 1024, bytes: Number.POSITIVE_INFINITY };
/** Writes keep up with a compaction while its unchecked rows are at most this part of the later ones. A rule of the state. */
const smallShare = 1 / 4;

/**
 * A compaction takes effect at once for readers, and deletes rows step by step. It checks each row before the compacted
 * revision once, in order, and deletes the key's previous row, which no reader can reach any more.
 *
 * The index keeps its latest changes only in memory, and a node that restarts rebuilds them from the rows of the
 * history. So before a step deletes rows, it writes the changes up to there to the index's table, `kv_keys`.
 *
 * The compaction can't check rows that a pending deletion has not written yet, so it waits at the first of them.
 *
 * From `leanRules` on, writes continue it too (`DeadRows`). The leader may leave a small compaction to them for a time.
 */
export class HistoryCompaction {
  private readonly parts: StoreParts;
  private readonly beforeDelete: () => void;
  private readonly deadRows: DeadRows;
  /**
   * The position of the last row before the compacted revision. A node that restarts computes it anew with
   * `lastPosition`, so it must always equal that result.
   */
  private lastCompacted: number;

  constructor(parts: StoreParts, beforeDelete: () => void) {
    this.parts = parts;
    this.beforeDelete = beforeDelete;
    this.deadRows = new DeadRows(parts);
    this.lastCompacted = this.lastPosition();
  }

  /** The last row to check. */
  private get last(): number {
    return Math.min(this.lastCompacted, this.parts.pending.firstUnwritten - 1);
  }

  /** True while there are rows to check, now or after pending deletions. */
  get isPending(): boolean {
    return !this.parts.pending.isEmpty || this.hasRows;
  }

  /** True if the next step has rows to check. */
  get hasRows(): boolean {
    return this.parts.meta.forgottenPosition < this.last;
  }

  /** Whether so few rows are left to check that later writes can overwrite them. */
  get isSmall(): boolean {
    const { meta, pending } = this.parts;
    return pending.isEmpty && this.last - meta.forgottenPosition <= smallShare * (meta.lastPosition - this.last);
  }

  /** Runs a command. Its rows overwrite dead ones if its rules say so. */
  during<Result>(overwrites: boolean, run: () => Result): Result {
    const { writer } = this.parts;
    if (!overwrites || !this.hasRows) return run();
    this.beforeDelete();
    writer.takeDeadRow = (bytes) => this.deadRows.take(bytes, this.last);
    const result = run();
    writer.takeDeadRow = null;
    this.deadRows.release();
    return result;
  }

  /**
   * Compacts the history to a revision, and does the first step. Returns the refusal, or null on success.
   *
   * @param overwrites whether writes continue it. A small compaction then has no first step
   */
  compact(revision: number, isBounded = true, overwrites = false): StoreRefusal | null {
    const { meta } = this.parts;
    const refusal = refuseRevision(meta, revision);
    if (refusal !== null) return refusal;
    if (revision <= meta.compactRevision && meta.compactRevision > 0) {
      return { reason: "compacted", compactRevision: meta.compactRevision };
    }
    meta.compactRevision = Math.max(revision, 0);
    this.lastCompacted = this.lastPosition();
    if (!overwrites || !this.isSmall) this.step(isBounded);
    return null;
  }

  /** Whether `reclaim` would delete rows that the current compaction leaves. */
  get canReclaim(): boolean {
    const { meta, history, pending } = this.parts;
    if (this.lastCompacted >= meta.lastPosition) return false;
    if (meta.compactRevision < meta.revision || !pending.isEmpty) return true;
    return history.replacesRows(this.lastCompacted);
  }

  /**
   * Gives up all history to free space in a full store, and does a step.
   *
   * An ordinary compaction keeps the events of the compacted revision readable. If the newest revision has deleted
   * large values, they would therefore stay. So this adds a revision without changes, and compacts to that one. It also
   * skips a position, because `History.firstPosition` relies on at least one for each revision. A pending deletion then
   * frees its rows as it writes them.
   */
  reclaim(): void {
    const { meta } = this.parts;
    if (!this.canReclaim) return void this.step(true);
    meta.revision += 1;
    meta.lastPosition += 1;
    this.compact(meta.revision);
  }

  /**
   * Raises the store's revision to `revision`, for a restore. If no row follows the compacted revision, the skipped
   * positions count as compacted.
   */
  raise(revision: number): boolean {
    const isRaised = raiseNumbers(this.parts.meta, revision, !this.parts.index.tables.isApart);
    this.lastCompacted = this.lastPosition();
    return isRaised;
  }

  /** Continues the deletion by one step. Returns false if there was nothing to do. */
  step(isBounded: boolean): boolean {
    const { meta, history, index, authors, pastLeases } = this.parts;
    if (!this.hasRows) return false;
    this.beforeDelete();
    const limits = isBounded ? stepLimits : formerStepLimits;
    const found = history.changes(meta.forgottenPosition, this.last, limits.rows);
    const changes = this.upToBytes(found, limits.bytes);
    const isLast = found.length < limits.rows && changes.length === found.length;
    const checked = isLast ? this.last : (changes.at(-1)?.state.position ?? this.last);
    // Entries with the former rules must merge as much as when they were first applied.
    index.mergeUpTo(isBounded ? checked : this.last);
    const deleted: number[] = [];
    for (const { state, previous } of changes) {
      if (previous > 0) deleted.push(previous);
      if (state.version > 0) continue;
      deleted.push(state.position);
      index.delete(state.key, state.position);
    }
    if (deleted.length > 0) meta.sizeBytes -= history.delete(deleted);
    authors.compact(deleted);
    pastLeases.delete(deleted);
    meta.forgottenPosition = checked;
    return true;
  }

  /** The first changes, up to the one whose previous row brings the deleted values to this size. */
  private upToBytes(changes: readonly Change[], maxBytes: number): readonly Change[] {
    if (maxBytes === Number.POSITIVE_INFINITY) return changes;
    const states = this.parts.history.states(changes.map(({ previous }) => previous));
    let bytes = 0;
    const end = changes.findIndex(({ previous }) => {
      bytes += states.get(previous)?.valueBytes ?? 0;
      return bytes >= maxBytes;
    });
    return end < 0 ? changes : changes.slice(0, end + 1);
  }

  private lastPosition(): number {
    const { meta, history } = this.parts;
    return history.firstPosition(meta.compactRevision, meta) - 1;
  }
}

/** A compaction waits until it can delete a tenth of what the store keeps, so that compactions are rare. */
const slackDivisor = 10;
/** Without a limit of the history's age, a compaction leaves no older rows to writes. */
const maxDeadAgeMs = 30 * 86_400_000;

export class AutoCompaction {
  private readonly parts: StoreParts;
  private readonly retentionNow: () => Retention;
  private readonly keepMs: number;
  private readonly savedRevision: (() => number | undefined) | undefined;
  /** The time of the first change after the compacted revision. It stays valid until the next compaction. */
  private first: { readonly compactRevision: number; readonly timeMs: number } | null = null;

  /**
   * A restore skips revision numbers, so the history can have far fewer revisions than their range suggests. This
   * records when a search last found it to be within the retention, so that most turns need no search.
   */
  private counted: { readonly revisions: number; readonly revision: number } | null = null;

  /** Whether a compaction has kept all that the retention's number of revisions asks for. */
  private routine: { readonly name: string; readonly isRoutine: boolean } | null = null;

  /** @param retention a function returns the present one, which can change */
  constructor(
    parts: StoreParts,
    retention: Retention | (() => Retention),
    savedRevision?: () => number | undefined,
    keepMs = Number.POSITIVE_INFINITY,
  ) {
    this.keepMs = keepMs;
    this.savedRevision = savedRevision;
    this.parts = parts;
    this.retentionNow = typeof retention === "function" ? retention : () => retention;
  }

  /** The limit that is due first. */
  private get retention(): Retention {
    const [first = { kind: "forever" }, second] = timedLimitsOf(this.retentionNow(), this.keepMs);
    return second === undefined || this.dueMsOf(first) !== null ? first : second;
  }

  /**
   * The highest revision to compact to, because the next backup needs the history from there on. Only a store that is
   * short of space compacts further (`SpareData`).
   */
  private get maxTarget(): number {
    return this.savedRevision?.() ?? Number.POSITIVE_INFINITY;
  }

  /** The time at which a compaction is due. Null if there is nothing to compact. */
  get dueMs(): number | null {
    return this.dueMsOf(this.retention);
  }

  private dueMsOf(retention: Retention): number | null {
    const { timeMs, compactRevision } = this.parts.meta;
    if (compactRevision >= this.maxTarget) return null;
    switch (retention.kind) {
      case "forever":
        return null;
      case "age": {
        const firstMs = this.firstChangeMs();
        return firstMs === null ? null : firstMs + retention.ageMs + Math.ceil(retention.ageMs / slackDivisor);
      }
      case "revisions":
        return this.exceeds(retention.revisions) ? timeMs : null;
    }
  }

  /**
   * Until when the rows of a small compaction can wait for writes that overwrite them. Null if they can't: a compaction
   * that has kept fewer revisions than the retention is meant to erase values or to free space. The others wait until
   * the oldest has the history's age, so no value stays longer than without any compaction.
   */
  get overwritesUntilMs(): number | null {
    const retention = this.retentionNow();
    if (retention.kind !== "revisions") return null;
    const { meta, history } = this.parts;
    const name = `${meta.compactRevision} ${retention.revisions}`;
    if (this.routine?.name !== name) {
      this.routine = { name, isRoutine: this.revisionBack(retention.revisions) >= meta.compactRevision };
    }
    const oldest = this.routine.isRoutine ? history.after(meta.forgottenPosition) : null;
    return oldest && oldest.time_ms + (retention.ageMs ?? maxDeadAgeMs);
  }

  /** The revision of the due compaction. */
  get target(): number {
    return Math.min(this.oldestRetained, this.maxTarget);
  }

  private get oldestRetained(): number {
    const { retention, dueMs } = this;
    const { meta, history } = this.parts;
    if (retention.kind === "revisions") return this.revisionBack(retention.revisions);
    const ageMs = retention.kind === "age" ? retention.ageMs : Number.POSITIVE_INFINITY;
    // The newest entry may be older than the time at which the compaction became due.
    return history.revisionAt(Math.max(meta.timeMs, dueMs ?? 0) - ageMs, meta);
  }

  /** Whether the history has so many revisions, and the slack. */
  private exceeds(revisions: number): boolean {
    const { revision, compactRevision } = this.parts.meta;
    const slack = Math.ceil(revisions / slackDivisor);
    if (revision - compactRevision <= revisions + slack) return false;
    if (this.counted?.revisions === revisions && revision < this.counted.revision + slack) return false;
    const isDue = this.revisionBack(revisions) - compactRevision > slack;
    this.counted = isDue ? null : { revisions, revision };
    return isDue;
  }

  /**
   * Returns the revision that is `count` revisions before the newest. A restore can skip far more numbers than that. If
   * they counted, the next compaction would delete the values that the restore has replaced. So a skip in which the
   * count would end is left out.
   */
  private revisionBack(count: number): number {
    const { meta, history } = this.parts;
    let target = meta.revision - count;
    while (target > meta.compactRevision) {
      const position = history.firstPosition(target, meta);
      const next = history.after(position - 1)?.revision ?? meta.revision + 1;
      if (next === target) break;
      target -= next - history.revisionBefore(position) - 1;
    }
    return target;
  }

  private firstChangeMs(): number | null {
    const { meta, history } = this.parts;
    const { revision, compactRevision } = meta;
    if (revision <= Math.max(compactRevision, 1)) return null;
    if (this.first?.compactRevision !== compactRevision) {
      const position = history.firstPosition(compactRevision + 1, meta);
      const row = history.after(position - 1);
      if (row === null) return null;
      this.first = { compactRevision, timeMs: row.time_ms };
    }
    return this.first.timeMs;
  }
}

/** Refuses a revision that the history does not have. */
export function refuseRevision(
  { revision: newest, compactRevision }: { readonly revision: number; readonly compactRevision: number },
  revision: number,
): StoreRefusal | null {
  if (revision > newest) return { reason: "future_revision" };
  return revision > 0 && revision < compactRevision ? { reason: "compacted", compactRevision } : null;
}
