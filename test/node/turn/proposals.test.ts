/** Tests commands that several calls propose in one sequence. */

import { expect, test } from "vitest";
import type { CommandSequence } from "../../../src/node/turn/proposals.ts";
import { settled, TestNode, threeVoters } from "../host.ts";
import { Disk, encode } from "../word-list.ts";

test("no command of a sequence is proposed after one that was refused during a transfer", async () => {
  const node = new TestNode(new Disk(threeVoters));
  node.lead();
  const sequence: CommandSequence = { refusal: null };
  const ends: string[] = [];
  const propose = async (word: string, ...shared: readonly CommandSequence[]): Promise<void> => {
    const [outcome] = await node.driver.proposals.submit([encode(word)], node.nowMs + 10_000, node.nowMs, ...shared);
    ends.push(`${word}: ${outcome?.done === true ? "done" : `${outcome?.code} ${outcome?.ambiguous}`}`);
  };
  node.driver.transfer("n3", node.nowMs);
  void propose("a", sequence);
  // The transfer fails, and the node leads on.
  while (node.driver.raft.leadership?.transferee !== null) {
    node.wakeAtDeadline();
    node.ack("n2");
  }
  void propose("b", sequence);
  void propose("c");
  node.flush();
  node.ack("n2");
  await settled();
  expect(ends).toEqual(["a: not_leader false", "b: not_leader false", "c: done"]);
  expect(node.machine.words()).toEqual(["c"]);
});
