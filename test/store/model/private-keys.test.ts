/** Tests that each face and each restore treats the private keys as their table says, also those that 0.5.0 has stored. */

import { beforeEach, describe, expect, test } from "vitest";
import * as present from "../../../src/client/index.ts";
import { authorRoot, type PrivateKind, privateKindOf, privateKinds } from "../../../src/store/model/private-keys.ts";
import { BackupClient } from "../backup/backup-client.ts";
import { fakeBucket } from "../backup/fake-bucket.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { loadClient, loadRelease, variablesOf } from "../../releases/nodes.ts";
import { asRequest } from "../../harness/wait-order.ts";

const [formerClient, formerWorker] = await Promise.all([loadClient("9f29c3bf"), loadRelease("9f29c3bf", "keys")]);

/** The last client that commits under an idempotency key outside its token's prefixes. */
const lenientClient = await loadClient("524590e7");

const samples: Readonly<Record<PrivateKind, readonly [key: string, value: string]>> = {
  turn: ["_raft/a%2Fn/turn", "1"],
  claim: ["_raft/a%2Frunning/once", ""],
  result: ["_raft/a%2Fdone/once", "{}"],
  receipt: ["_raft/a%2F/results/1", "{}"],
  authorReceipt: [`${authorRoot}a%2F/results/2/0`, "{}"],
  marker: ["_raft/a%2F/results/2", ""],
  limit: ["_raft/a%2Fapi/limit/1000", "1"],
  place: ["_raft/a%2Fgpu/permits/1", ""],
};
const keysOf = (...kinds: PrivateKind[]): string[] => kinds.map((kind) => samples[kind][0]).toSorted();
const lasting = ["result", "receipt", "authorReceipt", "limit"] as const;
const shown = ["A", ...keysOf(...lasting, "claim", "place"), "a/n"];

type Version = "present" | "former";
let server: BackupClient;
let raft: present.RaftClient;

function clientOf(
  token?: string,
  client: Version | "lenient" = "present",
  worker: Version = "present",
  group = "default",
) {
  const fetch = (url: string, init: RequestInit): Promise<Response> =>
    worker === "present"
      ? server.send(init.method ?? "GET", url, init)
      : asRequest(
          async () =>
            await formerWorker.default.fetch(
              new Request(url, init),
              variablesOf(formerWorker.default, server.nodes.env(variables)),
            ),
        );
  return { present, former: formerClient, lenient: lenientClient }[client].connect({
    url: "http://localhost",
    fetch,
    group,
    token: token ?? "root",
  });
}

const variables = { API_TOKEN: "root" };
const asRoot = { authorization: "Bearer root" };

async function tokenOf(name: string, prefixes: string[], more = {}): Promise<string> {
  const body = JSON.stringify({ name, role: "writer", groups: ["*"], prefixes, ...more });
  return (await (await server.send("POST", "/v1/tokens", { body, headers: asRoot })).json<{ token: string }>()).token;
}

const names = (entries: readonly { key: string }[]): string[] => entries.map(({ key }) => key);
const putSamples = () =>
  raft.txn({
    success: [["A", ""] as const, ...Object.values(samples), ["a/n", "1"] as const].map(([key, value]) => ({
      put: { key, value },
    })),
  });

beforeEach(() => {
  server = new BackupClient(new FakeNamespace(["n1"]), { ...variables, RAFT_BACKUPS: fakeBucket() });
  raft = clientOf();
});

test("each kind of the table is recognized by its key and its value", () => {
  const found = Object.values(samples).map(([key, { length }]) => privateKindOf({ key, valueBytes: length }));
  expect(found).toEqual(Object.keys(privateKinds));
  expect(privateKindOf({ key: samples.claim[0], valueBytes: 0, metadata: '{"error":"quota_exceeded"}' })).toBe(
    "result",
  );
});

