/** Limits the streams from nodes that one client has for single watches, by their number and by the isolate's memory. */

import { isolate } from "../../../support/memory/memory.ts";

export const maxSingleStreams = 32;
/** This many streams of each client need no share of the isolate's memory, so no client has to wait for another. */
export const freeStreams = 4;
/**
 * The memory of one stream: the connection, the buffer of its reader, and a short message that waits for the client.
 */
export const streamBytes = 64 * 1024;

export class StreamSlots {
  private readonly share = isolate.memory().share("streams");
  private readonly holders = new Set<object>();
  private readonly waiting = new Map<object, () => void>();

  /** Returns false if no slot is free. */
  tryTake(holder: object): boolean {
    const count = this.holders.size + 1;
    if (count > maxSingleStreams || !this.share.fits(bytesOf(count))) return false;
    this.holders.add(holder);
    this.share.holdBeyond(0, bytesOf(count));
    return true;
  }

  /** Resolves when the holder has a slot, or has left. */
  async take(holder: object): Promise<void> {
    if (this.waiting.size === 0 && this.tryTake(holder)) return;
    await new Promise<void>((resolve) => this.waiting.set(holder, resolve));
  }

  /** Gives back the holder's slot, or ends its wait. */
  leave(holder: object): void {
    this.waiting.get(holder)?.();
    this.waiting.delete(holder);
    if (!this.holders.delete(holder)) return;
    for (const [next, proceed] of this.waiting) {
      if (!this.tryTake(next)) break;
      this.waiting.delete(next);
      proceed();
    }
    this.share.holdBeyond(0, bytesOf(this.holders.size));
  }
}

function bytesOf(streams: number): number {
  return (streams - freeStreams) * streamBytes;
}
