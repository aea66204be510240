/** Timeouts that adapt to measured round trips, and never fall below the configured ones. */

import { describe, expect, test } from "vitest";
import { RequestTimes } from "../../src/raft/request-times.ts";
import { RoundTrips } from "../../src/raft/round-trips.ts";
import { ElectionTiming } from "../../src/raft/timing.ts";
import { heartbeat, heartbeatReply } from "./build.ts";
import { TestNode } from "./test-node.ts";

const bounds = { heartbeatMs: 10, electionMinMs: 100, electionMaxMs: 200, electionLimitMs: 1_000 };

describe("the timing", () => {
  test.each([
    { roundTripMs: 1, min: 100, max: 200, heartbeat: 10 },
    { roundTripMs: 300, min: 600, max: 1_200, heartbeat: 60 },
    { roundTripMs: 60_000, min: 1_000, max: 2_000, heartbeat: 100 },
  ])(
    "for a round trip of $roundTripMs ms stays within its bounds and keeps its proportions",
    ({ roundTripMs, min, max, heartbeat: beat }) => {
      const timing = new ElectionTiming(bounds);
      timing.adaptTo(roundTripMs);
      expect(timing).toMatchObject({ electionMinMs: min, electionMaxMs: max, heartbeatMs: beat });
      timing.adaptTo(0);
      expect(timing).toMatchObject({ electionMinMs: 100, electionMaxMs: 200, heartbeatMs: 10 });
    },
  );

  test("stays as configured without a limit to adapt to", () => {
    const { electionLimitMs: _, ...fixed } = bounds;
    const timing = new ElectionTiming(fixed);
    timing.adaptTo(5_000);
    expect(timing).toMatchObject({ electionMinMs: 100, electionMaxMs: 200, heartbeatMs: 10 });
  });
});

describe("round trips", () => {
  test("are known for the latest 64 requests", () => {
    const times = new RequestTimes();
    for (let id = 1; id <= 65; id += 1) times.start(2 * id, id);
    expect([2, 3, 4, 130].map((id) => times.roundTripMs(id, 100))).toEqual([undefined, undefined, 98, 35]);
  });

  test("need a minimum of samples", () => {
    const trips = new RoundTrips();
    for (let count = 0; count < 15; count += 1) trips.add(500);
    expect(trips.p99Ms).toBe(0);
  });

  test("are measured by the 99th percentile of the latest samples", () => {
    const trips = new RoundTrips();
    for (let count = 0; count < 256; count += 1) trips.add(count < 2 ? 900 : 50);
    expect(trips.p99Ms, "two of 256 are less than one in a hundred").toBe(50);
    for (let count = 0; count < 16; count += 1) trips.add(700);
    expect(trips.p99Ms).toBe(700);
    for (let count = 0; count < 256; count += 1) trips.add(20);
    expect(trips.p99Ms).toBe(20);
  });

  test("are not decided by a stall among the first few", () => {
    const trips = new RoundTrips();
    for (let count = 0; count < 16; count += 1) trips.add(count < 2 ? 7000 : 50);
    expect(trips.p99Ms).toBe(50);
  });

  test("have a median that ignores some late replies, and soon follows a lasting change", () => {
    const trips = new RoundTrips();
    expect(trips.medianMs).toBe(0);
    for (let count = 0; count < 256; count += 1) trips.add(count % 4 === 0 ? 900 : 50);
    expect(trips.medianMs).toBe(50);
    for (let count = 0; count < 17; count += 1) trips.add(700);
    expect(trips.medianMs).toBe(700);
  });
});

test("a leader measures its followers, and they adopt its timing", () => {
  const options = { electionLimitMs: 1_000 };
  const leader = new TestNode({ options }).lead();
  for (let round = 1; round <= 32; round += 1) {
    leader.expire();
    leader.pass(90).receive(heartbeatReply({ term: 1, round }), heartbeatReply({ term: 1, round, from: "n3" }));
  }
  expect(leader.raft.timing.electionMinMs).toBe(180);
  const sent = leader.expire().find(({ type }) => type === "heartbeat");
  expect(sent).toMatchObject({ electionMinMs: 180 });
  const follower = new TestNode({ id: "n2", options });
  follower.receive(heartbeat({ term: 1, from: "n1", to: "n2", electionMinMs: 180 }));
  expect(follower.raft.timing.electionMinMs).toBe(180);
  follower.receive(heartbeat({ term: 1, from: "n1", to: "n2", electionMinMs: 5 }));
  expect(follower.raft.timing.electionMinMs).toBe(100);
});
