/** Tests the wait for another event in runtimes that differ from today's. */

import { expect, test, vi } from "vitest";
import { nextEvent } from "../../../src/support/platform/observed.ts";

const atOnce = () => Promise.resolve();
const later = () => new Promise<void>((resolve) => setImmediate(resolve));

test.each([
  ["blocking takes an event", later, later, 0],
  ["only a sync takes one", atOnce, later, 1],
  ["neither takes one", atOnce, atOnce, 1],
])("the wait outlasts all microtasks if %s", async (_, block, sync, syncs) => {
  const storage = { sync: vi.fn<typeof sync>(sync) };
  let microtasks = 0;
  const busy = (async () => {
    for (; microtasks < 10_000; microtasks += 1) await atOnce();
  })();
  await nextEvent({ blockConcurrencyWhile: block as never, storage });
  expect([microtasks, storage.sync.mock.calls.length]).toEqual([10_000, syncs]);
  await busy;
});
