/** Tests that a caller learns of settings with which no node could start. */

import { expect, test } from "vitest";
import { accessSettingsOf } from "../../../src/store/service/store-target.ts";
import type { Env } from "../../../src/support/settings/env.ts";

const world = { heartbeatMs: 500, electionMinMs: 2500, electionMaxMs: 5000, idleAfterMs: 1000 };

test.each([
  ["idleAfterMs", { RAFT_PROFILE: "world", RAFT_TIMINGS: { world } }],
  ["wrold", { RAFT_PROFILE: "wrold", RAFT_TIMINGS: { world } }],
  ["RAFT_LOG.keep", { RAFT_LOG: { keep: 1 } }],
  ["RAFT_HISTORY.keep", { RAFT_HISTORY: { keep: 1 } }],
  ["RAFT_STORE.max", { RAFT_STORE: { max: 1 } }],
])("the error names %s", (name, env) => {
  const error = { code: "misconfigured", message: expect.stringContaining(name) as unknown };
  expect(() => accessSettingsOf(env as Env)).toThrow(expect.objectContaining(error));
});
