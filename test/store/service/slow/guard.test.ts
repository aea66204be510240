/** What a client of a group may do with each kind of access. */

import { describe, expect, test } from "vitest";
import { type Access, accessTo, covers, type Grant, type Role } from "../../../../src/store/service/access/access.ts";
import { guarded } from "../../../../src/store/service/access/permit.ts";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { WaitQueue } from "../../../../src/store/service/coordination/wait-queue.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { encodeWrite, StoreClient } from "../../../../src/store/service/store.ts";
import { openWatch } from "../../../../src/store/service/watch/store-watch.ts";
import type { Compare, KeySpan, Operation, TxnOperation } from "../../../../src/store/model/model.ts";
import type { Query } from "../../../../src/store/model/query-model.ts";
import {
  allKeys,
  deleteOperation,
  keysBetween,
  keysWithPrefix,
  oneKey,
  putOperation,
  rangeOperation,
  single,
} from "../../../../src/store/model/operations.ts";
import { encodeQuery } from "../../../../src/store/model/query-codec.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const key = (text: string): KeySpan => oneKey(bytes(text));

function limited(prefixes: readonly string[], role: Role = "writer", more: Partial<Grant> = {}): Access {
  const quotas = { keys: 0, bytes: 0, requestsPerSecond: 0 };
  const grant = { name: "ann", role, groups: ["*"], scope: prefixes.join(), expiresAtMs: null, quotas };
  return accessTo({ ...grant, prefixes: prefixes.map(bytes), ...more });
}

/** Clients of one group. */
class Group {
  readonly nodes = new FakeNamespace();

  store(access?: Access): StoreClient {
    return new StoreClient(new ClusterClient(), { ...this.nodes.target(2000), access: access && guarded(access) });
  }
}

/** The code of the error, or "allowed". */
async function outcome(work: Promise<unknown>): Promise<string> {
  try {
    await work;
    return "allowed";
  } catch (error) {
    if (error instanceof ApiError) return error.code;
    throw error;
  }
}

const put = (name: string, more = {}): Operation => putOperation({ key: bytes(name), value: bytes("1"), ...more });
const exists = (span: KeySpan): Compare => ({ ...span, target: "create", result: "greater", operand: 0 });
const when = (compares: readonly Compare[], ...success: readonly Operation[]): TxnOperation => {
  return { kind: "txn", compares, success, failure: [] };
};

describe("ranges", () => {
  test.each<[string, KeySpan, boolean]>([
    ["a key within", key("a/1"), true],
    ["the prefix itself", key("a/"), true],
    ["the key before", key("a."), false],
    ["the prefix", keysWithPrefix(bytes("a/")), true],
    ["a shorter prefix", keysWithPrefix(bytes("a")), false],
    ["all keys from one within", keysBetween(bytes("a/1"), null), false],
    ["two neighbours", keysBetween(bytes("a/"), bytes("a1")), true],
    ["two neighbours and what follows", keysBetween(bytes("a/"), bytes("a1\0")), false],
    ["all keys", allKeys, false],
    ["nothing", keysBetween(bytes("z"), bytes("y")), true],
    ["a lock of this name", key("locks/a%2Fdeploy/1"), true],
    ["an election of another name", key("elections/b%2Fdeploy/1"), false],
  ])("%s", (_, span, expected) => {
    expect(covers(limited(["a0", "a/"]).reads, span)).toBe(expected);
  });

  test("of a prefix of the last byte have no end", () => {
    const last = limited([], "reader", { prefixes: [Uint8Array.of(255)] }).reads;
    expect(covers(last, keysBetween(Uint8Array.of(255), null))).toBe(true);
    expect(covers(last, allKeys)).toBe(false);
  });
});

