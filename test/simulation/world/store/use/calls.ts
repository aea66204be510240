/** The ordinary calls of the client and of etcd's API, and the rows that each takes on all nodes. */

import { queueOf } from "../../../../../docs/examples/jobs/queue.ts";
import { KeyValueMachine } from "../../../../../src/store/machine/machine.ts";
import { RowCount, RowMeter } from "../../../../harness/row-meter.ts";
import { restMs } from "../../benchmark/scenes.ts";
import { inProject } from "../../world.ts";
import { useStore } from "./ageing.ts";
import { items, runJob, Store } from "./store.ts";

/** `recent` is a revision that is a few writes old. A call leaves the live keys of `items/` as they were. */
type Call = (store: Store, recent: number) => Promise<unknown>;

const [prefix, key] = ["items/", items[1]];
const range = { key: btoa("items/"), range_end: btoa("items0") };
const emptyRange = { key: btoa("items/"), range_end: btoa(items[0]) };
const nothing = async (): Promise<void> => {};

const ofClient = {
  get: ({ raft }) => raft.get(key),
  "get of a missing key": ({ raft }) => raft.get("items/c"),
  "get at a recent revision": ({ raft }, revision) => raft.get(key, { revision }),
  getMany: ({ raft }) => raft.getMany(items),
  history: ({ raft }) => raft.history(key, { limit: 1 }),
  put: ({ raft }) => raft.put(key, "1"),
  "put of a new key": (store) => store.raft.put(`new/${store.newName()}`, "1"),
  "put with an idempotency key": (store) => store.raft.put(key, "1", { idempotencyKey: store.newName() }),
  "put under a quota": (store) => store.tenant.put(`tenant/new/${store.newName()}`, "1"),
  "put, getTtl and setTtl": async ({ raft }) => {
    await raft.put("session", "1", { ttlMs: 9e8 });
    await raft.getTtl("session");
    await raft.setTtl("session", 8e8);
  },
  "copy, move and delete": async ({ raft }) => {
    await raft.copy(key, "copied");
    await raft.move("copied", "moved");
    await raft.delete("moved");
  },
  increment: ({ raft }) => raft.increment("counter"),
  update: ({ raft }) => raft.update<number>("updated", (count = 0) => count + 1),
  "list of one key": ({ raft }) => raft.list({ prefix, maxEntries: 1 }),
  "list of the last key": ({ raft }) => raft.list({ prefix, maxEntries: 1, reverse: true }),
  "list of a prefix": ({ raft }) => raft.list({ prefix }),
  "list with a delimiter": ({ raft }) => raft.list({ prefix, delimiter: "/" }),
  "list at a recent revision": ({ raft }, revision) => raft.list({ prefix, maxEntries: 1, revision }),
  "list of one key of a tenant": ({ tenant }) => tenant.list({ prefix: "tenant/", maxEntries: 1 }),
  "deleteMany that finds nothing": ({ raft }) => raft.deleteMany({ start: prefix, end: items[0] }),
  "txn that counts": ({ raft }) => raft.txn({ success: [{ get: { prefix, countOnly: true } }] }),
  "txn that gets a range": ({ raft }) =>
    raft.txn({ success: [{ get: { prefix, limit: 1 } }, { put: { key: "other", value: "1" } }] }),
  "transaction with a receipt": (store) =>
    store.raft.transaction((tx) => tx.get(key).then(() => tx.put("other", "1")), { idempotencyKey: store.newName() }),
  "transaction that lists": ({ raft }) =>
    raft.transaction((tx) => tx.list({ prefix, maxEntries: 1 }).then(() => tx.put("other", "1"))),
  "transaction that lists backwards": ({ raft }) =>
    raft.transaction((tx) => tx.list({ prefix, maxEntries: 1, reverse: true }).then(() => tx.put("other", "1"))),
  job: ({ raft }) => runJob(raft),
  "poll of an empty queue": ({ raft }) => queueOf(raft).claimNext(),
  withLock: ({ raft }) => raft.withLock("lock", nothing),
  "two callers of a lock": ({ raft, project }) =>
    Promise.all([0, 1].map(() => raft.withLock("lock", () => project.sleep(300)))),
  lockHolder: ({ raft }) => raft.lockHolder("lock"),
  withPermit: ({ raft }) => raft.withPermit("permit", { slots: 3 }, nothing),
  "withLeadership and leader": ({ raft }) => raft.withLeadership("election", () => raft.leader("election")),
  once: (store) => store.raft.once(store.newName(), nothing),
  limit: ({ raft }) => raft.limit("limit", { max: 1e6, windowMs: 86_400_000 }),
  "a lease with a key": async ({ raft }) => {
    const { id: lease } = await raft.grantLease(60_000);
    await raft.put("leased", "1", { lease });
    await raft.keepAlive(lease);
    await raft.timeToLive(lease);
    await raft.revokeLease(lease);
  },
  "watch with initial keys": async ({ raft }) => {
    for await (const { type } of raft.watch({ prefix, initial: true })) if (type === "current") break;
  },
} satisfies Record<string, Call>;

