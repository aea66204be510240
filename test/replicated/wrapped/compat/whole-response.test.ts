/** Tests when the body of a class that can't wait counts as a stream. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { Unfinished } from "../../../../src/replicated/base/replicated-class.ts";
import { readResponse } from "../../../../src/replicated/wrapped/compat/whole-response.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Reads a body whose bytes arrive one by one. Returns the response or the error's text, and how long the node was held. */
async function read(length: number, everyMs: number, endless = { lastMs: -Infinity }) {
  let left = length;
  const body = new ReadableStream({
    pull: async (controller) => {
      await new Promise((resolve) => setTimeout(resolve, everyMs));
      controller.enqueue(new Uint8Array(1));
      if ((left -= 1) === 0) controller.close();
    },
  });
  const startMs = Date.now();
  const { finish } = readResponse(new Response(body), () => {}, expect.unreachable, endless, startMs) as Unfinished;
  const result = Promise.resolve(finish())
    .catch(String)
    .then((outcome) => ({ outcome, ms: Date.now() - startMs }));
  await vi.advanceTimersByTimeAsync(1000);
  return await result;
}

test("a complete body arrives although a slow machine takes 200 ms for its chunks", async () => {
  expect(await read(20, 10)).toMatchObject({ outcome: { body: new Uint8Array(20) } });
});

test.for([
  ["stands still", 10_000, 50],
  ["never ends", 10, 500],
] as const)("a body that %s is refused, so that the node can go on", async ([, everyMs, limitMs]) => {
  const { outcome, ms } = await read(Infinity, everyMs);
  expect(outcome).toContain("can't stream its response");
  expect(ms).toBe(limitMs);
});

test("after a body that never ends, further ones hold the node for 100 ms, until ten seconds have passed", async () => {
  const [endless, heldMs] = [{ lastMs: -Infinity }, [] as number[]];
  // Each begins a second after the one before.
  for (let count = 0; count < 11; count += 1) heldMs.push((await read(Infinity, 10, endless)).ms);
  expect(heldMs).toEqual([500, ...Array.from({ length: 9 }, () => 100), 500]);
});