describe("a writer of a prefix", () => {
  const limits = { ttlMs: 60_000, min: "0", max: "9" };
  const run = (txn: TxnOperation): Promise<string> => {
    return outcome(new Group().store(limited(["a/"])).txn(txn, { idempotencyKey: "1" }));
  };

  test.each<[string, TxnOperation]>([
    ["a put", single(put("a/1"))],
    ["a put that returns the previous value", single(put("a/1", { previous: "values" }))],
    ["a deletion", single(deleteOperation(keysWithPrefix(bytes("a/")), "values"))],
    ["an increment", single({ kind: "increment", key: bytes("a/n"), delta: "1" })],
    ["an increment with limits", single({ kind: "increment", key: bytes("a/n"), delta: "1", limits })],
    ["a compare", when([exists(key("a/1"))], put("a/2"))],
    ["a nested transaction", when([], when([exists(key("a/1"))], put("a/2")))],
  ])("may do %s", async (_, txn) => {
    expect(await run(txn)).toBe("allowed");
  });

  test.each<[string, TxnOperation]>([
    ["a put", single(put("b/1"))],
    ["a deletion of more", single(deleteOperation(keysWithPrefix(bytes("a"))))],
    ["an increment", single({ kind: "increment", key: bytes("b/n"), delta: "1" })],
    ["an increment with limits", single({ kind: "increment", key: bytes("b/n"), delta: "1", limits })],
    ["a compare", when([exists(key("b/1"))], put("a/2"))],
    ["a compare with all keys", when([exists(allKeys)], put("a/2"))],
    ["a read beside a write", when([], put("a/1"), rangeOperation(key("b/1")))],
    ["a nested write", when([], put("a/1"), when([], put("b/1")))],
    ["a nested compare", when([], put("a/1"), when([exists(key("b/1"))]))],
    ["a write if a compare fails", { kind: "txn", compares: [], success: [put("a/1")], failure: [put("b/1")] }],
  ])("may not do %s elsewhere", async (_, txn) => {
    expect(await run(txn)).toBe("forbidden");
  });

  const all = { start: null, end: null, after: null, reverse: false, delimiter: bytes(""), limit: 10 } as const;
  const list = (prefix: string, more = {}): Query => {
    return { kind: "list", prefix: bytes(prefix), ...all, keysOnly: true, revision: 0, ...more };
  };

  test.each<[Query, string]>([
    [list("a/"), "allowed"],
    [list("a/b"), "allowed"],
    [list("", { start: bytes("a/"), end: bytes("a0") }), "allowed"],
    [list("a/", { start: bytes(""), end: bytes("z") }), "allowed"],
    [list(""), "forbidden"],
    [list("a"), "forbidden"],
    [list("a", { start: bytes("a/") }), "forbidden"],
    [{ kind: "getMany", keys: [bytes("a/1")], withValues: true }, "allowed"],
    [{ kind: "getMany", keys: [bytes("a/1"), bytes("b/1")], withValues: true }, "forbidden"],
    [rangeOperation(keysWithPrefix(bytes("a/"))), "allowed"],
    [rangeOperation(allKeys), "forbidden"],
    [{ kind: "rank", ...keysWithPrefix(bytes("a/")), createRevision: 2 }, "allowed"],
    [{ kind: "rank", ...allKeys, createRevision: 2 }, "forbidden"],
    [{ kind: "reads", reads: [{ txn: when([exists(key("b"))]), revision: 0 }], maxAnswerBytes: 99 }, "forbidden"],
    [{ kind: "leases" }, "forbidden"],
    [{ kind: "hash", revision: 0 }, "forbidden"],
    [{ kind: "status" }, "allowed"],
  ])("%#: %o", async (query, expected) => {
    const { cluster, target } = new Group().store(limited(["a/"]));
    expect(await outcome(cluster.query(target, encodeQuery(query)))).toBe(expected);
    const members = cluster.members(target);
    const stale = { query: encodeQuery(query), members, consistency: "stale" } as const;
    expect(await outcome(cluster.queryNodes(target, stale))).toBe(expected);
  });

  test("may not touch a lease on which other keys depend", async () => {
    const group = new Group();
    const [whole, own, other] = [group.store(), group.store(limited(["a/"])), group.store(limited(["b/"]))];
    await own.grantLease("7", 60_000);
    expect(await outcome(own.txn(single(put("a/1", { lease: "7" }))))).toBe("allowed");
    for (const [store, expected] of [[other, "forbidden"] as const, [own, "allowed"] as const]) {
      expect(await outcome(store.txn(single(put(store === own ? "a/2" : "b/2", { lease: "7" }))))).toBe(expected);
      expect(await outcome(store.keepAlive(["7"]))).toBe(expected);
      expect(await outcome(store.query("lease", { kind: "lease", id: "7", withKeys: false }))).toBe(expected);
      expect(await outcome(store.revokeLease("7"))).toBe(expected);
    }
    expect((await whole.range(rangeOperation(allKeys))).range.count).toBe(0);
  });

  test.each<[string, (whole: StoreClient, other: StoreClient, id: string) => Promise<unknown>]>([
    ["a key with a lifetime", (whole) => whole.txn(single(put("b/1", { ttlMs: 60_000 })))],
    ["a lease of another token", (_, other, id) => other.grantLease(id, 60_000)],
  ])("may not revoke %s that gets the id between the check and the commit", async (_, create) => {
    const group = new Group();
    const [whole, own] = [group.store(), group.store(limited(["a/"]))];
    const other = group.store(limited(["b/"], "writer", { name: "bob" }));
    // The keys with a lifetime get consecutive ids.
    await whole.txn(single(put("b/0", { ttlMs: 60_000 })));
    const id = String(Number((await whole.range(rangeOperation(allKeys))).range.items[0]?.lease) + 1);
    const nodes = group.nodes.group();
    const handle = nodes.handle.bind(nodes);
    nodes.handle = async (call) => {
      if (call.path === internalPath.propose) {
        nodes.handle = handle;
        await create(whole, other, id);
      }
      return await handle(call);
    };
    expect(await outcome(own.revokeLease(id))).toBe("forbidden");
    expect((await whole.query("lease", { kind: "lease", id, withKeys: false })).lease).not.toBeNull();
  });

  test("may not renew a lock whose lease has the keys of others", async () => {
    const group = new Group();
    const [whole, queue] = [group.store(), new WaitQueue(group.store(limited(["a/"])), bytes("a/lock"))];
    await whole.grantLease("7", 60_000);
    const { revision: token } = await whole.txn(when([], put("a/lock/7", { lease: "7" }), put("b/1", { lease: "7" })));
    expect(await outcome(queue.renew({ token }))).toBe("forbidden");
    const renewal = { kind: "waiter", ...queue.span, createRevision: token, action: "renew" } as const;
    expect(await outcome(queue.store.command("waiter", renewal))).toBe("forbidden");
    const foreign = { ...renewal, ...keysWithPrefix(bytes("b/")), action: "leave" } as const;
    expect(await outcome(queue.store.command("waiter", foreign))).toBe("forbidden");
  });

  test("with a quota renews, releases and revokes", async () => {
    const group = new Group();
    const store = group.store(limited(["a/"], "writer", { quotas: { keys: 10, bytes: 0, requestsPerSecond: 0 } }));
    const queue = new WaitQueue(store, bytes("a/lock"));
    const { revision: token } = await store.txn(single(put("a/lock/1", { ttlMs: 60_000 })));
    expect(await queue.renew({ token })).toMatchObject({ ttlMs: 60_000, ahead: 0 });
    expect(await queue.release({ token })).toMatchObject({ waiter: { token } });
    await store.grantLease("7", 60_000);
    expect(await outcome(store.revokeLease("7"))).toBe("allowed");
  });

  test("may use a lease with many keys", { timeout: 60_000 }, async () => {
    const group = new Group();
    const [whole, own] = [group.store(), group.store(limited(["a/"]))];
    await whole.grantLease("7", 600_000);
    const long = "k".repeat(2000);
    for (let from = 0; from < 5000; from += 125) {
      const puts = Array.from({ length: 125 }, (_, at) => put(`a/${long}${from + at}`, { lease: "7" }));
      await whole.txn(when([], ...puts));
    }
    expect(await outcome(own.keepAlive(["7"]))).toBe("allowed");
    await whole.txn(single(put("b/1", { lease: "7" })));
    expect(await outcome(own.keepAlive(["7"]))).toBe("forbidden");
  });

  test("may not delete history, administer the group or read its metrics", async () => {
    const { cluster, target } = new Group().store(limited(["a/"]));
    const store = new StoreClient(cluster, target);
    expect(await outcome(store.command("compacted", { kind: "compact", revision: 1 }))).toBe("forbidden");
    expect(await outcome(cluster.administer(target, internalPath.transfer, { to: null }))).toBe("forbidden");
    expect(await outcome(cluster.askNode(target, "n1", internalPath.recover, {}))).toBe("forbidden");
    expect(await outcome(cluster.callAll(target, internalPath.metrics, 100))).toBe("forbidden");
    expect(await outcome(cluster.callAll(target, internalPath.status, 100))).toBe("allowed");
    expect(await outcome(cluster.leaderStatus(target))).toBe("allowed");
  });

  test("neither sees nor disturbs what other writers do with the same Idempotency-Key", async () => {
    const group = new Group();
    const [one, other] = [group.store(limited(["a/"])), group.store(limited(["a/"], "writer", { scope: "other" }))];
    const add: TxnOperation = single({ kind: "increment", key: bytes("a/n"), delta: "1" });
    const value = async (store: StoreClient, txn = add): Promise<unknown> => {
      return (await store.txn(txn, { idempotencyKey: "1" })).txn.results[0];
    };
    expect(await value(one)).toMatchObject({ value: "1" });
    expect(await value(other)).toMatchObject({ value: "2" });
    expect(await value(one)).toMatchObject({ value: "1" });
    expect(await outcome(value(one, single(put("a/1"))))).toBe("idempotency_key_reused");
  });
});

