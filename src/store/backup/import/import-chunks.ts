/**
 * Divides the keys of a dump into chunks, one command each.
 *
 * A chunk is one transaction of up to 100 keys, whose idempotency key includes the number of keys before it. A repeated
 * import divides the same dump in the same way, so the store recognizes the chunks that it has already applied. A
 * "window" is the set of chunks that are sent in one call to the leader.
 */

import { type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import { type Entry, firstWriteKeys } from "../format/entry.ts";

export interface ImportedEntry extends Entry {
  /** Whether it is written to the key and the group that it comes from. */
  readonly isInPlace: boolean;
  /**
   * What can stay of the key that the group already has. With `all`, the key equals this entry and is not written. With
   * `lease`, it is written but keeps its lease. If the field is missing, the key is written like a new key.
   */
  readonly keeps?: "all" | "lease";
}

/** The number of keys by outcome. */
export interface ImportCounts {
  created: number;
  replaced: number;
  /**
   * Existing keys that were left unchanged, because of the option `ifAbsent` or because the dump has no value for them.
   */
  skipped: number;
  /** Keys that are left out because their lifetime had ended, or is unknown. */
  expired: number;
  deleted: number;
}

/** Keys that one command writes, and that a repeated import writes with the same command. */
export interface Chunk {
  /** The number of keys before it. */
  readonly first: number;
  readonly entries: readonly ImportedEntry[];
  readonly bytes: number;
}

interface OpenChunk extends Chunk {
  readonly entries: ImportedEntry[];
  bytes: number;
}

/** The position of a key in its chunk. */
interface Slot {
  readonly chunk: OpenChunk;
  readonly at: number;
}

/**
 * The most keys and bytes of a chunk. A repeated import relies on getting the same chunks. So a later version of this
 * code that divides a dump in another way must use other idempotency keys.
 */
const chunkKeys = 100;
const chunkBytes = 256 * 1024;
/** The size of one call to the leader. The writes of other clients run between the calls. */
const windowKeys = firstWriteKeys;
const windowBytes = 1024 * 1024;

/** The chunks of the next call to the leader. */
export class ChunkWindow {
  private chunks: OpenChunk[] = [];
  private bytes = 0;
  private slots = new Map<KeyText, Slot>();
  private nextNumber = 0;

  /** Numbers the next keys from here on. The window must be empty. */
  numberFrom(first: number): void {
    this.nextNumber = first;
  }

  /** Adds an entry, or replaces an earlier value of its key. If the window is full, its chunks have to be written first. */
  add(entry: ImportedEntry): "added" | "replaced" | "full" {
    const key = latin1FromBytes(entry.key);
    const bytes = entry.key.length + (entry.value?.length ?? 0) + entry.metadata.length;
    const slot = this.slots.get(key);
    if (slot !== undefined) {
      // The commands of a call may overtake each other, so a key must not be in two of them.
      if (slot.chunk.bytes + bytes > chunkBytes) return "full";
      // An entry without a value must not replace a value that is not empty. Only the store can decide that, so the
      // earlier entry is written first.
      if (entry.lacksValue === true) return "full";
      slot.chunk.entries[slot.at] = entry;
      slot.chunk.bytes += bytes;
    } else {
      if (this.slots.size >= windowKeys || (this.slots.size > 0 && this.bytes + bytes > windowBytes)) return "full";
      this.slots.set(key, this.append(entry, bytes));
    }
    this.bytes += bytes;
    return slot === undefined ? "added" : "replaced";
  }

  /** Removes and returns all chunks. */
  take(): readonly Chunk[] {
    const { chunks } = this;
    this.chunks = [];
    this.bytes = 0;
    this.slots = new Map();
    return chunks;
  }

  private append(entry: ImportedEntry, bytes: number): Slot {
    const last = this.chunks.at(-1);
    const isFull = last === undefined || last.entries.length === chunkKeys || last.bytes + bytes > chunkBytes;
    const chunk = isFull ? { first: this.nextNumber, entries: [], bytes: 0 } : last;
    if (isFull) this.chunks.push(chunk);
    chunk.entries.push(entry);
    chunk.bytes += bytes;
    this.nextNumber += 1;
    return { chunk, at: chunk.entries.length - 1 };
  }
}
