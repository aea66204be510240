/** Tests etcd's KV service over HTTP, including which fields are left out. */

import { describe, expect, test } from "vitest";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { faults } from "../../group/faults.ts";
import { base64, EtcdApp, told } from "./etcd-app.ts";

const a = base64("a");
const tooLarge = [400, 3, "etcdserver: request is too large"];

describe("a put", () => {
  test("of the first key returns only a header, with revision 2", async () => {
    const app = new EtcdApp();
    const response = await app.fetch("/v3/kv/put", { key: a, value: base64("1") });
    expect([response.status, response.headers.get("content-type")]).toEqual([200, "application/json"]);
    const { header, ...rest } = await response.json<{ header: Record<string, string> }>();
    expect(rest).toEqual({});
    const { cluster_id: cluster, member_id: member, ...standing } = header;
    expect(standing).toEqual({ revision: "2", raft_term: "1" });
    expect([cluster, member].filter((id) => /^[1-9]\d*$/.test(id ?? ""))).toHaveLength(2);
    expect(await app.call("kv/range", { key: a })).toEqual({
      status: 200,
      body: { kvs: [{ key: a, create_revision: "2", mod_revision: "2", version: "1", value: "MQ==" }], count: "1" },
    });
  });

  test("returns the previous pair if there was one, and leaves out an empty value", async () => {
    const app = new EtcdApp();
    expect((await app.put("a", "", { prev_kv: true })).body).toEqual({});
    expect((await app.put("a", "2", { prevKv: true })).body).toEqual({
      prev_kv: { key: a, create_revision: "2", mod_revision: "2", version: "1" },
    });
  });

  test("keeps the value or lease that it is told to ignore, and otherwise removes the lease", async () => {
    const app = new EtcdApp();
    await app.call("lease/grant", { TTL: 60, ID: 7 });
    const lease = async (): Promise<unknown> => {
      const { body } = await app.call("kv/range", { key: a });
      return (body["kvs"] as Record<string, unknown>[])[0]!["lease"];
    };
    await app.put("a", "1", { lease: 7 });
    await app.put("a", "2", { ignore_lease: true });
    expect([await lease(), await app.value("a")]).toEqual(["7", "2"]);
    await app.call("kv/put", { key: a, ignore_value: true });
    expect([await lease(), await app.value("a")]).toEqual([undefined, "2"]);
  });

  test.each([
    [{}, 400, 3, "etcdserver: key is not provided"],
    [{ key: a, value: a, ignore_value: true }, 400, 3, "etcdserver: value is provided"],
    [{ key: a, lease: 1, ignore_lease: true }, 400, 3, "etcdserver: lease is provided"],
    [{ key: a, ignore_value: true }, 400, 3, "etcdserver: key not found"],
    [{ key: a, ignore_value: true, lease: "4711" }, 404, 5, "etcdserver: requested lease not found"],
    [{ key: a, lease: "2324035515505337393" }, 404, 5, "etcdserver: requested lease not found"],
    [{ key: base64("k".repeat(2049)) }, ...tooLarge],
    [{ key: a, value: base64("v".repeat(1.5 * 1024 * 1024 + 1)) }, ...tooLarge],
    [{ key: a, value: base64("v".repeat(3 * 1024 * 1024)) }, ...tooLarge],
  ])("of %o is refused", async (request, ...error) => {
    const app = new EtcdApp();
    expect(told(await app.call("kv/put", request))).toEqual(error);
    expect(await app.revision()).toBe(1);
  });

  test("of the largest value, under the longest key", async () => {
    const [key, value] = ["k".repeat(2048), "v".repeat(1.5 * 1024 * 1024)];
    const app = new EtcdApp();
    expect((await app.put(key, value)).status).toBe(200);
    expect(await app.value(key)).toBe(value);
  });
});

