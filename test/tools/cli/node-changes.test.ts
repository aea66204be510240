/** Tests that the commands which replace and recover nodes continue from any state of the members. */

import { expect, test } from "vitest";
import { nextReplacementChanges, successorIn } from "../../../src/tools/shared/node-changes.ts";
import { survivorsOf } from "../../../src/tools/cli/commands/recover.ts";
import { recoveryOf } from "../../../src/node/protocol/group-id.ts";
import { movesOutOf } from "../../../src/tools/cli/commands/replace.ts";
import type { Member, NodeState } from "../../../src/client/index.ts";

function member(id: string, region: string, more: Partial<Member> = {}): Member {
  return { id, role: "voter", promoting: false, location_hint: region, lag: 0, last_contact_ms: 5, ...more };
}

const [n1, n2, n3] = [member("n1", "weur"), member("n2", "enam"), member("n3", "eeur")];
const learner = (id: string, more: Partial<Member> = {}): Member =>
  member(id, id.slice(id.indexOf("-") + 1), { role: "learner", ...more });

test.each([
  ["adds a learner", [n2], [{ add: { id: "n2.2-wnam", role: "learner", location_hint: "wnam" } }]],
  ["waits for its data", [n2, learner("n2.2-wnam", { lag: 5000 })], []],
  ["waits for its response", [n2, learner("n2.2-wnam", { last_contact_ms: null })], []],
  ["swaps in one change", [n2, learner("n2.2-wnam")], [{ promote: "n2.2-wnam" }, { remove: "n2" }]],
  ["gives a learner's successor no vote", [{ ...n2, role: "learner" }, learner("n2.2-wnam")], [{ remove: "n2" }]],
  ["removes the learner of an earlier attempt", [n2, learner("n2.2-oc")], [{ remove: "n2.2-oc" }]],
  ["ends", [member("n2.2-wnam", "wnam")], null],
] as const)("a replacement %s", (_, others, changes) => {
  expect(nextReplacementChanges([n1, n3, ...others], n2, successorIn("n2", "wnam"))).toEqual(changes);
});

test("a replacement does not claim success if another change has removed the voter", () => {
  const members = [n1, n3, member("r1-enam", "enam"), learner("n2.2-wnam")];
  expect(() => nextReplacementChanges(members, n2, successorIn("n2", "wnam"))).toThrow("remove the learner n2.2-wnam");
});

test("each successor has an id that none of its predecessors had", () => {
  expect([successorIn("n2.2-apac-ne", "apac-ne").id, successorIn("n2.9", null).id]).toEqual(["n2.3-apac-ne", "n2.10"]);
});

test("the voters of a region spread over the others, and an interrupted move keeps its region", () => {
  const members = [n1, n2, member("n4", "enam")];
  const targets = (all: Member[]): string[] => movesOutOf(all, "enam", ["weur", "wnam", "oc"]).map(({ by }) => by.id);
  expect(targets(members)).toEqual(["n2.2-wnam", "n4.2-oc"]);
  expect(targets([...members, learner("n2.2-oc"), learner("n4.2-enam")])).toEqual(["n2.2-oc", "n4.2-wnam"]);
});

test("only a group without a majority has survivors, and a node that has lost its storage is none", () => {
  const node = (id: string, standing: string): NodeState => {
    return { id, member: "voter", location_hint: null, reachable: true, standing };
  };
  expect(survivorsOf({ nodes: [node("n1", "member"), node("n2", "member"), node("n3", "fenced")] })).toBeNull();
  expect(survivorsOf({ nodes: [node("n1", "fenced"), node("n2", "member"), node("n3", "fenced")] })).toEqual(["n2"]);
});

test("a group that was only created again does not count as recovered", () => {
  expect(["ab", "ab.70.70", "ab.90", "ab.90.70"].map(recoveryOf)).toEqual([null, null, 90, 90]);
});

test("a replacement has succeeded although a rival command has left its learner", () => {
  const members = [member("n1", "eeur"), learner("n2.2-oc"), member("n2.2-weur", "weur"), member("n3", "enam")];
  expect(nextReplacementChanges(members, member("n2", "weur"), { id: "n2.2-weur", region: "weur" })).toBeNull();
});
