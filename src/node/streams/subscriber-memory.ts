/** Counts the requests of the WebSockets of one object, as a share of the isolate's memory. */

import { isolate, type MemoryBudget, type Share } from "../../support/memory.ts";

/** A state machine holds a request decoded, and its keys or topics in an index. */
const requestCopies = 6;
/** An object without events leaves memory after 10 s, and nothing reports that. A timer would keep it there. */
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

  /** A stream of commands can close after `clear`. */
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
