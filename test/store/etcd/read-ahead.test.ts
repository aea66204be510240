/** Tests the memory of requests that a stream reads ahead of its responses. */

import { expect, test } from "vitest";
import { batchesOf } from "../../../src/store/etcd/services/read-ahead.ts";
import { SocketInbox } from "../../../src/store/etcd/socket-inbox.ts";
import { useBudget } from "../../harness/use-budget.ts";

test.each([
  [0, 100],
  [100_000_000, 8],
])("beside %i bytes of other renewals, a batch has up to %i, and none is lost", async (otherBytes, longest) => {
  const budget = useBudget();
  budget.share("renewals").hold(otherBytes, Number.POSITIVE_INFINITY);
  const sent = Array.from({ length: 100 }, (_, at) => at);
  async function* requests() {
    yield* sent;
  }
  const batches = [];
  for await (const batch of batchesOf(requests(), 1000, (count) => 512 * count)) batches.push(batch);
  expect([batches.flat(), Math.max(...batches.map(({ length }) => length))]).toEqual([sent, longest]);
  expect(budget.usedBytes("renewals")).toBe(otherBytes);
});

test("a frame counts while its requests are read, and so do many short frames", async () => {
  const [budget, inbox] = [useBudget(), new SocketInbox()];
  const requests = inbox.requests();
  inbox.put("{}".repeat(5000));
  await requests.next();
  const counted = budget.usedBytes("retained");
  expect(counted).toBeGreaterThan(10_000);
  for (let frame = 0; frame < 100; frame += 1) inbox.put("{}");
  expect(budget.usedBytes("retained")).toBeGreaterThan(counted + 10_000);
  await requests.return(undefined);
  expect(budget.usedBytes("retained")).toBe(0);
});
