/**
 * Follows the entries that this node has prepared, and makes their calls of bindings when they have taken effect.
 *
 * Suppose that a method writes a row and calls `env.QUEUE.send()`. The message must not leave unless the row commits,
 * and another leader can still replace the entry. So the leader keeps the call here, and `ClassMachine` reports each
 * applied entry. If that has the same bytes as the prepared one, its calls leave. Otherwise they are discarded, and the
 * instance of the class is dropped, because its fields describe writes that never took effect.
 */

import { equalBytes } from "../../support/bytes/compare.ts";
import type { CommittedCommand } from "../../node/state-machine.ts";
import type { ReplicatedClass } from "../base/replicated-class.ts";
import { thrownText } from "../base/thrown-text.ts";
import type { DeferredCall } from "../sandbox/deferred-calls.ts";
import type { Prepared } from "./command-preparer.ts";
import type { Journal } from "./journal.ts";

export class Proposals {
  /** The proposed commands that call bindings, by the index of their last entry. */
  private readonly proposed = new Map<number, Prepared>();
  /** The entries that this node has prepared and not applied yet, by their index. */
  private ownEntries = new Map<number, Uint8Array>();
  /** The calls of bindings whose commands are applied. */
  private readonly due: DeferredCall[] = [];
  private readonly object: ReplicatedClass;
  private readonly journal: Journal;

  constructor(object: ReplicatedClass, journal: Journal) {
    this.object = object;
    this.journal = journal;
  }

  /** Whether no prepared entry waits to be applied. */
  get isEmpty(): boolean {
    return this.ownEntries.size === 0;
  }

  /** Whether a command in `proposed` ends at this index. */
  has(index: number): boolean {
    return this.proposed.has(index);
  }

  /**
   * Replaces the previous batch with a newly prepared one.
   *
   * @param firstIndex the log index of the batch's first entry
   */
  replace(batch: readonly Prepared[], firstIndex: number): void {
    let index = firstIndex - 1;
    this.proposed.clear();
    for (const one of batch) {
      if (one.entries.length === 0) continue;
      index += one.entries.length;
      if (one.deferred.length > 0) this.proposed.set(index, one);
    }
    this.ownEntries = new Map(batch.flatMap(({ entries }) => entries).map((entry, at) => [firstIndex + at, entry]));
  }

  /** Call it before each entry is applied. Returns whether the entry ends a command in `proposed`. */
  applied(committed: CommittedCommand): boolean {
    this.noteEntry(committed);
    const own = this.proposed.get(committed.index);
    this.proposed.delete(committed.index);
    const last = own?.entries.at(-1);
    // Another leader can have replaced the entry.
    if (own === undefined || last === undefined || !equalBytes(last, committed.command)) return false;
    for (const call of own.deferred) this.due.push(call);
    return true;
  }

  /** Whether this is the last entry of the present batch. */
  endsBatch({ index, command }: CommittedCommand): boolean {
    const entry = this.ownEntries.has(index + 1) ? undefined : this.ownEntries.get(index);
    return entry !== undefined && equalBytes(entry, command);
  }

  /** Makes the calls of an entry that is committed, and not applied yet. */
  committed({ index, command }: CommittedCommand): void {
    const [own, entry] = [this.proposed.get(index), this.ownEntries.get(index)];
    // Another leader can have replaced the entry, and calls leave in the order of their entries.
    if (entry === undefined || !equalBytes(entry, command)) return;
    if ([...this.proposed].some(([earlier, { deferred }]) => earlier < index && deferred.length > 0)) return;
    this.journal.committed(index);
    if (own === undefined) return;
    this.proposed.set(index, { ...own, deferred: [] });
    this.release([...own.deferred]);
  }

  /** Makes the waiting calls of the applied entries, and then the given calls. */
  release(calls: DeferredCall[]): void {
    this.make(this.due);
    this.make(calls);
  }

  /** Makes only the given calls, and empties their list. */
  make(calls: DeferredCall[]): void {
    const errors = new Map<string, unknown>();
    for (const call of calls.splice(0)) {
      try {
        call.make(this.object.callQueue?.());
      } catch (error) {
        errors.set(thrownText(error), error);
        call.refuse(error as Error);
      }
    }
    for (const error of errors.values()) this.object.failed("a call of a binding", error);
  }

  private noteEntry({ index, command }: CommittedCommand): void {
    const [{ ownEntries }, { instances }] = [this, this.object];
    // Another leader can have replaced the entry, and an operator can have skipped the one before.
    const [next] = ownEntries;
    if (next?.[0] === index && equalBytes(next[1], command)) {
      ownEntries.delete(index);
      instances.rowsChanged(ownEntries.size === 0 ? "last" : "own");
    } else {
      ownEntries.clear();
      instances.rowsChanged("foreign");
    }
  }
}
