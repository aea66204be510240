/** Tests readers that take nothing for longer than a node waits for them. */

import { afterEach, expect, test, vi } from "vitest";
import { reset } from "../../../src/tools/local/plugin-reset.ts";
import { maxUntakenMs } from "../../../src/node/protocol/stream.ts";
import { patience } from "../../harness/patience.ts";
import { NumberGroup } from "./number-node.ts";
import { steady, type TestGroup } from "./test-group.ts";
import { openStream } from "./test-stream.ts";

afterEach(async () => {
  vi.restoreAllMocks();
  await reset();
});

/** Sets the clock of the test and the nodes forward until the node has no subscriber. */
async function pauseUntilDropped(group: TestGroup, id: string): Promise<void> {
  const now = Date.now.bind(Date);
  let aheadMs = 0;
  vi.spyOn(Date, "now").mockImplementation(() => now() + aheadMs);
  const isDropped = async (): Promise<void> => {
    aheadMs += maxUntakenMs / 10;
    expect(await group.metric(id, "durable_raft_subscribers")).toBe(0);
  };
  await vi.waitFor(isDropped, patience);
}

test("a node ends the response of a reader that takes nothing, and the reader learns that messages may be missing", async () => {
  const group = new NumberGroup(steady);
  const { id } = await group.leader();
  const stream = await openStream(group, id, { from: 1 });
  for (let number = 0; number < 3; number += 1) await group.add(id, number);
  await pauseUntilDropped(group, id);
  const messages = await stream.read();
  expect(stream.end).toBe("failed");
  expect(messages).toEqual(["1=0", "2=1", "3=2"].slice(0, messages.length));
});