describe("a range", () => {
  const filled = async (): Promise<EtcdApp> => {
    const app = new EtcdApp();
    for (const key of ["b", "a", "c", "a"]) await app.put(key, key);
    return app;
  };
  const keys = async (app: EtcdApp, request: object): Promise<unknown> => {
    const { body } = await app.call("kv/range", { key: "AA==", range_end: "AA==", ...request });
    return [
      ((body["kvs"] ?? []) as { key: string }[]).map(({ key }) => atob(key)).join(""),
      body["count"],
      body["more"],
    ];
  };

  test.each([
    [{}, "abc", "3", undefined],
    [{ limit: "2" }, "ab", "3", true],
    [{ limit: -1 }, "abc", "3", undefined],
    [{ sort_target: "CREATE" }, "bac", "3", undefined],
    [{ sort_target: "MOD", sort_order: "DESCEND" }, "acb", "3", undefined],
    [{ sort_target: 1, sort_order: 2, limit: 1 }, "a", "3", true],
    [{ min_mod_revision: 4, maxModRevision: 4 }, "c", "3", undefined],
    [{ max_mod_revision: -1 }, "", "3", undefined],
    [{ revision: 3 }, "ab", "2", undefined],
    [{ revision: -1 }, "abc", "3", undefined],
    [{ count_only: true }, "", "3", undefined],
    [{ key: base64("a"), range_end: base64("c") }, "ab", "2", undefined],
    [{ key: base64("c"), range_end: base64("a") }, "", undefined, undefined],
    [{ key: base64("x"), range_end: null }, "", undefined, undefined],
    [{ serializable: true }, "abc", "3", undefined],
  ])("%o", async (request, ...expected) => {
    expect(await keys(await filled(), request)).toEqual(expected);
  });

  test("of keys only has no values", async () => {
    const { body } = await (await filled()).call("kv/range", { key: a, keys_only: true });
    expect(body["kvs"]).toEqual([{ key: a, create_revision: "3", mod_revision: "5", version: "2" }]);
  });

  test("that is serializable is answered by any node, without the leader", async () => {
    const app = await filled();
    app.nodes.calls.length = 0;
    await app.call("kv/range", { key: a, serializable: true });
    expect(app.nodes.calls.map(({ node, path }) => [node, path])).toEqual([["n1", internalPath.query]]);
    for (const id of ["n1", "n2"]) app.group.faults.set(id, faults.throwing);
    expect((await app.call("kv/range", { key: a, serializable: true })).status).toBe(200);
    expect((await app.header("kv/range", { key: a, serializable: true }))["member_id"]).toBeDefined();
  });

  test.each([
    [{ key: a, revision: "100" }, 400, 11, "etcdserver: mvcc: required revision is a future revision"],
    [{ key: a, revision: "9223372036854775807" }, 400, 11, "etcdserver: mvcc: required revision is a future revision"],
    [{ key: a, revision: 2 }, 400, 11, "etcdserver: mvcc: required revision has been compacted"],
    [{ key: "" }, 400, 3, "etcdserver: key is not provided"],
  ])("%o is refused", async (request, ...error) => {
    const app = await filled();
    await app.call("kv/compaction", { revision: 3 });
    expect(told(await app.call("kv/range", request))).toEqual(error);
  });
});

describe("a delete", () => {
  test("returns how many keys it deleted, and leaves 0 out", async () => {
    const app = new EtcdApp();
    await app.put("a", "1");
    await app.put("b", "");
    expect((await app.call("kv/deleterange", { key: base64("x") })).body).toEqual({});
    const all = { key: "AA==", range_end: "AA==", prev_kv: true };
    expect((await app.call("kv/deleterange", all)).body).toEqual({
      deleted: "2",
      prev_kvs: [
        { key: a, create_revision: "2", mod_revision: "2", version: "1", value: "MQ==" },
        { key: base64("b"), create_revision: "3", mod_revision: "3", version: "1" },
      ],
    });
    expect(await app.revision()).toBe(4);
  });
});

