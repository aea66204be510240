/** Callers that wait for the node to come into some state. */

import { Waiters } from "../../../src/node/turn/waiters.ts";

import { expect, test } from "vitest";

test("a wait ends at the first turn after which it finds something", async () => {
  const waiters = new Waiters(1);
  const state: { found?: string } = {};
  const wait = waiters.waitUntil(() => state.found, 100);
  expect(waiters.deadlineMs).toBe(100);
  waiters.checkConditions(50);
  state.found = "it";
  waiters.checkConditions(60);
  expect(await wait).toBe("it");
  expect(waiters.deadlineMs).toBe(Number.POSITIVE_INFINITY);
});

test("a wait that finds something at once waits for no turn", async () => {
  const waiters = new Waiters(1);
  expect(await waiters.waitUntil(() => true, 0)).toBe(true);
  expect(waiters.deadlineMs).toBe(Number.POSITIVE_INFINITY);
});

test("a wait ends without anything when its time is over, and the others go on", async () => {
  const waiters = new Waiters(1);
  const short = waiters.waitUntil(() => undefined, 100);
  void waiters.waitUntil(() => undefined, 200);
  waiters.checkConditions(99);
  expect(waiters.deadlineMs).toBe(100);
  waiters.checkConditions(100);
  expect(await short).toBeUndefined();
  expect(waiters.deadlineMs).toBe(200);
});

test("what is found in the turn in which the time is over counts", async () => {
  const waiters = new Waiters(1);
  const state: { found?: true } = {};
  const wait = waiters.waitUntil(() => state.found, 100);
  state.found = true;
  waiters.checkConditions(100);
  expect(await wait).toBe(true);
});
