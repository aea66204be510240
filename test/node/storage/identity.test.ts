/** Tests that exactly the nodes with the same first configuration have the same group id. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  firstConfiguration,
  firstGroupId,
  foundedGroupId,
  foundingOf,
  newIdentity,
  recoveredGroupId,
  supersedes,
} from "../../../src/node/storage/identity.ts";
import type { MemberSpecification } from "../../../src/node/protocol/calls.ts";
import { epochOf } from "../../../src/node/protocol/membership.ts";

const members: readonly MemberSpecification[] = [
  { id: "n1", role: "voter", locationHint: "weur" },
  { id: "n2", role: "voter" },
  { id: "n3", role: "learner" },
  { id: "n4", role: "voter" },
];
const founding = {
  generation: 1_700_000_000,
  startMs: 1_700_000_000_123,
  voters: ["n1", "n2", "n4"],
  learners: ["n3"],
};

function groupId(group: string, list: readonly MemberSpecification[], node = "n1", chance = 0.5): string {
  return newIdentity({ group, node }, firstGroupId(group, firstConfiguration(list)), () => chance).groupId;
}

test("the first configuration has the listed nodes in their roles", () => {
  expect(firstConfiguration(members)).toMatchObject({ voters: ["n1", "n2", "n4"], learners: ["n3"] });
});

describe("the identity of a group", () => {
  test("is the same for all its nodes, whatever the order of the list and wherever they are", () => {
    const moved = members.toReversed().map(({ id, role }): MemberSpecification => ({ id, role, locationHint: "oc" }));
    expect(groupId("g", moved, "n4", 0.1)).toBe(groupId("g", members, "n1", 0.9));
  });

  test.each<[string, string, readonly MemberSpecification[]]>([
    ["another name", "h", members],
    ["a node less", "g", members.slice(1)],
    ["a node more", "g", [...members, { id: "n5", role: "voter" }]],
    ["another node", "g", [{ id: "n9", role: "voter" }, ...members.slice(1)]],
    ["another role", "g", [{ id: "n1", role: "learner" }, ...members.slice(1)]],
  ])("is another with %s", (_, group, list) => {
    expect(groupId(group, list)).not.toBe(groupId("g", members));
  });

  test("tells 20,000 groups apart", () => {
    const ids = new Set(Array.from({ length: 20_000 }, (_, number) => groupId(`group-${number}`, members)));
    expect(ids.size).toBe(20_000);
  });

  test("makes the later of two recoveries replace the earlier one, also within a second", () => {
    const recoveredAt = (ms: number, chance: number): string => recoveredGroupId("f00d", () => chance, ms);
    for (const [earlier, later] of [
      [1_000_000, 1_000_001],
      [1_000_015, 1_000_016],
      [1_000_255, 1_000_999],
      [1_000_999, 1_001_000],
    ] as const) {
      const ids = [recoveredAt(earlier, 0.9), recoveredAt(later, 0.1)] as const;
      expect([supersedes(ids[1], ids[0]), supersedes(ids[0], ids[1])]).toEqual([true, false]);
      expect(ids[1]).toMatch(/^[0-9a-f]{16}\.\d+$/);
    }
  });

  test("keeps its epoch in a recovery, and gives way to any later epoch", () => {
    const created = foundedGroupId("g", 1_700_000_000, founding);
    const recovered = recoveredGroupId(created, Math.random, 1_800_000_000_000);
    const formerRecovered = recoveredGroupId(groupId("g", members), Math.random, 1_900_000_000_000);
    expect([created, recovered, formerRecovered].map(epochOf)).toEqual([1_700_000_000, 1_700_000_000, 0]);
    expect([supersedes(recovered, created), supersedes(created, formerRecovered)]).toEqual([true, true]);
    expect(supersedes(formerRecovered, created)).toBe(false);
  });

  test("contains the founding of a group that replaces a deleted one, until a recovery", () => {
    const created = foundedGroupId("g", 1_700_000_000, founding);
    const read = (id: string): unknown =>
      foundingOf({ group: "g", node: "n1", groupId: id, storageId: "" }, firstConfiguration(members));
    expect(read(created)).toEqual(founding);
    expect([groupId("g", members), recoveredGroupId(created, () => 0.5, 0)].map(read)).toEqual([null, null]);
  });

  test("is what it was for groups that exist", () => {
    expect(groupId("default", members)).toBe("75868b1a97ba6a88");
  });
});

describe("the identity of a storage", () => {
  test("is drawn anew each time", () => {
    const numbers = [0.1, 0.2, 0.3, 0.4];
    const draw = (): string => newIdentity({ group: "g", node: "n1" }, "f00d", () => numbers.shift()!).storageId;
    expect(draw()).not.toBe(draw());
  });

  test("has sixteen digits, whatever was drawn", async () => {
    const chance = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true });
    await fc.assert(
      fc.property(chance, (drawn) => {
        const { storageId } = newIdentity({ group: "g", node: "n1" }, "f00d", () => drawn);
        expect(storageId).toMatch(/^[0-9a-f]{16}$/);
      }),
    );
  });
});
