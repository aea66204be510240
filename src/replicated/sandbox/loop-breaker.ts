/** Ends an instance whose code catches each refusal outside of a call and tries again, so that its isolate would get no further event. */

import { isInSameWorld } from "./deterministic-globals.ts";

/** About a second's worth. The rest of a large call that has failed can be refused thousands of times, and still end. */
const maxLateRefusals = 100_000;

/** Returns the function to call at each such refusal. @param abort ends the running code, which can't catch that */
export function loopBreaker(abort: (reason: string) => void): () => void {
  let refusals = 0;
  return () => {
    refusals += 1;
    // During a call the isolate would keep its globals.
    if (refusals < maxLateRefusals || isInSameWorld()) return;
    abort(`Code of the class was refused ${maxLateRefusals} times outside of a call. Use alarm() in place of a loop.`);
  };
}