test("a session is for the token that opened it, and for callers without limits", async () => {
  const group = new Group();
  const [first, ann, bob] = [
    group.store(),
    group.store(limited(["a/"])),
    group.store(limited(["b/"], "writer", { name: "bob" })),
  ];
  const open = async (store: StoreClient): Promise<string> => {
    return (await store.command("session", { kind: "sessionOpen", ttlMs: 60_000 })).id;
  };
  const use = (store: StoreClient, session: string): Promise<string> => {
    return outcome(
      store.txn({ kind: "txn", compares: [], success: [], failure: [] }, { idempotencyKey: { key: "1", session } }),
    );
  };
  const [unnamed, own] = [await open(first), await open(ann)];
  expect([await use(first, unnamed), await use(first, own), await use(ann, own)]).toEqual(Array(3).fill("allowed"));
  for (const [store, session] of [
    [ann, unnamed],
    [bob, unnamed],
    [bob, own],
  ] as const) {
    expect(await use(store, session)).toBe("session_expired");
  }
});

test("a batch returns an error for each command that is not allowed, and performs the others", async () => {
  const { cluster, target } = new Group().store(limited(["a/"]));
  const commands = await Promise.all(["b/1", "a/1", "b/2"].map((name) => encodeWrite(single(put(name)), null)));
  const { answers } = await cluster.proposeAll(target, commands, false);
  expect(answers.map((answer) => (answer instanceof ApiError ? answer.code : "done"))).toEqual([
    "forbidden",
    "done",
    "forbidden",
  ]);
});

