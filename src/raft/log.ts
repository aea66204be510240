/**
 * The replicated log: stored and unsaved entries, with the commit and the applied index.
 *
 * The core does no I/O, so `RaftLog` only keeps the latest entries in memory, and reads older ones through the host's
 * `LogReader`. It writes nothing: `Raft.ready` takes the unsaved and the committed entries from it, and passes them to
 * the host.
 */

import { assert } from "./assert.ts";
import { type ConfigurationChange, type Entry, entryBytes } from "./entry.ts";

/** Reads saved entries from storage. The log asks only for indexes that are saved and have not been replaced. */
export interface LogReader {
  term(index: number): number;
  /** Returns entries from `first` up to at most `last`: at least one, then as many as fit into `maxBytes`. */
  entries(first: number, last: number, maxBytes: number): Entry[];
}

/** The log in stable storage when a node starts. */
export interface StoredLog {
  /** The first stored entry; `lastIndex + 1` if there is none. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The term and the stamp of the entry before `firstIndex`; 0 at the start of the log. */
  readonly previousTerm: number;
  readonly previousTimeMs: number;
  /** The last entry that the state machine has applied. */
  readonly appliedIndex: number;
}

/** The last entry that a snapshot includes. */
export interface SnapshotPoint {
  readonly index: number;
  readonly term: number;
  readonly timeMs: number;
}

/** Returns how many of these committed entries can be applied now, from the first one on. */
export type ApplyLimit = (entries: readonly Entry[]) => number;

const all: ApplyLimit = ({ length }) => length;

/** How many bytes of the log are searched at a time. */
const scanBytes = 1024 * 1024;

export class RaftLog {
  /** While true, committed entries are not applied, except up to a change of the configuration (`Raft.suspend`). */
  isSuspended = false;
  /**
   * The newest rules that any committed entry has named. That entry may have left the log, so the host stores this
   * value.
   */
  committedRules = 0;
  private first: number;
  private previousTerm: number;
  private previousTimeMs: number;
  private readonly reader: LogReader;
  private readonly maxCachedBytes: number;
  /** The latest entries, in memory. They include all unsaved ones. */
  private tail: Entry[] = [];
  private tailFirst: number;
  private tailBytes = 0;
  /** See `cachedBytes`. */
  private heapBytes = 0;
  /** The last index that was returned to be saved and has not been replaced since. */
  private savedUpTo: number;
  private commit: number;
  private applied: number;
  /** The last configuration change that was committed since the start. 0 without one. */
  private committedChange = 0;
  /** See `hold`. */

  constructor(stored: StoredLog, reader: LogReader, maxCachedBytes: number) {
    assert(stored.appliedIndex >= stored.firstIndex - 1, "entries are missing between the state and the log");
    assert(stored.appliedIndex <= stored.lastIndex, "the state is ahead of the log");
    this.first = stored.firstIndex;
    this.previousTerm = stored.previousTerm;
    this.previousTimeMs = stored.previousTimeMs;
    this.reader = reader;
    this.maxCachedBytes = maxCachedBytes;
    this.tailFirst = stored.lastIndex + 1;
    this.savedUpTo = stored.lastIndex;
    this.commit = stored.appliedIndex;
    this.applied = stored.appliedIndex;
  }

  /** The first entry in the log; `lastIndex + 1` if there is none. */
  get firstIndex(): number {
    return this.first;
  }

  get lastIndex(): number {
    return this.tailFirst + this.tail.length - 1;
  }

  get lastTerm(): number {
    return this.term(this.lastIndex) ?? 0;
  }

  /** The stamp of an entry in the log, or of the one before its first; 0 at the start. */
  timeMs(index: number): number {
    return index < this.firstIndex ? this.previousTimeMs : (this.read(index, index, 0)[0]?.timeMs ?? 0);
  }

  /** The version of the rules in the last entry, or `committedRules` if the log is empty. */
  get lastRules(): number {
    if (this.lastIndex < this.firstIndex) return this.committedRules;
    return this.read(this.lastIndex, this.lastIndex, 0)[0]?.rules ?? 0;
  }

  get savedIndex(): number {
    return this.savedUpTo;
  }

  get commitIndex(): number {
    return this.commit;
  }

  /** The last committed entry, in the form of vote requests and replies. */
  get commitPoint(): { readonly commitIndex: number; readonly commitTerm: number } {
    return { commitIndex: this.commit, commitTerm: this.term(this.commit) ?? 0 };
  }

  get appliedIndex(): number {
    return this.applied;
  }

