/** Counts what a method has written while it awaits, because other objects of the isolate run theirs meanwhile. */

import { isolate } from "../support/memory.ts";
import type { Steps } from "./steps.ts";

const freeBytes = 64 * 1024;
/** The clock jumps by all the time for which the code has run. */
const maxHeldMs = 60_000;
/** A method needs a few events to end. If nothing changes in so many, the objects that hold the memory have been reset. */
const maxIdleEvents = 200;
/** All these shares have the same one, and no node has this name. */
const owner = "running methods";

export class RunMemory {
  private readonly budget = isolate.memory();
  private readonly share = this.budget.share("written", owner);

  /**
   * Call it right before the code runs, because nothing tells how much it will write. A command that holds memory never waits, so the
   * others wait only for code, and never for the network.
   */
  *waitForOthers(nextEvent: () => Promise<unknown>): Steps<void> {
    const { budget, share } = this;
    for (let idle = 0; share.bytes === 0 && budget.load("written") >= 1;) {
      const before = budget.usedBytes("written");
      yield { event: nextEvent() };
      idle = budget.usedBytes("written") === before ? idle + 1 : 0;
      if (idle >= maxIdleEvents) budget.dropAll(owner);
    }
  }

  hold(bytes: number): void {
    if (bytes > freeBytes) this.share.hold(bytes, maxHeldMs);
  }

  release(): void {
    this.share.release();
  }
}