const ofEtcd = {
  "etcd's put": (store) => store.etcd("kv/put", { key: btoa(key), value: btoa("1"), prev_kv: true }),
  "etcd's range of one key": (store) => store.etcd("kv/range", { ...range, limit: 1 }),
  "etcd's range, descending": (store) => store.etcd("kv/range", { ...range, limit: 1, sort_order: "DESCEND" }),
  "etcd's range, by creation": (store) =>
    store.etcd("kv/range", { ...range, limit: 1, sort_order: "ASCEND", sort_target: "CREATE" }),
  "etcd's range at a recent revision": (store, revision) => store.etcd("kv/range", { ...range, revision }),
  "etcd's count": (store) => store.etcd("kv/range", { ...range, count_only: true }),
  "etcd's deletion that finds nothing": (store) => store.etcd("kv/deleterange", emptyRange),
  "etcd's txn that compares a range": (store) =>
    store.etcd("kv/txn", {
      compare: [{ ...range, target: "VERSION", result: "GREATER", version: 0 }],
      success: [{ request_put: { key: btoa("other"), value: btoa("1") } }],
    }),
  "etcd's lock": (store) => store.withEtcdLease((lease) => store.etcd("lock/lock", { name: btoa("etcd-lock"), lease })),
  "etcd's election": (store) =>
    store.withEtcdLease(async (lease) => {
      await store.etcd("election/campaign", { name: btoa("etcd-election"), lease });
      await store.etcd("election/leader", { name: btoa("etcd-election") });
    }),
} satisfies Record<string, Call>;

const calls = { ...ofClient, ...ofEtcd };
export type CallName = keyof typeof calls;
export const callNames = Object.keys(calls) as CallName[];

/** The group leaves memory before each call. Two puts start it, and the call then runs twice. */
export type CallRows = Readonly<Record<"start" | "first" | "second", RowCount>>;

/** Counts the rows of each call in a store of this age. */
export async function countCalls(seed: number, age: number): Promise<Record<CallName, CallRows>> {
  const meter = new RowMeter();
  let current: RowCount | null = null;
  // Each node writes one row when its group becomes idle or active. That falls into whichever call is being counted.
  const charge = (text: string): void => {
    if (current !== null && !text.startsWith("UPDATE raft_state SET quiescent")) meter.charge(current);
  };
  // The nodes compare a part of their rows at intervals, which is no call's cost.
  const { prototype } = KeyValueMachine;
  const { digest } = Object.getOwnPropertyDescriptors(prototype);
  prototype.digest = function (...part) {
    const interrupted = current;
    current = null;
    const result = digest.value!.apply(this, part);
    current = interrupted;
    return result;
  };
  const counted = await inProject({ seed }, async (project) => {
    const store = await Store.open(project);
    await useStore(store, age);
    for (const object of project.objects.values()) {
      if (!object.name.startsWith("default/")) continue;
      meter.watch(object.sql);
      object.onStatement = charge;
    }
    const count = async (work: () => Promise<unknown>): Promise<RowCount> => {
      const rows = (current = new RowCount());
      await work();
      // The followers apply a write after its caller has the response.
      await project.sleep(1000);
      current = null;
      return rows;
    };
    const all: [CallName, CallRows][] = [];
    for (const name of callNames) {
      let recent = 0;
      const call = (): Promise<unknown> => (calls[name] as Call)(store, recent);
      await project.sleep(restMs);
      if (!project.object("default/n1").evict()) throw new Error(`the group is in memory before ${name}`);
      const start = await count(async () => {
        recent = (await store.raft.put("tick", "1")).revision;
        await store.raft.put("tick", "2");
      });
      all.push([name, { start, first: await count(call), second: await count(call) }]);
    }
    return all;
  }).finally(() => Object.defineProperty(prototype, "digest", digest));
  meter.settle();
  return Object.fromEntries(counted) as Record<CallName, CallRows>;
}
