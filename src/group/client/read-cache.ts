/** Keeps the answers of reads in the isolate, within a limit of bytes. */

import { isolate } from "../../support/memory/memory.ts";
import type { NodeAnswer } from "../routing/transport/node-call.ts";

export interface CachedRead {
  readonly answer: NodeAnswer;
  /** The answer contains every write that was acknowledged before this time. */
  readonly freshAtMs: number;
  isRenewing?: boolean;
}

export const maxCacheBytes = 4 * 1024 * 1024;
/** Each request gets a copy, which no pool of memory counts. */
export const maxCachedAnswerBytes = 64 * 1024;
/** The objects of an entry, with its position. */
const entryBytes = 600;

export class ReadCache {
  /** The least recently used first. */
  private readonly entries = new Map<string, CachedRead>();
  private readonly share = isolate.memory().share("caches");
  private bytes = 0;

  get(name: string): CachedRead | undefined {
    const entry = this.entries.get(name);
    if (entry === undefined) return undefined;
    this.entries.delete(name);
    this.entries.set(name, entry);
    return entry;
  }

  set(name: string, answer: NodeAnswer, freshAtMs: number): void {
    this.delete(name);
    if (answer.body.length <= maxCachedAnswerBytes) {
      this.entries.set(name, { answer: copyOf(answer), freshAtMs });
      this.bytes += bytesOf(name, answer);
    }
    const maxBytes = Math.min(maxCacheBytes, this.share.allowanceBytes);
    for (const oldest of this.entries.keys()) {
      if (this.bytes <= maxBytes) break;
      this.delete(oldest);
    }
    this.share.hold(this.bytes, Number.POSITIVE_INFINITY);
  }

  private delete(name: string): void {
    const entry = this.entries.get(name);
    if (entry !== undefined) this.bytes -= bytesOf(name, entry.answer);
    this.entries.delete(name);
  }
}

/** A body may be a view of a larger buffer, and the values that a caller gets are views of the body. */
export function copyOf({ body, position }: NodeAnswer): NodeAnswer {
  return { body: new Uint8Array(body), position, ambiguous: false };
}

function bytesOf(name: string, { body }: NodeAnswer): number {
  return entryBytes + name.length + body.length;
}