describe("a reader", () => {
  test("changes nothing", async () => {
    const group = new Group();
    const store = group.store(limited([], "reader"));
    const writes: readonly (() => Promise<unknown>)[] = [
      () => store.txn(single(put("a"))),
      () => store.txn(single(rangeOperation(key("a"))), { idempotencyKey: "1" }),
      () => store.grantLease("7", 60_000),
      () => store.keepAlive(["7"]),
      () => store.revokeLease("7"),
      () => store.command("session", { kind: "sessionOpen", ttlMs: 1000 }),
      () => store.command("compacted", { kind: "compact", revision: 1 }),
    ];
    for (const write of writes) expect(await outcome(write())).toBe("forbidden");
    expect(group.nodes.requests).toEqual([]);
    expect(await outcome(store.range(rangeOperation(allKeys)))).toBe("allowed");
    expect(await outcome(store.txn(single(rangeOperation(allKeys))))).toBe("allowed");
  });
});

describe("a watch", () => {
  test("beyond the prefix is refused", async () => {
    const { cluster, target } = new Group().store(limited(["a/"]));
    expect(await outcome(openWatch(cluster, target, keysWithPrefix(bytes("a"))))).toBe("forbidden");
    expect(await outcome(openWatch(cluster, target, { ...allKeys, from: { revision: 1, events: 0 } }))).toBe(
      "forbidden",
    );
  });

  test("ends before the first event that its reader may not see any more", async () => {
    const group = new Group();
    let present = limited(["a/"]);
    const access: Access = { ...present, renew: () => Promise.resolve(present) };
    const { cluster, target } = group.store(access);
    const watch = await openWatch(cluster, target, keysWithPrefix(bytes("a/")));
    await group.store().txn(single(put("a/1")));
    expect(await watch.next()).toMatchObject({ type: "events" });
    present = limited(["b/"]);
    await group.store().txn(single(put("a/2")));
    expect(await outcome(watch.next())).toBe("forbidden");
    expect(group.nodes.group().streams).toBe(0);
  });
});

test("a caller whose access has expired, or belongs to other groups, reaches no node", async () => {
  const group = new Group();
  const expired = group.store(limited([], "admin", { expiresAtMs: Date.now() - 1 }));
  expect(await outcome(expired.range(rangeOperation(allKeys)))).toBe("unauthorized");
  const elsewhere = group.store(limited([], "admin", { groups: ["defaults", "team-*"] }));
  expect(await outcome(elsewhere.range(rangeOperation(allKeys)))).toBe("forbidden");
  expect(group.nodes.calls).toEqual([]);
  const here = group.store(limited([], "admin", { groups: ["def*"] }));
  expect(await outcome(here.range(rangeOperation(allKeys)))).toBe("allowed");
});
