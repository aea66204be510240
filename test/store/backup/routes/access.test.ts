/** What a token must allow for exports, imports and backups. */

import { beforeEach, expect, test } from "vitest";
import { failure } from "../../http/client.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { BackupClient, linesOf } from "../backup-client.ts";

const admin = { authorization: "Bearer first-admin" };

let client: BackupClient;

beforeEach(() => {
  client = new BackupClient(new FakeNamespace(), { API_TOKEN: "first-admin", RAFT_OPEN: "" });
});

async function token(role: string, prefixes: readonly string[]): Promise<Record<string, string>> {
  const body = JSON.stringify({ name: role, role, groups: ["*"], prefixes });
  const response = await client.send("POST", "/v1/tokens", { headers: admin, body });
  return { authorization: `Bearer ${(await response.json<{ token: string }>()).token}` };
}

test("readers export, writers import, each below its prefixes, and administrators use backups", async () => {
  const [reader, writer] = [await token("reader", ["a/"]), await token("writer", ["a/"])];
  for (const key of ["a/1", "b/1"]) await client.put(`/v1/kv/${key}?ttl=1h`, key, admin);
  const forbidden = { status: 403, code: "forbidden" };

  const exported = await (await client.get("/v1/export?prefix=a/", reader)).text();
  expect(linesOf(exported)).toMatchObject([{}, { key: "a/1" }, { end: { keys: 1 } }]);
  expect(await failure(await client.get("/v1/export", reader))).toMatchObject(forbidden);
  expect(await failure(await client.import(exported, "", reader, "default"))).toMatchObject(forbidden);
  expect(await client.imported(exported, "", writer, "default")).toMatchObject({ replaced: 1 });
  expect(await failure(await client.import(exported, "?prefix=b/", writer, "default"))).toMatchObject(forbidden);
  expect(await failure(await client.get("/v1/backups", writer))).toMatchObject(forbidden);
  expect(await failure(await client.send("POST", "/v1/restore?into=c", { headers: writer }))).toMatchObject(forbidden);
  // This deployment has no bucket.
  expect(await failure(await client.get("/v1/backups", admin))).toMatchObject({ status: 503, code: "misconfigured" });
});

test("a reader exports its keys with their lifetimes, also if others share their lease", async () => {
  await client.send("POST", "/v1/leases?ttl=1h&id=7", { headers: admin });
  for (const key of ["a/1", "b/1"]) await client.put(`/v1/kv/${key}?lease=7`, key, admin);
  const exported = await (await client.get("/v1/export?prefix=a/", await token("reader", ["a/"]))).text();
  expect(linesOf(exported)).toMatchObject([{}, { key: "a/1", lease: "7" }, { end: { keys: 1 } }]);
});

test("several writers may import the same keys with the same idempotency key, each below its prefix", async () => {
  const dump = ["x/1", "x/2"].map((key) => JSON.stringify({ key, value: "1", ttl_ms: 60_000, lease: "7" })).join("\n");
  for (const prefix of ["a/", "b/"]) {
    const headers = { ...(await token("writer", [prefix])), "idempotency-key": "seed" };
    expect(await client.imported(dump, `?prefix=${prefix}`, headers)).toMatchObject({ created: 2 });
  }
});

test("an import of forbidden keys grants no lease, and says that it had no effect", async () => {
  const dump = JSON.stringify({ key: "b/1", value: "1", ttl_ms: 60_000, lease: "7" });
  const response = await client.import(dump, "", await token("writer", ["a/"]), "default");
  expect(await response.json()).toMatchObject({ error: { code: "forbidden", ambiguous: false } });
  expect(await (await client.get("/v1/leases", admin)).json()).toMatchObject({ leases: [] });
});
