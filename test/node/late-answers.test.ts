/** A stopped node ignores late answers, because another node may be using its storage. */

import { beforeEach, expect, test } from "vitest";
import type { Env } from "../../src/support/settings/env.ts";
import { GroupMembership } from "../../src/node/membership/group-membership.ts";
import { join } from "../../src/node/membership/bootstrap.ts";
import { firstGroupId, newIdentity, recoveredGroupId } from "../../src/node/storage/identity.ts";
import { MembershipStorage } from "../../src/node/membership/membership-storage.ts";
import type { FrameRefusal } from "../../src/node/transport/frame.ts";
import { PeerCalls } from "../../src/node/transport/peer-calls.ts";
import { SqlNodeStorage } from "../../src/node/storage/sql-storage.ts";
import type { StoredNode } from "../../src/node/storage/storage.ts";
import { simpleConfiguration } from "../../src/raft/configuration.ts";
import { NodeSql } from "../harness/node-sql.ts";

const first = simpleConfiguration(["n1", "n2", "n3"]);

let sql: NodeSql;
let storage: SqlNodeStorage;
let membership: MembershipStorage;
let stored: StoredNode;
let calls: PeerCalls;
let settle: (response: Response) => void;

beforeEach(() => {
  sql = new NodeSql();
  openStorage();
  storage.create(newIdentity({ group: "g", node: "n1" }, firstGroupId("g", first)), first);
  membership.create(false, first);
  stored = storage.open()!;
  const fetch = (): Promise<Response> => new Promise((resolve) => (settle = resolve));
  const namespace = { getByName: () => ({ fetch }) } as unknown as Env["RAFT_NODE"];
  const belonging = new GroupMembership(membership, stored, {
    view: () => ({ term: 0, leads: false, leader: null, appliedIndex: 0 }),
    onRetired: () => {},
    onDeleted: () => {},
    invite: () => Promise.resolve(),
    listedHint: () => undefined,
  });
  calls = new PeerCalls(namespace, stored, belonging, 1000);
});

function openStorage(): void {
  storage = new SqlNodeStorage(sql, (work) => sql.transaction(work));
  membership = new MembershipStorage(sql);
}

/** The called peer refuses. */
function refuse(refusal: FrameRefusal): void {
  settle(new Response(JSON.stringify(refusal), { status: 421, headers: { "x-raft-node": "n2" } }));
}

test("a node that is recovered is not left behind by its own recovery", async () => {
  const call = calls.call("n2", []);
  calls.end();
  const groupId = recoveredGroupId(stored.identity.groupId, Math.random, Date.now());
  storage.saveGroupId(groupId);
  // Meanwhile n2 was added to the recovered group.
  refuse({ code: "other_group", message: "this node belongs to another group named g", groupId });
  expect(await call).toMatchObject({ result: "unreachable" });
  expect(membership.read().retirement).toBeNull();
});

test("a node that joins anew is not removed because the one before it was", async () => {
  const call = calls.call("n2", []);
  calls.end();
  for (const table of ["raft_state", "raft_log", "raft_membership", "raft_peers"]) sql.exec(`DROP TABLE ${table}`);
  openStorage();
  const { voters, learners } = first;
  const { groupId } = stored.identity;
  const request = {
    groupId,
    first: { voters, learners },
    storageIds: {},
    appliedIndex: 9,
    force: false,
    locationHint: null,
  };
  join({ storage, membership }, { group: "g", node: "n1" }, request);
  refuse({ code: "removed", message: "n1 is not a member of the group", appliedIndex: 9, leader: "n2", members: [] });
  expect(await call).toMatchObject({ result: "unreachable" });
  expect(membership.read()).toMatchObject({ joined: true, retirement: null });
});
