/** A store in memory, and a fake clock that skips the waits between its requests. */

import { setTimeout as reallyLater } from "node:timers/promises";
import { vi } from "vitest";
import type { Fetch } from "../../../src/client/index.ts";
import { TestWorker } from "../../group/test-worker.ts";

const worker = new TestWorker();
let openRequests = 0;
/** The store must not see the fake clock go back. */
let reachedMs = 0;

export const nextTurn = (): Promise<unknown> => new Promise((resolve) => setImmediate(resolve));
export const later = (ms: number): Promise<unknown> => new Promise((resolve) => setTimeout(resolve, ms));

export const fetch: Fetch = async (input, init) => {
  openRequests += 1;
  try {
    const response = await worker.send(init.method ?? "GET", input, init);
    return new Response(await response.text(), response);
  } finally {
    openRequests -= 1;
  }
};

/** Runs the clock until the work has ended. During requests it runs no faster than the real one, so a slow machine causes no timeout. */
export async function inFastTime<Result>(work: () => Promise<Result>): Promise<Result> {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"], now: Math.max(reachedMs, Date.now()) });
  const ended = work();
  const hasEnded = Promise.allSettled([ended]).then(() => true);
  for (let idleTurns = 0; (await Promise.race([hasEnded, nextTurn()])) !== true;) {
    idleTurns = openRequests === 0 ? idleTurns + 1 : 0;
    if (openRequests > 0) await reallyLater(1).then(() => vi.advanceTimersByTime(1));
    if (idleTurns < 2) continue;
    idleTurns = 0;
    vi.advanceTimersToNextTimer();
  }
  reachedMs = Date.now();
  vi.useRealTimers();
  return await ended;
}
