/** Validation of the timing, the log limits and the history limit in wrangler.toml. */

import { describe, expect, test } from "vitest";
import { readLogLimits, readRepair } from "../../../src/support/settings/env.ts";
import { readHistoryLimit, retentionOf } from "../../../src/store/model/retention.ts";
import { readTiming } from "../../../src/support/settings/timing.ts";

const timing = { heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300 };

function read(more: object): object {
  return readTiming({ RAFT_PROFILE: "test", RAFT_TIMINGS: { test: { ...timing, ...more } } });
}

describe("a timing", () => {
  test("is selected by the profile", () => {
    const RAFT_TIMINGS = { one: timing, other: { ...timing, heartbeatMs: 20 } };
    expect(readTiming({ RAFT_PROFILE: "other", RAFT_TIMINGS })).toEqual({ ...timing, heartbeatMs: 20 });
    expect(() => readTiming({ RAFT_PROFILE: "none", RAFT_TIMINGS })).toThrow('RAFT_PROFILE = "none"');
  });

  test("may limit its adaptation, and enable quiescence", () => {
    expect(read({ electionLimitMs: 1000, idleAfterMs: 300 })).toEqual({
      ...timing,
      electionLimitMs: 1000,
      idleAfterMs: 300,
    });
  });

  test.each<[string, object, string]>([
    ["no heartbeat", { heartbeatMs: undefined }, "RAFT_TIMINGS.test needs heartbeatMs"],
    ["a heartbeat that is too slow", { heartbeatMs: 76 }, "2 * heartbeatMs <= electionMinMs"],
    ["an empty range", { electionMaxMs: 150 }, "electionMinMs < electionMaxMs"],
    ["a limit below the least timeout", { electionLimitMs: 149 }, "electionLimitMs must be at least 150 milliseconds"],
    ["quiescence before elections", { idleAfterMs: 299 }, "idleAfterMs must be at least 300 milliseconds"],
  ])("with %s is refused", (_, more, message) => {
    expect(() => read(more)).toThrow(message);
  });
});

describe("lease reads", () => {
  test("are off unless the timing turns them on", () => {
    expect(read({})).toEqual(timing);
    expect(read({ leaseReads: false, maxClockDriftMs: 5 })).toEqual(timing);
    expect(read({ leaseReads: true, maxClockDriftMs: 5 })).toEqual({ ...timing, leaseReads: true, maxClockDriftMs: 5 });
  });

  test("trust clocks within a tenth of the election timeout unless another bound is given", () => {
    expect(read({ leaseReads: true })).toMatchObject({ leaseReads: true, maxClockDriftMs: 15 });
    expect(read({ leaseReads: true, maxClockDriftMs: 0 })).toMatchObject({ maxClockDriftMs: 0 });
  });

  test.each<[string, object, string]>([
    ["a word", { leaseReads: "yes" }, "RAFT_TIMINGS.test.leaseReads must be true or false"],
    ["a text as the bound", { leaseReads: true, maxClockDriftMs: "5" }, "maxClockDriftMs must be at least 0"],
    ["a bound below 0", { leaseReads: true, maxClockDriftMs: -1 }, "at least 0 and less than 100"],
    ["a bound that leaves no lease", { leaseReads: true, maxClockDriftMs: 100 }, "(electionMinMs - heartbeatMs)"],
    ["an invalid bound, even while they are off", { maxClockDriftMs: 150 }, "maxClockDriftMs must be at least 0"],
  ])("are refused with %s", (_, more, message) => {
    expect(() => read(more)).toThrow(message);
  });
});

