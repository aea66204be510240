/** Tracks the size and the age of a leader's uncommitted entries. */

import { entryBytes, type Entry } from "./entry.ts";

export class Uncommitted {
  private readonly entries: { readonly index: number; readonly bytes: number; readonly timeMs: number }[] = [];
  private bytes = 0;

  /** The stamp of the oldest entry; infinite for none. */
  get oldestMs(): number {
    return this.entries[0]?.timeMs ?? Number.POSITIVE_INFINITY;
  }

  add(entry: Entry): void {
    const bytes = entryBytes(entry);
    this.entries.push({ index: entry.index, bytes, timeMs: entry.timeMs });
    this.bytes += bytes;
  }

  /** Removes the entries up to a new commit index. */
  committed(index: number): void {
    const waiting = this.entries.findIndex((entry) => entry.index > index);
    for (const { bytes } of this.entries.splice(0, waiting < 0 ? this.entries.length : waiting)) this.bytes -= bytes;
  }

  /** Whether another command would exceed the limit. One command is always allowed, however large it is. */
  isFull(commandBytes: number, maxBytes: number): boolean {
    return this.bytes > 0 && this.bytes + commandBytes > maxBytes;
  }
}
