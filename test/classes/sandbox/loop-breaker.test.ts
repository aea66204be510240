/** Tests the end of an instance whose code is refused without end. */

import { expect, test, vi } from "vitest";
import { loopBreaker } from "../../../src/classes/sandbox/loop-breaker.ts";
import { RunTimers } from "../../../src/classes/sandbox/run-timers.ts";
import { enterSameWorld } from "../../../src/classes/sandbox/deterministic-globals.ts";

test("it ends after 100,000 refusals, but not while the globals are those of a call", () => {
  const abort = vi.fn<(reason: string) => void>();
  const refused = loopBreaker(abort);
  for (let count = 1; count < 100_000; count += 1) refused();
  const timers = new RunTimers({ progress: () => 0, yielded: () => {}, waits: () => {} });
  const leave = enterSameWorld({ timeMs: 0, seed: new Uint8Array(32) }, { timers, refused: () => {} });
  refused();
  leave();
  expect(abort).not.toHaveBeenCalled();
  refused();
  expect(abort).toHaveBeenCalledExactlyOnceWith(expect.stringContaining("alarm()"));
});
