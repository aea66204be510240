/**
 * Sums up which commands had no effect on this node, because `apply` threw or they were skipped.
 *
 * Every check compares the sums, so nodes that disagree about a throw differ in any part of the state. Two sums can be
 * compared if they began at the same index. A node that can't continue its sum begins a new one, and later takes over
 * that of the majority.
 */

import { Checksum } from "../../support/bytes/checksum.ts";
import { encodeText } from "../../support/bytes/records.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import type { EntryId } from "../base/skips.ts";
import type { FailureSum } from "./note.ts";

/** The stored form. */
export interface TallyRecord extends FailureSum {
  /** The last entry that it covers. 0.10.0 applies entries without counting them. */
  readonly index: number;
  /** The entry that a check has to cover: the last command without effect, or any entry while the sum is new. */
  readonly dueIndex: number;
  /** Set until a check has given this sum the origin of the others. */
  readonly isNew?: true | undefined;
}

const maxRecent = 1024;

export class FailureTally {
  record: TallyRecord;
  /** The terms of the latest commands without effect, by index. It has all of those after `knownAfter`. */
  private readonly recent = new BoundedMap<number, number>(maxRecent);
  private knownAfter: number;

  constructor(stored: TallyRecord | undefined, stateIndex: number) {
    const fresh = { origin: stateIndex, value: 0, index: stateIndex, dueIndex: stateIndex };
    this.record = stored?.index === stateIndex ? stored : { ...fresh, ...(stateIndex > 0 && { isNew: true }) };
    this.knownAfter = stateIndex;
  }

  get sum(): FailureSum {
    return { origin: this.record.origin, value: this.record.value };
  }

  /** Returns `dueIndex`. A snapshot can begin a sum at an entry that a check has covered, and that sum needs one too. */
  dueAfter(reported: FailureSum | undefined): number {
    const { dueIndex, origin, isNew } = this.record;
    return isNew === true && reported?.origin !== origin ? dueIndex + 1 : dueIndex;
  }

  count({ index, term }: EntryId): void {
    const hash = new Checksum();
    hash.add(encodeText(String(index)));
    const { value, dueIndex } = this.record;
    this.record = { ...this.record, value: (value + hash.value) >>> 0, dueIndex: Math.max(dueIndex, index) };
    if (this.recent.size === maxRecent) this.knownAfter = this.recent.keys().next().value ?? index;
    this.recent.set(index, term);
  }

  reached(index: number): void {
    this.record = { ...this.record, index, ...(this.record.isNew && { dueIndex: index }) };
  }

  /** Continues with the majority's sum. @param own this node's sum at the same entry */
  adopt(agreed: FailureSum, own: FailureSum): void {
    const value = (this.record.value - own.value + agreed.value) >>> 0;
    this.record = { ...this.record, origin: agreed.origin, value, isNew: undefined };
  }

  /** Returns the term of a command that is known to have had no effect. */
  termOfFailed(index: number): number | undefined {
    return this.recent.get(index);
  }

  /** Whether an applied command is known to have taken effect. */
  hasSucceeded(index: number): boolean {
    return index > this.knownAfter && !this.recent.has(index);
  }
}
