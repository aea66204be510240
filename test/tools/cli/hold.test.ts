/** A lock that the store has ended counts as lost, also if the watch of its key says nothing. */

import { expect, test } from "vitest";
import { hold } from "../../../src/tools/cli/lock/hold.ts";
import type { Store } from "../../../src/tools/cli/store.ts";
import { RaftError } from "../../../src/client/index.ts";

/** A store whose watches are silent. The reads of the place give these tokens or errors, the last one for good. */
function storeWith(...reads: readonly (number | RaftError)[]): Store {
  let count = 0;
  const store = {
    grantLease: (ttlMs: number) => Promise.resolve({ id: "1", ttlMs }),
    renewLease: () => Promise.resolve(),
    revokeLease: () => Promise.resolve(),
    enter: () => Promise.resolve({ token: 7, keys: ["locks/job/1"] }),
    txn: () => {
      const read = reads[Math.min(count++, reads.length - 1)];
      if (read instanceof RaftError) return Promise.reject(read);
      return Promise.resolve({ revision: 9, results: [{ entries: [{ createRevision: read }] }] });
    },
    follow: () => ({ [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => {}) }) }),
  };
  return store as unknown as Store;
}

const options = { kind: "lock", name: "job", signal: new AbortController().signal } as Parameters<typeof hold>[1];

test("work that ends after its lock was released is no success", async () => {
  const run = (store: Store): Promise<void> => hold(store, { ...options, ttlMs: 600_000 }, () => Promise.resolve());
  await expect(run(storeWith(7))).resolves.toBeUndefined();
  await expect(run(storeWith(7, new RaftError("unavailable", "")))).resolves.toBeUndefined();
  await expect(run(storeWith(7, 8))).rejects.toMatchObject({ code: "lock_not_held" });
  await expect(run(storeWith(7, new RaftError("unauthorized", "")))).rejects.toMatchObject({ code: "lock_not_held" });
});

test.each([
  ["a renewal finds another holder", storeWith(7, 8)],
  ["the token is revoked", storeWith(new RaftError("unauthorized", ""))],
  ["the group is deleted", storeWith(new RaftError("group_deleted", ""))],
])("work is stopped when %s", async (_, store) => {
  let isRevoked = false;
  const held = hold(store, { ...options, ttlMs: 4000 }, async ({ tenure }) => {
    await new Promise((resolve) => tenure.lost.addEventListener("abort", resolve));
    ({ isRevoked } = tenure);
  });
  await expect(held).rejects.toMatchObject({ code: "lock_not_held" });
  expect(isRevoked).toBe(true);
});
