/** The ways in which use ages a store. */

import { inLanes, items, runJob, type Store } from "./store.ts";

/** `names(share)` returns new names, as many as that share of the store's age. */
type Way = (store: Store, names: (share?: number) => string[]) => Promise<unknown>;

/** Ways that take a call for each name get this share, which keeps a run short. */
const few = 1 / 40;
const longMs = 30 * 86_400_000;
const nothing = async (): Promise<void> => {};

/** Spreads the names over some prefixes at random. */
function below({ project }: Store, prefixes: readonly string[], names: readonly string[]): string[] {
  return names.map((name) => project.random.pick(prefixes) + name);
}

async function putAndDelete(store: Store, prefixes: readonly string[], names: string[], raft = store.raft) {
  await store.putAll(below(store, prefixes, names), {}, raft);
  for (const prefix of prefixes) await raft.deleteMany({ prefix });
}

const gaps = ["items/a/", "items/c", "items/e/", "items/g"];

const ways: Readonly<Record<string, Way>> = {
  "keys that were deleted by their prefix": (store, names) => putAndDelete(store, gaps, names()),
  "keys that were deleted one by one": async (store, names) => {
    const keys = below(store, gaps, names(1 / 4));
    await store.putAll(keys);
    for (let from = 0; from < keys.length; from += 500) {
      await store.raft.batch(keys.slice(from, from + 500).map((key) => ({ delete: { key } })));
    }
  },
  "keys that returned and were deleted again": async (store, names) => {
    const again = names(1 / 4);
    for (let round = 0; round < 2; round += 1) await putAndDelete(store, ["items/a/"], again).then(() => store.rest());
  },
  "expired keys": async (store, names) => {
    await store.putAll(below(store, gaps, names(1 / 4)), { ttlMs: 1000 });
    await store.project.sleep(30_000);
  },
  "keys that have yet to expire": (store, names) =>
    store.putAll(below(store, ["sessions/"], names(1 / 4)), { ttlMs: longMs }),
  "versions of one key": async ({ raft }, names) => {
    const puts = names(1 / 4).map((value) => ({ put: { key: items[1], value } }));
    for (let from = 0; from < puts.length; from += 500) await raft.batch(puts.slice(from, from + 500));
    await raft.put(items[1], "1");
  },
  "live keys of a tenant": (store, names) => store.putAll(below(store, ["tenant/live/"], names()), {}, store.tenant),
  "deleted keys of a tenant": (store, names) => putAndDelete(store, ["tenant/gone/"], names(1 / 4), store.tenant),
  "finished jobs": async (store, names) => {
    await inLanes(names(few / 2), 1, () => runJob(store.raft));
    await putAndDelete(store, ["jobs/due/2020-"], names());
  },
  "past holders": async (store, names) => {
    const { raft } = store;
    const lines = new Map<string, string>();
    const noting = (name: string) => async (place: { readonly key: string }) =>
      void lines.set(name, place.key.replace(/[^/]*$/, "0"));
    await inLanes(names(few / 2), 1, () =>
      Promise.all([
        raft.withLock("lock", noting("lock")),
        raft.withPermit("permit", { slots: 3 }, noting("permit")),
        raft.withLeadership("election", noting("election")),
        store.withEtcdLease((lease) => store.etcd("lock/lock", { name: btoa("etcd-lock"), lease })),
      ]),
    );
    // Each holder leaves a deleted key. These are the keys of many more, without their calls.
    await putAndDelete(store, [lines.get("lock")!], names());
    await putAndDelete(
      store,
      [lines.get("permit")!, lines.get("election")!, "etcd-lock/0", "etcd-election/0"],
      names(),
    );
  },
  "live and revoked leases": ({ raft }, names) =>
    inLanes(names(2 * few), 100, async () => {
      await raft.grantLease(longMs);
      await raft.revokeLease((await raft.grantLease(longMs)).id);
    }),
  "receipts and idempotency keys": ({ raft }, names) =>
    inLanes(names(2 * few), 50, async (name) => {
      await raft.transaction((tx) => tx.put(`orders/${name}`, "1"), { idempotencyKey: `order-${name}` });
      await raft.put(`orders/${name}`, "2", { idempotencyKey: `put-${name}` });
    }),
  "names of once": ({ raft }, names) => inLanes(names(2 * few), 50, (name) => raft.once(name, nothing)),
  "names and uses of limits": ({ raft }, names) =>
    inLanes(names(2 * few), 100, (name) =>
      Promise.all([name, "limit"].map((one) => raft.limit(one, { max: 1e6, windowMs: 86_400_000 }))),
    ),
};

/**
 * Uses the store in all ways, in an order that the project's seed draws. `age` is the number of keys in the largest of them.
 * A tenth of that use comes first, and is compacted.
 */
export async function useStore(store: Store, age: number): Promise<void> {
  const { project, raft } = store;
  const use = async (count: number): Promise<void> => {
    const names = (share = 1): string[] => Array.from({ length: Math.ceil(count * share) }, () => store.newName());
    const drawn = Object.values(ways).map((way) => ({ way, rank: project.random.next() }));
    for (const { way } of drawn.toSorted((one, other) => one.rank - other.rank)) await way(store, names);
  };
  await use(age / 10);
  await store.etcd("kv/compaction", { revision: (await raft.put("compacted", "")).revision });
  await use(age);
  await store.rest();
  // A start reads the changes since the last merge of the index. These cause a merge, so stores of all ages have as many.
  await raft.batch(Array.from({ length: 200 }, () => ({ put: { key: "merged", value: "" } })));
  await store.rest();
}
