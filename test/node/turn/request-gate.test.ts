/** Tests a node with more requests than it can answer in time. */

import { beforeEach, expect, test } from "vitest";
import { firstRequests } from "../../../src/node/turn/admission.ts";
import { TestNode, threeVoters } from "../host.ts";
import { Disk, encode } from "../word-list.ts";

const refusal = { done: false, code: "overloaded", ambiguous: false };
let node: TestNode;

beforeEach(() => {
  node = new TestNode(new Disk(threeVoters));
  node.lead();
});

function words(count: number): string[] {
  return Array.from({ length: count }, (_, position) => `w${position}`);
}

test("writes beyond the limit are refused at once, and do not enter the log", async () => {
  for (const word of words(firstRequests)) void node.propose(word);
  expect(await node.propose("refused")).toMatchObject(refusal);
  const batch = await node.driver.proposals.submit([encode("x"), encode("y")], node.nowMs + 1000, node.nowMs);
  expect(batch).toMatchObject([refusal, refusal]);
  node.flush();
  // The first entry is the leader's no-op.
  expect(node.driver.raft.log.lastIndex).toBe(1 + firstRequests);
});

test("reads beyond the limit are refused, and neither writes nor the node's own work are", async () => {
  const reads = words(firstRequests).map((word) => node.read(word));
  expect(await node.read("refused")).toMatchObject(refusal);
  const { driver, nowMs } = node;
  const others = [driver.reads.query(null, "linearizable", nowMs + 1000, nowMs), node.propose("a")];
  const change = driver.proposals.change(
    { changes: [{ type: "addLearner", id: "n4" }], transition: "auto" },
    nowMs + 1000,
    nowMs,
  );
  node.flush(nowMs);
  node.ack("n2", undefined, 1_000_000);
  const outcomes = await Promise.all([...reads, ...others, change]);
  expect(outcomes.every(({ done }) => done)).toBe(true);
});

test("a follower names the leader however many writes it gets", async () => {
  const follower = new TestNode(new Disk(threeVoters));
  const outcomes = await Promise.all(words(firstRequests + 1).map((word) => follower.propose(word)));
  expect(outcomes.every((outcome) => !outcome.done && outcome.code === "not_leader")).toBe(true);
});
