/** Tests that the WebSockets of all objects of an isolate share one part of its memory. */

import { expect, onTestFinished, test, vi } from "vitest";
import { SubscriberMemory } from "../../../src/node/streams/subscriber-memory.ts";
import { MemoryBudget } from "../../../src/support/memory/memory.ts";

test("long requests of one object leave no room for another, until one closes or the object leaves memory", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const budget = new MemoryBudget();
  const [one, other] = [new SubscriberMemory("one", budget), new SubscriberMemory("other", budget)];
  const request = new Uint8Array(14_000);
  let open = 0;
  for (; one.fits(request); open += 1) one.add(request.length);
  expect([open, other.fits(request)]).toEqual([399, false]);
  one.add(-request.length);
  expect(other.fits(request)).toBe(true);
  one.add(request.length);
  vi.advanceTimersByTime(20_000);
  expect(other.fits(request)).toBe(true);
  one.renew();
  expect(other.fits(request)).toBe(false);
});
