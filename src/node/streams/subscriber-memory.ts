/**
 * Counts the requests of the WebSockets of one object, as a share of the isolate's memory.
 *
 * Each open WebSocket keeps its subscription's request in memory, and the nodes of one isolate can have many thousands.
 * So an object checks its share of the pool `sockets` before it accepts another.
 */

import { isolate, type MemoryBudget, type Share } from "../../support/memory/memory.ts";

/**
 * A request takes about this multiple of its length: the state machine keeps it decoded, and has its keys or topics in
 * an index.
 */
const requestCopies = 6;
/**
 * The share lapses after this time without an event. An object without events leaves memory after 10 s, and nothing
 * reports that. A timer that renews the share would keep the object there.
 */
const leaseMs = 15_000;

export class SubscriberMemory {
  private readonly budget: MemoryBudget;
  private readonly share: Share;

  constructor(object: string, budget = isolate.memory()) {
    this.budget = budget;
    this.share = budget.share("sockets", object);
  }

  fits({ length }: Uint8Array): boolean {
    return this.fitsBytes(requestCopies * length);
  }

  fitsBytes(bytes: number): boolean {
    return this.budget.usedBytes("sockets") + bytes <= this.budget.allowedBytes("sockets");
  }

  /** @param requestBytes negative for a socket that has closed */
  add(requestBytes: number): void {
    this.addBytes(requestCopies * requestBytes);
  }

  /** The sum stays at 0 or above, because a stream of commands can close, and subtract its bytes, after `clear`. */
  addBytes(bytes: number): void {
    this.share.hold(Math.max(0, this.share.bytes + bytes), leaseMs);
  }

  /** Called at each event of the object. */
  renew(): void {
    if (this.share.bytes > 0) this.add(0);
  }

  clear(): void {
    this.share.release();
  }
}
