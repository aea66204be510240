/** How a node paces the pages of a snapshot that it sends, and takes late responses. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Peers, type PeersHost } from "../../../src/node/transport/peers.ts";
import type { SnapshotPage } from "../../../src/node/transport/snapshot-page.ts";
import { runtimeTimers, Scheduler } from "../../../src/node/turn/scheduler.ts";
import { plainTimers } from "../manual-timers.ts";

const part = { page: { bytes: new Uint8Array(1), done: false } } as SnapshotPage;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test("a page of a snapshot waits only if requests have arrived since the last one", async () => {
  const driver = { gate: { reads: { accepted: 0 }, writes: { accepted: 0 } }, partAnswered: () => {} };
  const sendPart = vi.fn(() => Promise.resolve({ result: "unreachable", detail: "" }));
  const scheduler = new Scheduler(runtimeTimers(plainTimers, () => 0));
  const host = {
    scheduler,
    environment: { calls: { sendPart } },
    events: { called: () => {} },
    driver,
    nowMs: () => 0,
  };
  const peers = new Peers(host as unknown as PeersHost);
  /** Whether the next page leaves as soon as the waiting events were handled. */
  const leavesAtOnce = async (): Promise<boolean> => {
    const before = sendPart.mock.calls.length;
    const sent = peers.sendPart("n2", part);
    await vi.advanceTimersByTimeAsync(0);
    const atOnce = sendPart.mock.calls.length > before;
    await vi.advanceTimersByTimeAsync(1000);
    await sent;
    return atOnce;
  };
  expect(await leavesAtOnce()).toBe(true);
  driver.gate.writes.accepted += 1;
  expect(await leavesAtOnce()).toBe(false);
  expect(await leavesAtOnce()).toBe(true);
});

test.for<[string, (peers: Peers) => Promise<unknown>]>([
  ["probe", (peers) => peers.probe("n2")],
  ["page", (peers) => peers.sendPart("n2", part)],
])("the response to a %s ends an instance that has lost its storage, and rejects nothing", async ([, send]) => {
  const lost = new Error("database has been closed");
  const fail = (): never => {
    throw lost;
  };
  const driver = { gate: { reads: { accepted: 0 }, writes: { accepted: 0 } }, abort: vi.fn<() => never>(fail) };
  const answer = Promise.resolve({ result: "ok" });
  const host = {
    scheduler: new Scheduler(runtimeTimers(plainTimers, () => 0)),
    environment: { calls: { call: () => answer, sendPart: () => answer } },
    events: { called: () => {} },
    capacity: { reclaim: fail },
    rules: 0,
    driver,
  };
  await Promise.all([send(new Peers(host as unknown as PeersHost)), vi.advanceTimersByTimeAsync(0)]);
  expect(driver.abort.mock.calls).toEqual([[lost]]);
});
