/**
 * Lets one object of the isolate at a time have a method that awaits.
 *
 * All objects of an isolate share 128 MB. If many of them ran such a method at the same moment, each could keep
 * megabytes of changes in memory while it waits for its next event. So `Methods` takes this lock before the method, and
 * it is released once the record for the log is encoded.
 */

import { isolate } from "../../support/memory/memory.ts";
import type { Steps } from "../base/steps.ts";

/**
 * A waiting object takes the lock by force if no method has begun for this many events. A method needs only a few
 * events to end, so its holder must have been reset.
 */
const maxIdleEvents = 200;

interface Lock {
  holder: RunLock | null;
  /** How many methods have begun. */
  runs: number;
}

const locks = new WeakMap<object, Lock>();

/**
 * Other objects can run between the end of a method and the encoding of its changes and its result. The size of those
 * is not known beforehand, so a lock takes the place of a memory reservation. Its holder waits only for code, and never
 * for the network. The lock only limits memory, and no result depends on it.
 */
export class RunLock {
  private readonly lock: Lock;

  constructor() {
    const memory = isolate.memory();
    this.lock = locks.getOrInsert(memory, { holder: null, runs: 0 });
  }

  /** It polls, because the holder may be ended before it has woken anything. */
  *take(nextEvent: () => Promise<unknown>): Steps<void> {
    const { lock } = this;
    for (let idle = 0; lock.holder !== null && lock.holder !== this && idle < maxIdleEvents;) {
      const { runs } = lock;
      yield { event: nextEvent() };
      idle = lock.runs === runs ? idle + 1 : 0;
    }
    lock.holder = this;
    lock.runs += 1;
  }

  release(): void {
    if (this.lock.holder === this) this.lock.holder = null;
  }
}