describe("the limits of the log", () => {
  test("are the defaults if RAFT_LOG is missing", () => {
    expect(readLogLimits({})).toEqual({});
  });

  test("replace the defaults by name", () => {
    const given = { keepEntries: 10, keepBytes: 20, maxEntries: 30, maxBytes: 40, maxPageBytes: 50, cutIdleMs: 60 };
    expect(readLogLimits({ RAFT_LOG: given })).toEqual(given);
    expect(readLogLimits({ RAFT_LOG: { maxBytes: 5 } })).toEqual({ maxBytes: 5 });
  });

  test.each([
    ["a text", "short", "RAFT_LOG must be a table"],
    ["a list", [], "RAFT_LOG must be a table"],
    ["an unknown name", { keep: 5 }, "RAFT_LOG.keep is unknown. Use keepEntries"],
    ["a text for a number", { keepEntries: "5" }, "RAFT_LOG.keepEntries must be a whole number"],
    ["zero", { maxBytes: 0 }, "RAFT_LOG.maxBytes must be a whole number of at least 1"],
    ["a fraction", { maxBytes: 1.5 }, "RAFT_LOG.maxBytes must be a whole number"],
  ])("with %s are refused", (_, given, message) => {
    expect(() => readLogLimits({ RAFT_LOG: given })).toThrow(message);
  });
});

describe("the limit of the history", () => {
  test("is an age or a number of revisions, and none by default", () => {
    expect(readHistoryLimit({})).toEqual({ kind: "forever" });
    expect(readHistoryLimit({ RAFT_HISTORY: {} })).toEqual({ kind: "forever" });
    expect(readHistoryLimit({ RAFT_HISTORY: { keepMs: 3_600_000 } })).toEqual({ kind: "age", ageMs: 3_600_000 });
    expect(readHistoryLimit({ RAFT_HISTORY: { keepRevisions: 10 } })).toEqual({ kind: "revisions", revisions: 10 });
  });

  test("of a group replaces the deployment's, but keeps the age of one that has both limits", () => {
    const both = readHistoryLimit({ RAFT_HISTORY: { keepRevisions: 10, keepMs: 5 } });
    expect(both).toEqual({ kind: "revisions", revisions: 10, ageMs: 5 });
    expect(retentionOf({ keepRevisions: 20 }, both)).toEqual({ kind: "revisions", revisions: 20, ageMs: 5 });
    expect(retentionOf({ keepMs: 7 }, both)).toEqual({
      kind: "revisions",
      revisions: Number.MAX_SAFE_INTEGER,
      ageMs: 7,
    });
    expect(retentionOf({ keepRevisions: 20 }, { kind: "age", ageMs: 5 })).toEqual({ kind: "revisions", revisions: 20 });
    expect(retentionOf({ keepMs: 7 }, { kind: "revisions", revisions: 10 })).toEqual({ kind: "age", ageMs: 7 });
  });

  test.each<[string, unknown, string]>([
    ["a number", 5, "RAFT_HISTORY must be a table"],
    ["an unknown name", { keep: 5 }, "RAFT_HISTORY.keep is unknown. Use keepRevisions, keepMs"],
    ["zero", { keepMs: 0 }, "RAFT_HISTORY.keepMs must be a whole number of at least 1"],
    ["a text", { keepRevisions: "5" }, "RAFT_HISTORY.keepRevisions must be a whole number"],
  ])("with %s is refused", (_, given, message) => {
    expect(() => readHistoryLimit({ RAFT_HISTORY: given })).toThrow(message);
  });
});

test("an unknown field of a timing has no effect", () => {
  expect(read({ leaseRead: true })).toEqual(read({}));
});

test.each([
  [{ RAFT_REPAIR: true }, "RAFT_REPAIR must be a table"],
  [{ RAFT_REPAIR: { after: 5 } }, "RAFT_REPAIR.after is unknown"],
  [{ RAFT_REPAIR: { afterMs: 30 } }, "at least 1000"],
  [{ RAFT_REPAIR: { spareRegions: ["mars"] } }, "a list of some of wnam"],
  [{ RAFT_REPAIR: { spareRegions: ["enam"] }, RAFT_JURISDICTION: "eu" }, "weur, eeur, because RAFT_JURISDICTION is eu"],
])("the repair setting %j is refused", (env, message) => {
  expect(() => readRepair(env)).toThrow(message);
});