  /** The term of an entry; undefined if it is not in the log. */
  term(index: number): number | undefined {
    if (index === this.firstIndex - 1) return this.previousTerm;
    if (index < this.firstIndex || index > this.lastIndex) return undefined;
    return index >= this.tailFirst ? this.tail[index - this.tailFirst]?.term : this.reader.term(index);
  }

  /** Returns entries from `first` up to at most `last`: at least one, then as many as fit into `maxBytes`, or fewer. */
  read(first: number, last: number, maxBytes: number): readonly Entry[] {
    assert(first >= this.firstIndex && first <= last && last <= this.lastIndex, `no entries ${first}..${last}`);
    if (first < this.tailFirst) return this.reader.entries(first, Math.min(last, this.tailFirst - 1), maxBytes);
    const from = first - this.tailFirst;
    const limit = last - this.tailFirst + 1;
    let to = from;
    let bytes = 0;
    for (; to < limit; to += 1) {
      const entry = this.tail[to];
      assert(entry !== undefined, "an entry is missing in memory");
      bytes += entryBytes(entry);
      if (bytes > maxBytes && to > from) break;
    }
    return this.tail.slice(from, to);
  }

  /**
   * Whether a candidate's log is at least as up to date as this one (Raft paper, figure 2, RequestVote rule 2; section
   * 5.4.1).
   */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex);
  }

  /** Appends entries, and replaces all existing ones from the first one's index on. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    assert(first.index > this.commit, `entry ${first.index} is committed and can't be replaced`);
    assert(first.index <= this.lastIndex + 1, `entry ${first.index} would leave a gap`);
    this.truncateFrom(first.index);
    for (const entry of entries) {
      assert(entry.index === this.lastIndex + 1, "entries must follow one another");
      this.heapBytes += heapBytesOf(entry, this.tail.at(-1));
      this.tail.push(entry);
      this.tailBytes += entryBytes(entry);
    }
  }

  /**
   * Adds a leader's entries. Existing ones are deleted only if they conflict, so that a delayed or repeated message
   * deletes nothing (Raft paper, figure 2, AppendEntries rules 3 and 4).
   */
  merge(entries: readonly Entry[]): void {
    const at = entries.findIndex((entry) => this.term(entry.index) !== entry.term);
    if (at >= 0) this.append(at === 0 ? entries : entries.slice(at));
  }

  /**
   * Returns the last entry up to `index` whose term is at most `term`. The logs of leader and follower may match there.
   */
  lastAtMost(index: number, term: number): { readonly index: number; readonly term: number } {
    // The entry was deleted by compaction, so it may match.
    if (index < this.firstIndex - 1) return { index, term };
    for (let at = Math.min(index, this.lastIndex); at >= this.firstIndex; at -= 1) {
      const found = this.term(at) ?? 0;
      if (found <= term) return { index: at, term: found };
    }
    return { index: this.firstIndex - 1, term: this.previousTerm };
  }

  /** Advances the commit index. It never decreases. */
  commitTo(index: number): void {
    assert(index <= this.lastIndex, `entry ${index} can't be committed: the log ends at ${this.lastIndex}`);
    for (let first = this.commit + 1; first <= index;) {
      const read = this.read(first, index, scanBytes);
      for (const entry of read) if (entry.change !== undefined) this.committedChange = entry.index;
      first += read.length;
    }
    this.commit = Math.max(this.commit, index);
  }

  /**
   * Returns the entries to save. From then on they count as saved. They replace all stored entries from the first one's
   * index on.
   */
  takeUnsaved(): readonly Entry[] {
    // Entries returned earlier are stored by now.
    this.evict();
    const unsaved = this.tail.slice(this.savedUpTo + 1 - this.tailFirst);
    this.savedUpTo = this.lastIndex;
    return unsaved;
  }

  /**
   * Returns committed entries to apply. From then on they count as applied. A batch ends with a configuration change,
   * because the entries after it are applied under the new configuration.
   *
   * @param countOf returns how many of these entries can be applied now, from the first one on
   */
  takeCommitted(maxBytes: number, countOf: ApplyLimit = all): readonly Entry[] {
    if (!this.hasWork) return [];
    const read = this.read(this.applied + 1, this.commit, maxBytes);
    const change = read.findIndex((entry) => entry.kind === "configuration");
    const ready = change < 0 ? read : read.slice(0, change + 1);
    const committed = ready.slice(0, countOf(ready));
    this.applied += committed.length;
    return committed;
  }

  /** Whether there are committed entries to apply. */
  get hasWork(): boolean {
    return this.isSuspended ? this.hasUnappliedChange : this.applied < this.commit;
  }

  get hasUnappliedChange(): boolean {
    return this.committedChange > this.applied;
  }

  /** Returns the configuration changes up to `last` that are not applied yet, in order. */
  unappliedChanges(last: number): readonly ConfigurationChange[] {
    const changes: ConfigurationChange[] = [];
    for (let first = this.applied + 1; first <= last;) {
      const read = this.read(first, last, scanBytes);
      for (const { change } of read) if (change !== undefined) changes.push(change);
      first += read.length;
    }
    return changes;
  }

  /** Deletes entries up to `index`, which must be applied (Raft paper, section 7). */
  compactTo(index: number): void {
    assert(index <= this.applied, `entry ${index} is not applied and can't be deleted`);
    if (index < this.first) return;
    this.previousTimeMs = this.timeMs(index);
    this.previousTerm = this.term(index) ?? 0;
    this.first = index + 1;
    const cached = Math.min(Math.max(0, this.first - this.tailFirst), this.tail.length);
    for (const entry of this.tail.splice(0, cached)) this.tailBytes -= entryBytes(entry);
    this.tailFirst = Math.max(this.tailFirst, this.first);
    if (cached > 0) this.measure();
  }

  /** Replaces the log by a snapshot, which must be ahead of the commit index. */
  restore({ index, term, timeMs }: SnapshotPoint): void {
    assert(index > this.commit, `a snapshot at ${index} would replace committed entries`);
    this.tail = [];
    this.tailBytes = 0;
    this.heapBytes = 0;
    this.tailFirst = index + 1;
    this.first = index + 1;
    this.previousTerm = term;
    this.previousTimeMs = timeMs;
    this.savedUpTo = index;
    this.commit = index;
    this.applied = index;
  }

  /** Counts the entries up to `index` as applied, because the state of a snapshot includes them. Deletes none. */
  appliedBySnapshot(index: number): void {
    assert(index >= this.applied, `a snapshot at ${index} would undo applied entries`);
    this.commitTo(index);
    this.applied = index;
  }

  /** About how much memory the latest entries take, with the buffers that their data are part of. */
  get cachedBytes(): number {
    return this.heapBytes;
  }

  /**
   * Removes committed entries from memory until the rest takes at most this much. That includes unapplied ones, because a follower
   * can store entries faster than it applies them. Call it when all returned entries are stored.
   */
  trimCache(maxBytes: number): void {
    let kept = this.tail.length;
    for (let bytes = 0; kept > 0; kept -= 1) {
      bytes += heapBytesOf(this.tail[kept - 1] as Entry, this.tail[kept]);
      if (bytes > maxBytes) break;
    }
    this.dropOldest(Math.min(kept, Math.min(this.savedUpTo, this.commit) - this.tailFirst + 1));
  }

  private truncateFrom(index: number): void {
    if (index > this.lastIndex) return;
    const kept = Math.max(0, index - this.tailFirst);
    for (const entry of this.tail.slice(kept)) this.tailBytes -= entryBytes(entry);
    this.tail.length = kept;
    this.measure();
    this.tailFirst = Math.min(this.tailFirst, index);
    this.savedUpTo = Math.min(this.savedUpTo, index - 1);
  }

  /** Removes saved entries from memory, down to half of the limit, so that this is rarely needed. */
  private evict(): void {
    if (this.tailBytes <= this.maxCachedBytes) return;
    let count = 0;
    for (let bytes = this.tailBytes; count < this.evictable && bytes > this.maxCachedBytes / 2; count += 1) {
      const entry = this.tail[count];
      assert(entry !== undefined, "an entry is missing in memory");
      bytes -= entryBytes(entry);
    }
    this.dropOldest(count);
  }

  /** The number of entries in memory that are no longer needed there. */
  private get evictable(): number {
    return Math.min(this.savedUpTo, this.isSuspended ? this.commit : this.applied) - this.tailFirst + 1;
  }

  private dropOldest(count: number): void {
    if (count <= 0) return;
    for (const entry of this.tail.splice(0, count)) this.tailBytes -= entryBytes(entry);
    this.tailFirst += count;
    this.measure();
  }

  private measure(): void {
    this.heapBytes = this.tail.reduce((sum, entry, at) => sum + heapBytesOf(entry, this.tail[at - 1]), 0);
  }
}

/** The objects of an entry, and what others remember about it. */
const entryHeapBytes = 256;

/** The data of entries that arrived together are views on one buffer, which stays in memory while one of them does. */
function heapBytesOf({ data }: Entry, neighbour: Entry | undefined): number {
  return entryHeapBytes + (data.buffer === neighbour?.data.buffer ? 0 : data.buffer.byteLength);
}
