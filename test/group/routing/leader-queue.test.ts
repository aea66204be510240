/** Tests what an isolate takes for a queue at its leader. */

import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { LeaderQueue } from "../../../src/group/routing/leader-queue.ts";
import { transferMs } from "../../../src/tools/emulator/network/rules.ts";
import { useVirtualTime } from "../virtual-time.ts";

useVirtualTime();

const size = fc.constantFrom(100, 20_000, 60_000, 100_000, 400_000);
const call = fc.record({ afterMs: fc.nat(300), bytes: size, isRead: fc.boolean() });
const longestWrite = fc.record({ afterMs: fc.nat(300), bytes: fc.constant(1_000_000), isRead: fc.constant(false) });

test("no call waits because earlier ones were slow only for their size and distance", async () => {
  const routes = fc.integer({ min: 10, max: 300 });
  await fc.assert(
    fc.property(routes, fc.array(fc.oneof(call, longestWrite), { minLength: 20, maxLength: 40 }), (routeMs, calls) => {
      const queue = new LeaderQueue();
      for (const { afterMs, bytes, isRead } of calls) {
        vi.advanceTimersByTime(afterMs);
        const times = { timeoutMs: 10_000, endMs: Date.now() + 10_000, dueMs: 0, sentMs: Number.NaN };
        const place = { ...times, bytes: isRead ? 0 : bytes, crowd: 0 };
        expect(queue.ask(place, "n1", () => false)).toBe("now");
        setTimeout(() => queue.served(place, isRead ? bytes : 0), routeMs + transferMs(bytes, routeMs));
      }
      vi.runAllTimers();
    }),
  );
});
