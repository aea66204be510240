/** Each method of the client with a sample of each of its options, of which the compiler lets none be left out. */

import { z } from "zod";
import type { FieldOf } from "../../src/client/base/option-names.ts";
import type * as Client from "../../src/client/index.ts";
import type { Collection, RaftAdmin, RaftClient, Transaction, TransactionCollection } from "../../src/client/index.ts";

export type Options = Readonly<Record<string, unknown>>;

export interface Door {
  /** Such as `admin.restore`. */
  readonly name: string;
  readonly method: string;
  /** The arguments before the options. */
  readonly values: readonly unknown[];
  readonly samples: Options;
  /** The options that each call needs. */
  readonly required: Options;
  call(raft: RaftClient, options: Options): Promise<unknown>;
}

type Last<Method> = Method extends (...values: infer Values) => unknown
  ? Required<Values> extends [...unknown[], infer Given]
    ? Given
    : never
  : never;
type Row<Samples> = readonly [values: readonly unknown[], samples: Samples, required?: Options];
/** `Plain` are the methods without options, and `Skipped` the members that make no call. */
type Table<Owner, Plain = never, Skipped extends PropertyKey = never> = {
  readonly [Name in Exclude<keyof Owner, Skipped>]: Row<
    Name extends Plain ? Record<string, never> : Record<FieldOf<Exclude<Last<Owner[Name]>, Client.Bytes>>, unknown>
  >;
};

const signal = new AbortController().signal;
const work = (): number => 1;
const call = { signal, timeoutMs: 5000 };
const read = { ...call, consistency: "stale", maxStalenessMs: 1000, node: "n1" };
const write = { ...call, idempotencyKey: "once" };
const conditions = { ifRevision: 1, ifAbsent: true, ifPresent: true };
const lifetime = { ttlMs: 5000, expiresAt: new Date("2100-01-01"), lease: "7" };
const content = { ...lifetime, keepLease: true, contentType: "application/json", metadata: { a: 1 } };
const put = { ...write, ...conditions, ...content, previous: true };
const remove = { ...write, ...conditions, previous: true };
const get = { ...read, revision: 1 };
const range = { prefix: "a", start: "a", end: "b", reverse: true, maxEntries: 1, pageSize: 1, limit: 1 };
const page = { ...get, ...range, cursor: null };
const limits = { ttlMs: 5000, min: -9, max: 99 };
const receipt = { ...write, idempotencyTtlMs: 5000 };
const update = { ...lifetime, metadata: { a: 1 } };
const move = { ...write, existing: "replace", onProgress: work };
const watch = { ...read, key: "a", prefix: "a", from: 1, after: "1", previous: true, events: "put", progressMs: 1000 };
const hold = { ...call, ttlMs: 5000, lease: "7", waitMs: 1, value: "v" };
const keep = { signal, ttlMs: 5000 };
const place = { ...keep, waitMs: 1000, value: "v" };
const rule = { max: 5, windowMs: 1000 };
const rate = { ...write, ...rule, cost: 1, sliding: true };
const waiter = { token: 1 };

