/**
 * Ends an instance whose code catches each refusal outside of a call and tries again, so that its isolate would get no
 * further event.
 *
 * Suppose that a constructor starts `while (true) { try { await poll(); } catch {} }`. Outside of a call, the library
 * refuses each use of the storage at once. The loop then consists of microtasks alone, and never lets Raft or any other
 * object of the isolate run. So `ClassHost` counts those refusals, and aborts the Durable Object when there are too
 * many.
 */

import { isInSameWorld } from "./deterministic-globals.ts";

/**
 * About as many refusals as a loop causes in a second. The limit is high, because the rest of a large call that has
 * failed can be refused thousands of times, and still end.
 */
const maxLateRefusals = 100_000;

/** Returns the function to call at each such refusal. @param abort ends the running code, which can't catch that */
export function loopBreaker(abort: (reason: string) => void): () => void {
  let refusals = 0;
  return () => {
    refusals += 1;
    // An abort during a call would leave the isolate with the replaced globals.
    if (refusals < maxLateRefusals || isInSameWorld()) return;
    abort(`Code of the class was refused ${maxLateRefusals} times outside of a call. Use alarm() in place of a loop.`);
  };
}
