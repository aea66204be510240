/** Tests what `npm start` prints about a group. */

import { expect, test } from "vitest";
import type { ClusterStatus } from "../../../src/tools/local/cluster-status.ts";
import { describeNodes, warnOfEvenVoters } from "../../../src/tools/local/start-messages.ts";

type Node = ClusterStatus["nodes"][number];

const node = (id: string, about: Partial<Node> = {}): Node => ({
  id,
  member: "voter",
  reachable: true,
  standing: "member",
  ...about,
});

function group(...nodes: Node[]): ClusterStatus {
  return { leader: null, term: null, nodes };
}

test("an even number of voters gets a warning", () => {
  const nodes = ["n1", "n2", "n3", "n4", "n5", "n6"].map((id) => node(id));
  const warnings = nodes.map((_, position) => warnOfEvenVoters(group(...nodes.slice(0, position + 1))));
  expect(warnings).toEqual([
    null,
    "Warning: 2 voters tolerate no failure, the same as 1. Choose an odd number.",
    null,
    "Warning: 4 voters tolerate 1 failure, the same as 3. Choose an odd number.",
    null,
    "Warning: 6 voters tolerate 2 failures, the same as 5. Choose an odd number.",
  ]);
});

test("learners do not count", () => {
  expect(warnOfEvenVoters(group(node("n1"), node("n2", { member: "learner" })))).toBeNull();
});

test("nodes without a leader are described", () => {
  const { standing: _, ...silent } = node("n2", { reachable: false, reason: "no response within 1000 ms" });
  expect(describeNodes(group(node("n1"), silent, node("n3", { standing: "fenced", reason: "it is new" })))).toEqual([
    "n1 responds, but finds no majority",
    "n2 does not respond: no response within 1000 ms",
    "n3 is fenced: it is new",
  ]);
});