const ofClient: Table<RaftClient, never, "bookmark" | "close" | "partition" | "allPartitions" | "collection"> = {
  get: [["a"], get],
  getText: [["a"], get],
  getJson: [["a"], get],
  getMany: [[["a"]], get],
  list: [[], { ...page, delimiter: "/", keysOnly: true }],
  history: [["a"], { ...read, limit: 1, cursor: null, values: true }],
  copy: [["a", "b"], { ...move, revision: 2 }],
  move: [["a", "b"], move],
  watch: [[], { ...watch, start: "a", end: "b", all: true }, { start: "a", end: "b" }],
  put: [["a", "1"], put],
  putJson: [["a", 1], put],
  delete: [["a"], remove],
  take: [["a"], { ...write, ...conditions }],
  getTtl: [["a"], call],
  setTtl: [["a", 5000], write],
  increment: [["a", 1], { ...write, ...conditions, ...limits }],
  revert: [["a", 2], { ...write, ...conditions }],
  deleteMany: [[{ prefix: "a" }], write],
  txn: [[{ success: [{ delete: { key: "a" } }] }], write],
  batch: [[[{ delete: { key: "a" } }]], write],
  openSession: [[5000], call],
  grantLease: [[5000], { ...call, id: "8" }],
  keepAlive: [["7"], call],
  timeToLive: [["7"], call],
  revokeLease: [["7"], call],
  withLease: [[work], keep],
  lock: [["l"], hold],
  renewLock: [["l", waiter], call],
  unlock: [["l", waiter], call],
  lockHolder: [["l"], call],
  withLock: [["m", work], place],
  campaign: [["l"], hold],
  proclaim: [["l", waiter, "v"], call],
  renewCandidacy: [["l", waiter], call],
  resign: [["l", waiter], call],
  leader: [["l"], call],
  observe: [["l"], call],
  withLeadership: [["m", work], place],
  update: [["a", work], { ...receipt, ...update }],
  transaction: [[(tx: Transaction) => tx.put("a", "1")], receipt],
  limit: [["l"], rate, rule],
  refundLimit: [["l", { allowed: true, revision: 0 }], rate, rule],
  resetLimit: [["l"], write],
  withPermit: [["m", work], { ...keep, slots: 2, waitMs: 1000 }, { slots: 2 }],
  once: [["m", work], { ...keep, leaseTtlMs: 5000, waitMs: 1000 }],
};

const ofTransaction: Table<Transaction, "get" | "getText" | "getJson" | "delete"> = {
  get: [["a"], {}],
  getText: [["a"], {}],
  getJson: [["a"], {}],
  list: [[], range],
  put: [["a", "1"], content],
  putJson: [["a", 1], content],
  delete: [["a"], {}],
  increment: [["a", 1], limits],
};

const ofCollection: Table<Collection<number>, never, "prefix" | "in"> = {
  get: [["a"], get],
  put: [["a", 1], put],
  update: [["a", work], { ...receipt, ...update }],
  delete: [["a"], remove],
  getTtl: [["a"], call],
  setTtl: [["a", 5000], write],
  list: [[], { ...page, onInvalid: work }],
  watch: [[], { ...watch, onInvalid: work, initial: true }],
};

const ofCollectionInTransaction: Table<TransactionCollection<number>, "get" | "delete"> = {
  get: [["a"], {}],
  list: [[], { ...range, onInvalid: work }],
  put: [["a", 1], content],
  update: [["a", work], update],
  delete: [["a"], {}],
};

const token = "0123456789abcdef";
const disconnect = { ...call, disconnect: true };
const force = { ...call, force: true };
const paging = { ...call, limit: 1, cursor: null };
const load = { ...write, prefix: "p/", if_absent: true, dry_run: true, lease_ttl: "1h", revive_tokens: true };
const time = "2020-01-01T00:00:00Z";