describe("a range with the keys of the application", () => {
  beforeEach(async () => void (await putSamples()));

  test("has no turn in any page, count or transaction", async () => {
    for (const reverse of [false, true]) {
      const pages = [];
      for await (const entry of raft.list({ pageSize: 1, reverse })) pages.push(entry);
      expect(names(pages)).toEqual(reverse ? shown.toReversed() : shown);
    }
    expect(names(await raft.transaction((tx) => tx.list()))).toEqual(shown);
    const start = "\0";
    const { results } = await raft.txn({
      success: [{ get: { start, countOnly: true } }, { get: { start, limit: shown.length - 1 } }],
    });
    expect(results).toMatchObject([
      { count: shown.length },
      { count: shown.length, more: true, entries: shown.slice(0, -1).map((key) => ({ key })) },
    ]);
    const whole = { count: shown.length, entries: shown.map((key) => ({ key })) };
    const mixed = { success: [{ get: { start } }, { put: { key: "A", value: "" } }] };
    expect(await raft.txn(mixed)).toMatchObject({ results: [whole, {}] });
    expect(await raft.batch([{ txn: mixed }])).toMatchObject([{ results: [whole, {}] }]);
  });

  test("has no turn in etcd's API", async () => {
    const body = JSON.stringify({ key: btoa("\0"), range_end: btoa("\0"), limit: shown.length });
    const response = await server.send("POST", "/v3/kv/range", { body, headers: asRoot });
    const {
      kvs,
      count,
      more = false,
    } = await response.json<{ kvs: { key: string }[]; count: string; more?: boolean }>();
    expect([kvs.map(({ key }) => atob(key)), Number(count), more]).toEqual([shown, shown.length, false]);
  });

  test("has no turn in a watch, neither from the history nor live", async () => {
    const seen: string[] = [];
    const text = (await server.get("/v1/watch?from=1", asRoot)).body!.pipeThrough(new TextDecoderStream());
    await raft.txn({ success: keysOf("turn", "marker").map((key) => ({ delete: { key } })) });
    await raft.put("end", "");
    for await (const part of text) {
      seen.push(...Array.from(part.matchAll(/"key":"([^"]*)"/g), ([, key = ""]) => key));
      if (seen.includes("end")) break;
    }
    expect(seen.toSorted()).toEqual([...shown, "end"]);
  });

  test("shows a turn to a list within _raft/, and to a read of its key", async () => {
    expect(names((await raft.list({ prefix: "_raft/" })).entries)).toEqual(
      keysOf(...lasting, "claim", "place", "turn"),
    );
    expect(await raft.getText(samples.turn[0])).toBe("1");
  });
});

describe("the private keys that arrive in another group", () => {
  const arrived = async (): Promise<string[]> =>
    names((await clientOf(undefined, "present", "present", "copy").list({ prefix: "_raft/" })).entries);
  beforeEach(async () => void (await putSamples()));

  test.each([
    ["", keysOf(...lasting, "place")],
    ["&only=a/", keysOf(...lasting)],
  ])("by a restore from the bucket with %j belong to no running call, and are verified", async (query, keys) => {
    await server.post("/v1/backups", asRoot);
    expect(await server.post(`/v1/restore?into=copy${query}`, asRoot)).toMatchObject({ verified: true });
    expect(await arrived()).toEqual(keys);
  });

  test.each([
    ["", keysOf(...lasting, "place")],
    ["_raft/a%252F", keysOf("result", "receipt", "limit")],
  ])("by an import of the prefix %j belong to no running call, and are verified", async (prefix, keys) => {
    const file = await (await server.get(`/v1/export?prefix=${prefix}`, asRoot)).text();
    expect(await server.imported(file, "", asRoot)).toMatchObject({
      verified: true,
      created: expect.any(Number) as number,
    });
    expect(await arrived()).toEqual(keys);
  });

  test("by a tenant's import leave out the receipts of other authors", async () => {
    const file = await (await server.get(`/v1/export?prefix=${encodeURIComponent(authorRoot)}`, asRoot)).text();
    const headers = { authorization: `Bearer ${await tokenOf("a", ["a/"])}` };
    expect(await server.imported(file, "", headers)).toMatchObject({ created: 0, skipped: 1 });
  });
});

describe("the result of a transaction", () => {
  /** Counts its runs below the last prefix. */
  const order = (client: present.RaftClient, owner: string, idempotencyKey = "order-1") =>
    client.transaction((tx) => tx.increment(`${owner}/runs`).then(() => `secret of ${owner}`), { idempotencyKey });

  test.each(["order-1", "common/order-1"])("with the key %s stays with its author's prefixes", async (key) => {
    const owners = ["north", "common", "south"];
    const tokens = await Promise.all(owners.map((name) => tokenOf("app", [...new Set(["common/", `${name}/`])])));
    for (const client of [key === "order-1" ? "lenient" : "present", "present"] as const) {
      for (const [at, owner] of owners.entries()) {
        expect(await order(clientOf(tokens[at], client), owner, key)).toBe(`secret of ${owner}`);
      }
    }
    expect(await Promise.all(owners.map((owner) => raft.getJson(`${owner}/runs`)))).toEqual([1, 1, 1]);
  });

  test("is neither listed, read nor planted by a token with fewer or other rights", async () => {
    const service = clientOf(await tokenOf("service", ["public/", "billing/"]), "lenient");
    const others = [await tokenOf("writer", ["public/"]), await tokenOf("rival", ["public/", "x/"])].map((token) =>
      clientOf(token),
    );
    await order(service, "billing");
    const [{ key } = { key: "" }] = (await raft.list({ prefix: authorRoot })).entries;
    for (const other of others) {
      expect((await other.list({ prefix: "_raft/public%2F" })).entries).toEqual([]);
      await expect(other.get(key)).rejects.toThrow("forbidden");
      await expect(other.put(key.replace("order-1", "order-2"), "{}")).rejects.toThrow("forbidden");
    }
    await others[0]?.put("_raft/public%2F/results/order-2", '{"result":"planted"}');
    expect(await order(service, "billing", "order-2")).toBe("secret of billing");
    expect(await order(clientOf(await tokenOf("peer", ["public/", "billing/"])), "billing")).toBe("secret of billing");
    expect(await raft.getJson("billing/runs")).toBe(2);
  });

  test("counts towards its author's quota", async () => {
    const service = clientOf(await tokenOf("service", ["public/", "billing/"], { quotas: { bytes: 1000 } }));
    await expect(service.transaction(() => "x".repeat(1000), { idempotencyKey: "public/k" })).rejects.toThrow(
      "quota_exceeded",
    );
    expect(await new present.RaftAdmin(service).usage()).toMatchObject({ keys: 0 });
  });

  test("follows a renamed prefix", async () => {
    await order(clientOf(await tokenOf("before", ["old/", "billing/"]), "lenient"), "billing");
    await raft.put("old/key", "");
    await raft.move({ prefix: "old/" }, "new/");
    expect(await order(clientOf(await tokenOf("after", ["new/", "billing/"])), "billing")).toBe("secret of billing");
    expect(await raft.getJson("billing/runs")).toBe(1);
  });

  test.each([[["a/"]], [["common/", "a/"]]])("of a token with %j is made once, also after 0.5.0", async (prefixes) => {
    const token = await tokenOf("a", prefixes);
    for (const first of ["former", "present"] as const) {
      for (const key of [first, `a/${first}`]) {
        expect(await order(clientOf(token, key === "present" ? "lenient" : first, first), "a", key)).toBe(
          "secret of a",
        );
        expect(await order(clientOf(token), "a", key)).toBe("secret of a");
      }
    }
    expect(await raft.getJson("a/runs")).toBe(4);
  });

  test("that 0.5.0 has stored goes to its author's peers, but not to a tenant with a common prefix", async () => {
    const [north, peer, south] = [
      await tokenOf("north", ["common/", "north/"]),
      await tokenOf("peer", ["common/", "north/"]),
      await tokenOf("south", ["common/", "south/"]),
    ];
    await order(clientOf(north, "former", "former"), "north");
    expect([await order(clientOf(south, "lenient"), "south"), await order(clientOf(peer), "north")]).toEqual([
      "secret of south",
      "secret of north",
    ]);
    expect(await raft.getJson("north/runs")).toBe(1);
  });
});
