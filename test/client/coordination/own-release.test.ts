/** Work that ends its own lock, leadership or lease. */

import { describe, expect, test } from "vitest";
import { connect, type Fetch, type KeptPlace } from "../../../src/client/index.ts";
import { TestWorker } from "../../group/test-worker.ts";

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

const losingFirstResponse: Fetch = async (input, init) => {
  if (init.method === "DELETE") await fetch(input, init);
  return await fetch(input, init);
};

describe.each<[string, Fetch]>([
  ["at once", fetch],
  ["in a retry", losingFirstResponse],
  ["at a server that refuses the check", (input, init) => fetch(input.replace(/([?&])key=/, "$1new="), init)],
])("a release %s", (_, send) => {
  const [client, name] = [connect({ fetch: send }), "a+b/ü %"];

  test("revokes the lease", async () => {
    const id = await client.withLock(name, ({ lease }) => lease);
    await expect(other.revokeLease(id)).rejects.toThrow("lease_not_found");
  });

  test("reports that another client has released the lock", async () => {
    await expect(client.withLock(name, ({ token }) => other.unlock(name, { token }))).rejects.toThrow("lock_not_held");
  });
});

test.each(["l", "a/b", "a+b&c#ü %"])(
  "the lock %s is taken in one request, and checked and released in another",
  async (name) => {
    const methods: unknown[] = [];
    const recording: Fetch = (input, init) => {
      methods.push(init.method);
      return fetch(input, init);
    };
    await connect({ fetch: recording }).withLock(name, () => {});
    expect(methods).toEqual(["POST", "DELETE"]);
  },
);
