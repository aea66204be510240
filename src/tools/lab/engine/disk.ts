/**
 * A node's stable storage in memory, from which it restarts.
 *
 * The disk also stands in for the state machine, whose state is simply the list of applied entries.
 */

import type { KnownTime, QuiescentState } from "../../../raft/cluster-time.ts";
import type { Configuration } from "../../../raft/configuration.ts";
import { entryBytes, type Entry, type HardState } from "../../../raft/entry.ts";
import type { LogReader } from "../../../raft/log.ts";
import type { Snapshot } from "../../../raft/message.ts";
import type { Ready, StoredState } from "../../../raft/ready.ts";

/** The state machine's part of each snapshot: all commands applied so far. */
export const snapshotStates = new WeakMap<Snapshot, readonly Entry[]>();

export class Disk implements LogReader {
  configuration: Configuration;
  quiescent: QuiescentState | false = false;
  time: KnownTime | undefined;
  hardState: HardState;
  /** All entries that the state machine has applied; entry `index` is at `index - 1`. */
  applied: Entry[] = [];
  /** The stored entries after the last compaction. */
  log: Entry[];
  private previous = { index: 0, term: 0, timeMs: 0 };

  constructor(
    configuration: Configuration,
    log: readonly Entry[] = [],
    hardState: HardState = { term: 0, vote: null },
  ) {
    this.configuration = configuration;
    this.log = [...log];
    this.hardState = hardState;
  }

  /** Returns the disk of a node whose log starts after a snapshot at `index`, of this term. */
  static behind(
    configuration: Configuration,
    { index, term }: { readonly index: number; readonly term: number },
  ): Disk {
    const disk = new Disk(configuration);
    const data = new Uint8Array(0);
    disk.applied = Array.from({ length: index }, (_, at) => ({ index: at + 1, term, kind: "noop", timeMs: 0, data }));
    disk.previous = { index, term, timeMs: 0 };
    return disk;
  }

  get stored(): StoredState {
    const { hardState, configuration, previous } = this;
    const log = {
      firstIndex: previous.index + 1,
      lastIndex: previous.index + this.log.length,
      previousTerm: previous.term,
      previousTimeMs: previous.timeMs,
      appliedIndex: this.applied.length,
    };
    return { quiescent: this.quiescent, hardState, configuration, log, ...(this.time && { time: this.time }) };
  }

  /** The whole log. Compacted entries are known from the applied ones. */
  get wholeLog(): readonly Entry[] {
    return [...this.applied.slice(0, this.previous.index), ...this.log];
  }

  /** Writes all that a turn has to save, in one transaction. */
  save({ hardState, snapshot, entries, committed, configuration, quiescent, time }: Ready): void {
    if (hardState !== null) this.hardState = hardState;
    if (snapshot !== null) this.restore(snapshot);
    const first = entries[0]?.index;
    if (first !== undefined) {
      const kept = first - 1 - this.previous.index;
      if (kept > this.log.length) throw new Error(`entry ${first} leaves a hole on the disk`);
      this.log.splice(kept, this.log.length, ...entries);
    }
    for (const entry of committed) {
      if (entry.index !== this.applied.length + 1) throw new Error(`entry ${entry.index} is applied out of order`);
      this.applied.push(entry);
    }
    if (configuration !== null) this.configuration = configuration;
    if (quiescent !== null) this.quiescent = quiescent;
    this.time = time ?? this.time;
  }

  /** Deletes entries up to `index`. */
  compactTo(index: number): void {
    const { term, timeMs } = this.at(index);
    this.log.splice(0, index - this.previous.index);
    this.previous = { index, term, timeMs };
  }

  term(index: number): number {
    return this.at(index).term;
  }

  entries(first: number, last: number, maxBytes: number): Entry[] {
    const found: Entry[] = [];
    let bytes = 0;
    for (let index = first; index <= last; index += 1) {
      const entry = this.at(index);
      bytes += entryBytes(entry);
      if (bytes > maxBytes && found.length > 0) break;
      found.push(entry);
    }
    return found;
  }

  private restore(snapshot: Snapshot): void {
    const { index, term, timeMs, configuration } = snapshot;
    const state = snapshotStates.get(snapshot);
    if (state?.length !== index) throw new Error(`no state comes with the snapshot at ${index}`);
    this.applied = [...state];
    this.log = [];
    this.previous = { index, term, timeMs };
    this.configuration = configuration;
  }

  private at(index: number): Entry {
    const entry = this.log[index - 1 - this.previous.index];
    if (entry === undefined) throw new Error(`the disk has no entry ${index}`);
    return entry;
  }
}
