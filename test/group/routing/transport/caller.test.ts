/** Tests when a late call counts as waiting in its caller's queue. */

import { expect, test, vi } from "vitest";
import { Backlog } from "../../../../src/group/routing/transport/caller.ts";
import { useVirtualTime } from "../../virtual-time.ts";

useVirtualTime();

test.each([
  ["an earlier call to another group was just answered", "other", 1600, 0, true],
  ["that call went to the same group", "own", 1600, 0, false],
  ["it began much later", "other", 600, 0, false],
  ["no answer has followed it", "other", 1600, 500, false],
])("a call has been open for 1.5 s, and %s", (_, group, tookMs, sinceMs, isQueued) => {
  const backlog = new Backlog();
  backlog.answered(group, Date.now() - tookMs);
  vi.advanceTimersByTime(sinceMs);
  expect(backlog.mayHold("own", Date.now() - 1500)).toBe(isQueued);
});
