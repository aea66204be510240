/**
 * Counts the decoded arguments of a batch, because other objects of the isolate decode theirs while its methods await.
 *
 * All objects of an isolate share its memory, and decoded arguments can be many times larger than their command. So
 * `CommandPreparer` reserves a share of the isolate's memory budget before it runs a batch with long commands, and
 * delays the batch while other objects have taken that budget.
 */

import { isolate, memoryLimitBytes } from "../../support/memory/memory.ts";

/** Decoded arguments that consist of small objects take up to this many times their encoded length. */
const copies = 40;
const freeLength = 4096;
/** The largest reservation. It excludes other large batches. */
const maxBytes = memoryLimitBytes / 4;
const maxReservedMs = 10_000;

function bytesFor(length: number): number {
  return length <= freeLength ? 0 : Math.min(copies * length, maxBytes);
}

export class DecodedMemory {
  private share = isolate.memory().share("decoded");
  /** Whether this object has waited since its last batch. */
  private hasWaited = false;

  /**
   * Returns null if arguments of this encoded length fit now. Otherwise ask again after the promise. No memory stays
   * reserved until then, because the callers may have given up.
   */
  waitFor(length: number): Promise<void> | null {
    const bytes = bytesFor(length);
    if (bytes === 0) return null;
    // Shares wait in the order of their creation.
    if (!this.hasWaited) this.share = isolate.memory().share("decoded");
    const { share } = this;
    if (share.fits(bytes) && (this.hasWaited || !share.isWanted)) return null;
    this.hasWaited = true;
    return share.take(bytes, maxReservedMs).then(() => share.release());
  }

  hold(length: number): void {
    this.hasWaited = false;
    if (length > freeLength) this.share.hold(bytesFor(length), maxReservedMs);
  }

  release(): void {
    this.share.release();
  }
}
