/**
 * Keeps the retries of a long write out of the log while an earlier attempt is uncommitted.
 *
 * Suppose that a large write takes longer to commit than the Worker waits for one attempt. Each retry would append the
 * same megabyte again, and delay the commit further. So `Proposals` lets a retry wait for the entry of the earlier
 * attempt, or at least until that entry is committed. A write is long if its command exceeds `shortBytes`, or if it has
 * several commands.
 */

import { equalBytes } from "../../support/bytes/compare.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import type { ApplierDriver } from "./applier.ts";
import { shortBytes } from "./command-pace.ts";

/** The `CommandSequence` of one attempt. */
interface Sequence {
  readonly write?: string | undefined;
  readonly isSingle?: boolean;
}

const maxLongWrites = 256;

/** This only limits load: `WriteAttempts` has already decided that each of these attempts is safe. */
export class UncommittedAttempts {
  private readonly driver: Pick<ApplierDriver, "raft" | "waiters">;
  private readonly isQueued: (write: string) => boolean;
  /** The last entry of each recent write that has a long command or several. */
  private readonly longWrites = new BoundedMap<string, { index: number; sequence: Sequence }>(maxLongWrites);

  constructor(driver: UncommittedAttempts["driver"], isQueued: (write: string) => boolean) {
    this.driver = driver;
    this.isQueued = isQueued;
  }

  proposed(command: Uint8Array, sequence: Sequence, index: number): void {
    const { write, isSingle } = sequence;
    if (write === undefined) return;
    if (command.length > shortBytes || isSingle !== true) this.longWrites.set(write, { index, sequence });
    else this.longWrites.delete(write);
  }

  /**
   * Returns the index of an uncommitted attempt of the same command whose caller has given up. A repetition waits for that entry: a
   * second one would add to the load that has delayed the first.
   */
  abandonedEntry(command: Uint8Array, { write, isSingle }: Sequence): number | null {
    const index = write === undefined || isSingle !== true ? undefined : this.longWrites.get(write)?.index;
    if (write === undefined || index === undefined || this.isQueued(write)) return null;
    const { log, term } = this.driver.raft;
    if (index <= log.commitIndex || log.term(index) !== term || this.driver.waiters.awaits(index, term)) return null;
    const [entry] = log.read(index, index, Number.POSITIVE_INFINITY);
    return entry !== undefined && equalBytes(entry.data, command) ? index : null;
  }

  /** Whether this attempt must wait. Retries would otherwise pile up in the log faster than a slow majority stores them. */
  precede(sequence: Sequence): boolean {
    const last = sequence.write === undefined ? undefined : this.longWrites.get(sequence.write);
    const { log, term } = this.driver.raft;
    return (
      last !== undefined && last.sequence !== sequence && last.index > log.commitIndex && log.term(last.index) === term
    );
  }
}
