/** Tests the end of a node's pause while its clock stands. */

import { expect, onTestFinished, test, vi } from "vitest";
import { crashes } from "../../../src/node/capacity/crash-history.ts";
import { Node } from "../../../src/node/node.ts";
import { SmallGroup } from "./small-group.ts";
import { epochMs } from "./timeline.ts";

test("a pause that an alarm has ended does not begin again", async () => {
  const group = new SmallGroup(100_000_000);
  const { system } = group;
  const pauses = vi.spyOn(Node.prototype, "startPause");
  onTestFinished(() => pauses.mockRestore());
  try {
    await group.ask("PUT", "kv/a", "1");
    const object = group.object(group.follower);
    const { nowMs } = system.timeline;
    object.crash();
    for (let count = 0; count < 2; count += 1) crashes.record(object.name, "failed", epochMs + nowMs);
    object.stands.push({ fromMs: nowMs, untilMs: nowMs + 4000 });
    await system.pass(3000);
    expect(pauses).toHaveBeenCalledTimes(1);
    expect(object.node?.isPaused).toBe(false);
  } finally {
    system.close();
  }
});
