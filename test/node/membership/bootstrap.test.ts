/** Tests how objects become nodes of a group. */

import { describe, expect, test } from "vitest";
import { decideJoin, type ExistingNode, joinRefusal, join } from "../../../src/node/membership/bootstrap.ts";
import { MembershipStorage } from "../../../src/node/membership/membership-storage.ts";
import type { JoinRequest } from "../../../src/node/protocol/membership.ts";
import { simpleConfiguration } from "../../../src/raft/configuration.ts";
import { SqlNodeStorage } from "../../../src/node/storage/sql-storage.ts";
import { NodeSql } from "../../harness/node-sql.ts";

const three = simpleConfiguration(["n1", "n2", "n3"]);
describe("a node that is asked to join", () => {
  const request: JoinRequest = {
    groupId: "f00d",
    first: { voters: ["n1", "n2", "n3"], learners: [] },
    storageIds: { n1: "storage of n1" },
    appliedIndex: 50,
    force: false,
    locationHint: null,
  };

  test("begins where the group began, with what is known of its members", () => {
    const sql = new NodeSql();
    const storage = new SqlNodeStorage(sql, (work) => sql.transaction(work));
    const membership = new MembershipStorage(sql);
    join({ storage, membership }, { group: "g", node: "n4" }, request);
    const stored = storage.open()!;
    expect(stored.identity).toMatchObject({ group: "g", node: "n4", groupId: "f00d" });
    expect(stored.identity.storageId).toMatch(/^[0-9a-f]{16}$/);
    expect(stored.configuration).toEqual(three);
    expect(stored.log.lastIndex).toBe(0);
    expect(membership.read()).toEqual({ joined: true, firstConfiguration: three, admitted: false, retirement: null });
    expect(membership.peers().get("n1")).toBe("storage of n1");
  });

  const held: ExistingNode = { groupId: "f00d", standing: "member", appliedIndex: 40, lastIndex: 60 };
  test.each<[string, string, Partial<ExistingNode>, boolean]>([
    ["waits already, for the same group", "keep", { standing: "joining", appliedIndex: 0 }, false],
    ["was removed", "replace", { standing: "removed", appliedIndex: 50 }, false],
    [
      "was added and removed while the request was on its way",
      "knows more",
      { standing: "removed", appliedIndex: 51 },
      true,
    ],
    ["was removed from another group", "replace", { standing: "removed", groupId: "beef", appliedIndex: 51 }, false],
    ["was fenced", "replace", { standing: "fenced", appliedIndex: 0, lastIndex: 0 }, false],
    ["was left behind by a recovery", "replace", { standing: "superseded", groupId: "dead" }, false],
    ["believes to be a member, but the caller knows more", "replace", {}, false],
    ["knows more than the caller", "knows more", { appliedIndex: 50 }, true],
    ["holds data of another group", "other group", { groupId: "beef" }, false],
    ["holds data of another group, which may go", "replace", { groupId: "beef" }, true],
    [
      "belongs to another group that holds nothing",
      "replace",
      { groupId: "beef", appliedIndex: 0, lastIndex: 0 },
      false,
    ],
  ])("and %s: %s", (_, claim, more, force) => {
    expect(decideJoin({ ...held, ...more }, { ...request, force })).toBe(claim);
  });

  test.each<[string, Partial<ExistingNode>]>([
    ["a member", {}],
    ["one that waits to be made a member", { standing: "joining", appliedIndex: 0, lastIndex: 0 }],
    ["one that left", { standing: "removed" }],
  ])("hazard-37 by a leader from before a recovery keeps its storage, force or not: %s", (_, more) => {
    const recovered = { ...held, ...more, groupId: "0123.2" };
    for (const force of [false, true]) {
      for (const groupId of ["f00d", "ffff.1", "0122.2"]) {
        expect(decideJoin(recovered, { ...request, groupId, force })).toBe("later group");
      }
      expect(decideJoin(recovered, { ...request, groupId: "0122.3", force: true })).toBe("replace");
    }
  });

  test("is told to use force only where that helps", () => {
    expect(joinRefusal("other group", "n4")).toContain("force=true");
    expect(joinRefusal("knows more", "n4")).not.toContain("force");
    expect(joinRefusal("later group", "n4")).not.toContain("force");
  });
});
