/** Tests a Worker whose variable `RAFT_NODE` names its own export, as `withStore` sets it. */

import { env } from "cloudflare:workers";
import { expect, test } from "vitest";
import { deploymentOf } from "../../../src/store/backup/archive/deployment.ts";
import { type Env, inJurisdiction } from "../../../src/support/settings/env.ts";

const bound = env as unknown as Env;
const named = (RAFT_NODE: string): Env => ({ ...bound, RAFT_NODE }) as unknown as Env;

test("the export has the same nodes as the binding, so the Worker keeps its data and backups", () => {
  const idIn = (one: Env): string => inJurisdiction(one).RAFT_NODE.idFromName("default/n1").toString();
  expect(idIn(named("KeyValueNode"))).toBe(idIn(bound));
  expect(deploymentOf(named("KeyValueNode"))).toBe(deploymentOf(bound));
});

test("the name of a missing export is reported", () => {
  expect(() => inJurisdiction(named("Missing"))).toThrow("RAFT_NODE names Missing");
});