describe("a transaction", () => {
  const put = (key: string, value: string): object => ({ request_put: { key: base64(key), value: base64(value) } });
  const get = (key: string): object => ({ request_range: { key: base64(key), count_only: true } });

  test("compares, and runs one of its two lists", async () => {
    const app = new EtcdApp();
    const create = {
      compare: [{ key: a, target: "CREATE", create_revision: "0" }],
      success: [put("a", "1")],
      failure: [{ request_range: { key: a } }],
    };
    expect((await app.call("kv/txn", create)).body).toEqual({
      succeeded: true,
      responses: [{ response_put: { header: { revision: "2" } } }],
    });
    expect((await app.call("kv/txn", create)).body).toEqual({
      responses: [
        {
          response_range: {
            header: { revision: "2" },
            kvs: [{ key: a, create_revision: "2", mod_revision: "2", version: "1", value: "MQ==" }],
            count: "1",
          },
        },
      ],
    });
  });

  test("without operations succeeds and changes nothing", async () => {
    const app = new EtcdApp();
    expect((await app.call("kv/txn")).body).toEqual({ succeeded: true });
    expect(await app.revision()).toBe(1);
  });

  test.each([
    [{ target: "VERSION", version: "1" }, true],
    [{ version: 1 }, true],
    // The target's operand counts, whatever else a client sends and in whatever order.
    [{ version: 1, mod_revision: 1 }, true],
    [{ mod_revision: 1, version: 1, lease: "0" }, true],
    [{ target: "MOD", result: "GREATER", mod_revision: "999999", lease: "0" }, undefined],
    [{ target: "VALUE", value: base64("1"), version: "0", lease: "0" }, true],
    [{ target: "VERSION", result: "GREATER", version: -5 }, true],
    [{ target: "MOD", result: "LESS", mod_revision: "9223372036854775807" }, true],
    [{ target: "CREATE", result: 3, create_revision: 2 }, undefined],
    [{ target: "VALUE", value: base64("1") }, true],
    [{ target: "VALUE", result: "GREATER", value: base64("0") }, true],
    [{ target: "LEASE", lease: 0 }, true],
    [{ target: "LEASE", result: "NOT_EQUAL" }, undefined],
    [{ key: base64("x"), target: "VALUE", result: "NOT_EQUAL", value: a }, undefined],
    [{ key: "AA==", rangeEnd: "AA==", target: "VERSION", version: 1 }, true],
  ])("comparing %o is %s", async (compare, succeeded) => {
    const app = new EtcdApp();
    await app.put("a", "1");
    expect((await app.call("kv/txn", { compare: [{ key: a, ...compare }] })).body["succeeded"]).toBe(succeeded);
  });

  test("returns in each inner header the revision after that operation", async () => {
    const app = new EtcdApp();
    const nested = { request_txn: { success: [get("a"), { request_delete_range: { key: base64("x") } }] } };
    const { body } = await app.call("kv/txn", { success: [get("a"), put("b", "1"), nested, get("a")] });
    expect(body["responses"]).toEqual([
      { response_range: { header: { revision: "1" } } },
      { response_put: { header: { revision: "2" } } },
      {
        response_txn: {
          header: {},
          succeeded: true,
          responses: [
            { response_range: { header: { revision: "2" } } },
            { response_delete_range: { header: { revision: "2" } } },
          ],
        },
      },
      { response_range: { header: { revision: "2" } } },
    ]);
  });

  const nest = (depth: number): object =>
    depth === 0 ? put("a", "1") : { request_txn: { success: [nest(depth - 1)] } };

  test.each([
    [
      "a duplicate key",
      { success: [put("a", "1"), put("a", "2")] },
      400,
      3,
      "etcdserver: duplicate key given in txn request",
    ],
    ["an empty operation", { success: [{}] }, 400, 3, "etcdserver: key not found"],
    ["a put without a key", { success: [{ request_put: {} }] }, 400, 3, "etcdserver: key is not provided"],
    ["a compare without a key", { compare: [{}] }, 400, 3, "etcdserver: key is not provided"],
    [
      "a range at a future revision",
      { success: [put("a", "1"), { request_range: { key: a, revision: 99 } }] },
      400,
      11,
      expect.stringContaining("future"),
    ],
    [
      "a value to ignore",
      { failure: [{ request_put: { key: a, ignore_value: true, value: a } }] },
      400,
      3,
      "etcdserver: value is provided",
    ],
    [
      "129 operations",
      { success: Array.from({ length: 129 }, (_, at) => put(`${at}`, "")) },
      400,
      3,
      expect.stringContaining("too many"),
    ],
    [
      "129 compares",
      { compare: Array.from({ length: 129 }, () => ({ key: a })) },
      400,
      3,
      expect.stringContaining("too many"),
    ],
    ["9 levels", { success: [nest(8)] }, 400, 3, expect.stringContaining("too many")],
    [
      "129 operations on two levels",
      { success: [{ request_txn: { success: Array.from({ length: 128 }, () => get("a")) } }] },
      400,
      3,
      "etcdserver: too many operations in txn request",
    ],
  ])("with %s is refused, and has no effect", async (_, request, ...error) => {
    const app = new EtcdApp();
    expect(told(await app.call("kv/txn", request))).toEqual(error);
    expect(await app.revision()).toBe(1);
  });

  test("may have the maximum number of operations and depth", async () => {
    const app = new EtcdApp();
    const many = Array.from({ length: 128 }, (_, at) => put(`${at}`, ""));
    expect((await app.call("kv/txn", { success: many })).body["responses"]).toHaveLength(128);
    expect((await app.call("kv/txn", { success: [nest(7)] })).status).toBe(200);
  });

  test("refuses several operations given in one", async () => {
    const app = new EtcdApp();
    const { status, body } = await app.call("kv/txn", { success: [{ ...put("a", "1"), ...get("a") }] });
    expect([status, body["message"]]).toEqual([400, "RequestOp has both request_put and request_range"]);
  });
});

describe("a compaction", () => {
  test("of an empty store succeeds, but only once", async () => {
    const app = new EtcdApp();
    await app.put("a", "1");
    await app.put("a", "2");
    expect((await app.call("kv/compaction")).status).toBe(200);
    expect((await app.call("kv/compaction", { revision: "3", physical: true })).body).toEqual({});
    const compacted = [400, 11, "etcdserver: mvcc: required revision has been compacted"];
    expect(told(await app.call("kv/compaction", { revision: 3 }))).toEqual(compacted);
    const future = [400, 11, "etcdserver: mvcc: required revision is a future revision"];
    expect(told(await app.call("kv/compaction", { revision: 4 }))).toEqual(future);
  });
});
