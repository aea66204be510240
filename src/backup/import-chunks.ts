/** Divides the keys of a dump into chunks, one command each. */

import { type KeyText, latin1FromBytes } from "../kv/store/key-text.ts";
import type { Entry } from "./entry.ts";

export interface ImportedEntry extends Entry {
  /** Whether it is written to the key and the group that it comes from. */
  readonly isInPlace: boolean;
  /** What that key still has of the entry. Missing: it is written as a new key would be. */
  readonly keeps?: "all" | "lease";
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

/** Where a key is in its chunk. */
interface Place {
  readonly chunk: OpenChunk;
  readonly at: number;
}

/**
 * The chunks are part of what a repeated import relies on. A later version of this code that divides a dump in another way
 * must use other idempotency keys.
 */
const chunkKeys = 100;
const chunkBytes = 256 * 1024;
/** One call to the leader has this much, so that other clients' writes come in between. */
const windowKeys = 500;
const windowBytes = 1024 * 1024;

/** The chunks of the next call to the leader. */
export class ChunkWindow {
  private chunks: OpenChunk[] = [];
  private bytes = 0;
  private places = new Map<KeyText, Place>();
  private nextNumber = 0;

  /** Numbers the next keys from here on. The window must be empty. */
  numberFrom(first: number): void {
    this.nextNumber = first;
  }

  /** Adds an entry, or replaces an earlier value of its key. If the window is full, its chunks have to be written first. */
  add(entry: ImportedEntry): "added" | "replaced" | "full" {
    const key = latin1FromBytes(entry.key);
    const bytes = entry.key.length + (entry.value?.length ?? 0) + entry.metadata.length;
    const place = this.places.get(key);
    if (place !== undefined) {
      // The commands of a call may overtake each other, so a key must not be in two of them.
      if (place.chunk.bytes + bytes > chunkBytes) return "full";
      place.chunk.entries[place.at] = entry;
      place.chunk.bytes += bytes;
    } else {
      if (this.places.size >= windowKeys || (this.places.size > 0 && this.bytes + bytes > windowBytes)) return "full";
      this.places.set(key, this.append(entry, bytes));
    }
    this.bytes += bytes;
    return place === undefined ? "added" : "replaced";
  }

  /** Removes and returns all chunks. */
  take(): readonly Chunk[] {
    const { chunks } = this;
    this.chunks = [];
    this.bytes = 0;
    this.places = new Map();
    return chunks;
  }

  private append(entry: ImportedEntry, bytes: number): Place {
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
