/** The limit on concurrent requests, against a simulated server with a manual clock. */

import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import { beforeEach, describe, expect, test } from "vitest";
import { Admission, firstRequests, minRequests, maxWaitMs } from "../../../src/node/turn/admission.ts";

const done: CallOutcome = { done: true, result: new Uint8Array(), index: 1 };
const timeout: CallOutcome = { done: false, code: "timeout", message: "", ambiguous: true };
const stepMs = 10;

let admission: Admission;
let nowMs: number;
let queue: { readonly sinceMs: number; readonly settle: (outcome: CallOutcome) => void }[];
/** How long each answered request has waited. */
let waitsMs: number[];

beforeEach(() => {
  admission = new Admission();
  nowMs = 0;
  queue = [];
  waitsMs = [];
});

function enqueue(): Promise<CallOutcome> {
  return new Promise((settle) => void queue.push({ sinceMs: nowMs, settle }));
}

/** Returns how many of the requests were refused. */
function arrive(count: number): number {
  let refused = 0;
  for (let each = 0; each < count; each += 1) {
    if (admission.refuses()) refused += 1;
    else admission.accept(enqueue(), nowMs);
  }
  return refused;
}

/** Answers the oldest requests. */
async function answer(count: number, outcome = done): Promise<void> {
  admission.passed(nowMs);
  for (const { sinceMs, settle } of queue.splice(0, count)) {
    waitsMs.push(nowMs - sinceMs);
    settle(outcome);
  }
  await Promise.resolve();
}

/** Lets clients send at one rate a second, and the server answer at another. Returns how many were refused. */
async function run(forMs: number, arriving: number, served: number): Promise<number> {
  let refused = 0;
  let [come, gone] = [0, 0];
  for (const endMs = nowMs + forMs; nowMs < endMs;) {
    nowMs += stepMs;
    come += (arriving * stepMs) / 1000;
    gone += (served * stepMs) / 1000;
    refused += arrive(Math.floor(come));
    await answer(Math.floor(gone));
    come %= 1;
    gone %= 1;
  }
  return refused;
}

describe("a server with four times the load that it can serve", () => {
  test.each([500, 1500, 6000])("answers %i a second, each within the limit", async (served) => {
    await run(5000, 4 * served, served);
    waitsMs = [];
    const refused = await run(5000, 4 * served, served);
    expect(waitsMs.length).toBeGreaterThanOrEqual(0.99 * 5 * served);
    expect(refused).toBeGreaterThan(0.99 * 15 * served);
    expect(Math.max(...waitsMs)).toBeLessThanOrEqual(1.2 * maxWaitMs);
  });

  test("follows its rate down and up again", async () => {
    await run(5000, 6000, 1500);
    await run(4000, 6000, 400);
    waitsMs = [];
    await run(2000, 6000, 400);
    expect(Math.max(...waitsMs)).toBeLessThanOrEqual(1.2 * maxWaitMs);
    await run(3000, 6000, 3000);
    waitsMs = [];
    await run(1000, 6000, 3000);
    expect(waitsMs.length).toBeGreaterThanOrEqual(2970);
  });
});

describe("nothing is refused", () => {
  test("below the rate of the server", async () => {
    expect(await run(10_000, 900, 1000)).toBe(0);
  });

  test("of a burst that the server answers in time", async () => {
    await run(2000, 5, 1000);
    expect(arrive(firstRequests)).toBe(0);
  });

  test("from a few clients, however slow the server is", async () => {
    for (let second = 0; second < 20; second += 1) {
      expect(arrive(minRequests)).toBe(0);
      nowMs += 3000;
      await answer(minRequests);
    }
  });

  test.each([done, timeout])("after an outage that others have waited for: %o", async (outcome) => {
    await run(2000, 400, 1000);
    arrive(500);
    nowMs += 10_000;
    await answer(500, outcome);
    expect(arrive(500)).toBe(0);
  });
});

test("after an overload, bursts that the server answers soon are accepted again", async () => {
  await run(5000, 1000, 50);
  await answer(queue.length);
  const refused: number[] = [];
  for (let burst = 0; burst < 5; burst += 1) {
    nowMs += 1000;
    refused.push(arrive(500));
    nowMs += 100;
    await answer(queue.length);
  }
  expect(refused[0]).toBeGreaterThan(0);
  expect(refused.at(-1)).toBe(0);
});

test("a request whose turn fails does not count any more", async () => {
  admission.accept(Promise.reject(new Error("the turn failed")), nowMs);
  await Promise.resolve();
  expect([arrive(firstRequests), arrive(1)]).toEqual([0, 1]);
});

test("an urgent request is accepted at any time, and does not count as refused", async () => {
  arrive(firstRequests);
  expect(admission.refuses(() => true)).toBe(false);
  expect(admission.refused).toBe(0);
  expect(admission.refuses(() => false)).toBe(true);
  expect(admission.refused).toBe(1);
});
