/** Tests the warnings about settings with which a local cluster starts. */

import { expect, test } from "vitest";
import { warnOfSettings } from "../../../src/tools/local/start-messages.ts";

const durations = { heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300 };

test.each([
  [{ RAFT_JURISDICTON: "eu" }, "RAFT_JURISDICTON is unknown"],
  [{ raft_profile: "world" }, "raft_profile is unknown"],
  [{ RAFT_OPEN: "true" }, 'RAFT_OPEN must be "loopback"'],
  [{ RAFT_COUNT_REQUESTS: "yes" }, "RAFT_COUNT_REQUESTS must be true or false"],
  [{ RAFT_ALERT_WEBHOOK: "secret" }, "RAFT_ALERT_WEBHOOK must be a URL"],
  [{ RAFT_BACKUP_PLAN: { keepDay: 3 } }, "RAFT_BACKUP_PLAN.keepDay is unknown"],
  [{ RAFT_JWT: { isuer: "x" } }, "isuer is unknown"],
  [{ RAFT_TIMINGS: { wrold: durations } }, "RAFT_TIMINGS.wrold has no effect"],
  [{ RAFT_TIMINGS: { world: { extends: "world", heartbeatMs: 1 } } }, "RAFT_TIMINGS.world needs"],
  [{ RAFT_TIMINGS: { laptop: durations } }, "RAFT_TIMINGS.laptop lacks keepLeader, quorumReads, repeatWrites"],
  [{ RAFT_TIMINGS: { world: { extends: "world", keepLeader: false, leaseReads: true } } }, "has leaseReads"],
  [{ RAFT_PROFILE: "laptop" }, "depose healthy leaders"],
])("%j is named", (variables, text) => {
  expect(warnOfSettings(variables)).toEqual([expect.stringContaining(text)]);
});

test("right settings, bindings and the application's variables get no warning", () => {
  const timings = { laptop: { extends: "laptop", heartbeatMs: 60 } };
  expect(warnOfSettings({ RAFT_TIMINGS: timings, RAFT_URL: "x", RAFT_OWN: new Map(), COLOUR: "red" })).toEqual([]);
});
