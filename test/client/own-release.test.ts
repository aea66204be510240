/** Work that ends its own lock, leadership or lease. */

import { expect, test } from "vitest";
import { connect, type Fetch, type KeptPlace } from "../../src/client/index.ts";
import { TestWorker } from "../cluster/test-worker.ts";

const worker = new TestWorker();
const fetch: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);
const [raft, other] = [connect({ fetch }), connect({ fetch })];

test("its result is returned", async () => {
  expect(await raft.withLock("l", ({ token }) => raft.unlock("l", { token }))).toBe(true);
  expect(await raft.withLock("l", ({ lease }) => raft.unlock("l", { lease }))).toBe(true);
  expect(await raft.withLeadership("l", ({ token }) => raft.resign("l", { token }))).toBe(true);
  expect(await raft.withLock("l", ({ lease }) => raft.revokeLease(lease).then(() => 1))).toBe(1);
  expect(await raft.withLease(({ lease }) => raft.revokeLease(lease).then(() => 1))).toBe(1);
});

test("neither a late release nor that of another lock hides a loss", async () => {
  const work = async ({ token, lease }: KeptPlace): Promise<void> => {
    await raft.lock("second", { lease });
    await raft.unlock("second", { lease });
    await other.unlock("l", { token });
    await raft.unlock("l", { token });
  };
  await expect(raft.withLock("l", work)).rejects.toThrow("lock_not_held");
});
