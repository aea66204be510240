/** Tests how the built-in profiles and the tables of `RAFT_TIMINGS` combine. */

import { expect, test } from "vitest";
import { profiles, readTiming, routesWith, type TimingVariables } from "../../../src/support/settings/timing.ts";

const durations = { heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300 };

function inForce(env: TimingVariables): object {
  return {
    ...readTiming(env),
    quorumReads: routesWith(env, "quorumReads"),
    repeatWrites: routesWith(env, "repeatWrites"),
  };
}

test("the profiles differ only in durations", () => {
  const flagsOf = (timing: object) => Object.entries(timing).filter(([name]) => !name.endsWith("Ms"));
  expect(flagsOf(profiles.laptop)).toEqual(flagsOf(profiles.world));
});

test("a profile needs no table, and the default is world", () => {
  expect(inForce({})).toEqual(profiles.world);
  expect(inForce({ RAFT_PROFILE: "laptop", RAFT_TIMINGS: { world: durations } })).toEqual(profiles.laptop);
});

test("a table inherits nothing from the profile of its name", () => {
  const laptop = { ...durations, leaseReads: true, maxClockDriftMs: 5 };
  expect(inForce({ RAFT_PROFILE: "laptop", RAFT_TIMINGS: { laptop } })).toEqual({
    ...laptop,
    quorumReads: false,
    repeatWrites: false,
  });
});

test("a table that extends a profile changes only what it names", () => {
  const changes = { electionMinMs: 4000, quorumReads: false };
  expect(inForce({ RAFT_TIMINGS: { world: { extends: "world", ...changes } } })).toEqual({
    ...profiles.world,
    ...changes,
  });
});

test.each<[string, TimingVariables]>([
  ['RAFT_PROFILE = "toString" is unknown', { RAFT_PROFILE: "toString" }],
  ["RAFT_TIMINGS must be a table", { RAFT_TIMINGS: "{}" }],
  ["RAFT_TIMINGS.heartbeatMs must be a table", { RAFT_PROFILE: "world", RAFT_TIMINGS: durations }],
  ["RAFT_TIMINGS.wrold has no effect", { RAFT_TIMINGS: { wrold: durations } }],
  ["RAFT_TIMINGS.world.extends must be", { RAFT_TIMINGS: { world: { extends: "moon" } } }],
])("refuses with: %s", (message, env) => {
  expect(() => readTiming(env)).toThrow(message);
});