const ofAdmin: Table<RaftAdmin> = {
  whoAmI: [[], call],
  listTokens: [[], paging],
  getToken: [[token], call],
  createToken: [[{ name: "ann", role: "reader" }], call],
  updateToken: [[token, { role: "reader" }], disconnect],
  rotateToken: [[token], { ...disconnect, overlap: "1h" }],
  revokeToken: [[token], disconnect],
  usage: [[undefined], call],
  listGroups: [[], { ...paging, status: true, name: "default", deleted: true }],
  getGroup: [["default"], call],
  putGroup: [["new._p1.0", {}], { ...call, recreate: true, closed: true, partitioned: true }],
  deleteGroup: [["old"], { ...write, epoch: 1 }],
  status: [[], call],
  health: [[], { ...call, fresh: true }],
  listRegisteredGroups: [
    [],
    {
      ...call,
      after: "ROOM/a",
      limit: 1,
      failing: true,
      failing_work: true,
      fresh: true,
      names: true,
      binding: "ROOM",
    },
  ],
  ready: [[], call],
  metrics: [[], call],
  listMembers: [[], call],
  addMember: [[{ id: "n1" }], force],
  removeMember: [["n9"], force],
  promoteMember: [["n9"], force],
  demoteMember: [["n9"], force],
  transferLeadership: [["n9"], call],
  recover: [["n9"], force],
  skipEntry: [[9], { ...force, onward: true }],
  settleDispute: [["n9"], force],
  compact: [[1], call],
  listLeases: [[], call],
  getLease: [["7"], call],
  listBackups: [[], { ...call, former: true }],
  createBackup: [[], call],
  restore: [
    [],
    {
      ...load,
      into: "copy",
      time,
      revision: 2,
      only: "a",
      exact: true,
      allow_empty: true,
      if_behind: true,
      accept_loss: true,
      former: true,
      onProgress: () => {},
    },
    { into: "copy" },
  ],
  listUnfinishedRestores: [[], call],
  abandonRestores: [[], call],
  acceptEmpty: [[], call],
  exportKeys: [[], { ...call, prefix: "a", revision: 1 }],
  importKeys: [
    ['{"key":"a","value":"1"}'],
    { ...load, accept_loss: true, format: "lines", part: 1, source_revision: 5, compare: true },
  ],
  listClasses: [[], call],
  callGroup: [[{ method: "read" }], { ...call, idempotencyKey: "k", create: true }],
  listObjects: [["ROOM"], { ...call, prefix: "a", after: "a", limit: 1 }],
  getObject: [["ROOM", "a"], call],
  acceptEmptyObjects: [["ROOM", "a"], call],
  backUpObject: [["ROOM", "a"], call],
  restoreObject: [
    ["ROOM", "a"],
    { ...call, backup: "b", time, effects: "send", if_absent: true, if_behind: true, dry_run: true },
  ],
  listWork: [[], { ...call, failing: true, target: "alarm", id: "1", details: true, after: "a", limit: 1 }],
  retryWork: [[], { ...call, id: "1", target: "alarm", all: true }],
  cancelWork: [[], { ...call, id: "1", target: "alarm", all: true, pending: true }],
  listTables: [[], { ...call, node: "n1" }],
  listRows: [
    ["t"],
    { ...call, node: "n1", column: "a", operator: "<", value: "1", after: "a", limit: 1, value_bytes: 9 },
    { column: "a", value: "1" },
  ],
  dump: [[], { ...call, node: "n1" }],
  dumpBackup: [["ROOM", "a"], { ...call, backup: "b", time }],
  request: [["leases"], { ...call, method: "GET", query: {}, headers: {}, body: undefined }],
};

type Use = (owner: object) => Promise<unknown>;

function doorsOf(
  title: string,
  table: Readonly<Record<string, Row<Options>>>,
  enter: (raft: RaftClient, use: Use) => Promise<unknown>,
): Door[] {
  return Object.entries(table).map(([method, [values, samples, required = {}]]) => ({
    name: `${title}.${method}`,
    method,
    values,
    samples,
    required,
    call: async (raft, options) => await enter(raft, (owner) => callMethod(owner, method, [...values, options])),
  }));
}

/** Also ends what the call has opened. */
export async function callMethod(owner: object, method: string, values: readonly unknown[]): Promise<void> {
  const result: unknown = await Reflect.apply(Reflect.get(owner, method) as () => unknown, owner, values);
  if (result instanceof Response) await result.body?.cancel();
  else (result as { close?(): void } | undefined)?.close?.();
}

const numbers = (raft: RaftClient): Collection<number> => raft.collection("c/", z.number());

/** @param client today's, or that of a release */
export function allDoors(client: typeof Client): Door[] {
  return [
    ...doorsOf("raft", ofClient, (raft, use) => use(raft)),
    ...doorsOf("tx", ofTransaction, (raft, use) => raft.transaction(use)),
    ...doorsOf("collection", ofCollection, (raft, use) => use(numbers(raft))),
    ...doorsOf("collection.in(tx)", ofCollectionInTransaction, (raft, use) =>
      raft.transaction((tx) => use(numbers(raft).in(tx))),
    ),
    ...doorsOf("admin", ofAdmin, (raft, use) => use(new client.RaftAdmin(raft))),
  ];
}

/** The options of a call with this one. A watch selects its keys in only one way. */
export function optionsWith({ name, required }: Door, option: string, value: unknown): Options {
  const isOtherSpan = name === "raft.watch" && ["key", "prefix", "all"].includes(option);
  const needsExact = name === "admin.restore" && ["exact", "allow_empty"].includes(option);
  const rollBack = { into: "default", revision: 2, exact: true };
  return {
    ...(!isOtherSpan && required),
    ...(needsExact && rollBack),
    ...(option === "closed" && { recreate: true }),
    [option]: value,
  };
}
