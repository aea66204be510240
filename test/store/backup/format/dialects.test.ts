/** Dumps of other stores, as their tools write them. */

import { expect, test } from "vitest";
import { failure } from "../../http/client.ts";
import { BackupClient, inPieces } from "../backup-client.ts";

const lines = (...all: readonly string[]): string => all.join("\n");

/** From `consul kv export`, Consul's HTTP API, wrangler and etcdctl. */
const consul = lines("[", "\t{", '\t\t"key": "k",', '\t\t"flags": 42,', '\t\t"value": "Ynw="', "\t}", "]");
const consulApi = '[{"LockIndex":0,"Key":"k","Flags":42,"Value":"Ynw=","CreateIndex":1,"ModifyIndex":9}]';
const bulkPut =
  '[{"key":"k","value":"Ynw=","base64":true,"metadata":{"flags":42},"expiration_ttl":60},{"key":"old","value":"","expiration":5}]';
const bulkGet = lines("{", '  "k": {', '    "value": "b|"', "  },", '  "gone": {', '    "value": null', "  }", "}");
const bulkGetAnyNames = lines(
  "{",
  '  "export": {',
  '    "value": "1"',
  "  },",
  '  "k": {',
  '    "value": "b|"',
  "  }",
  "}",
);
const bulkGetText = '{"k":"b|","gone":null}';
const etcd =
  '{"header":{"cluster_id":14841639068965178418,"member_id":10276657743932975437,"revision":9,"raft_term":2},' +
  '"kvs":[{"key":"aw==","create_revision":2,"mod_revision":3,"version":2,"value":"Ynw="},' +
  '{"key":"bA==","create_revision":4,"mod_revision":4,"version":1,"value":"eA==","lease":7587884324349098765}],"count":2}';
const etcdSorted =
  '{"count":1,"header":{"cluster_id":1,"revision":9},' +
  '"kvs":[{"create_revision":2,"key":"aw==","mod_revision":3,"value":"Ynw=","version":2}]}';
const snapshot = '{"key":"aw==","create_revision":"2","mod_revision":"3","version":"2","value":"Ynw="}\n';

test.each([
  ["consul", consul, 1, 0],
  ["consul", consulApi, 1, 0],
  ["workers-kv", bulkPut, 2, 1],
  ["workers-kv", bulkGet, 1, 0],
  ["workers-kv", bulkGetText, 1, 0],
  ["workers-kv", bulkGetAnyNames, 2, 0],
  ["etcd", etcd, 2, 0],
  ["etcd", etcdSorted, 1, 0],
  ["etcd", `${etcdSorted}\r\n\uFEFF${etcdSorted.replace("aw==", "bA==")}\n`, 2, 0],
  ["etcd", snapshot, 1, 0],
  ["etcd", '{"key":"aw==","create_revision":2,"mod_revision":3,"version":2,"value":"Ynw="}', 1, 0],
])("a dump of %s is recognized: %.60j", async (format, dump, keys, expired) => {
  const client = new BackupClient();
  const query = `?lease_ttl=1h&accept_loss=${dump.includes("null")}`;
  expect(await client.imported(dump, query)).toMatchObject({ format, keys, created: keys - expired, expired });
  const copy = await client.get("/v1/groups/copy/kv/k");
  expect(await copy.text()).toBe("b|");
  const hasFlags = format === "consul" || dump === bulkPut;
  expect(copy.headers.get("x-raft-metadata")).toBe(hasFlags ? '{"flags":42}' : null);
  const { body } = new Response(inPieces(dump, 5));
  const again = await client.send("POST", `/v1/groups/copy/import${query}`, { body, duplex: "half" } as RequestInit);
  expect(await again.json()).toMatchObject({ format, keys, replaced: keys - expired, expired });
});

test.each(["kvs", "end", "export", "key", "value"])("a key of Workers KV may have the name %s", async (name) => {
  for (const indent of [0, 2]) {
    const client = new BackupClient();
    await client.imported(JSON.stringify({ [name]: { value: "1" }, z: { value: "2" } }, undefined, indent));
    expect(await client.entries("copy")).toMatchObject([
      { key: name, value: "1" },
      { key: "z", value: "2" },
    ]);
  }
});

test("the list that `raftctl export` writes keeps its encodings, types and lifetimes", async () => {
  const client = new BackupClient();
  const entries = [
    { key: "a", value: "plain", metadata: 1 },
    { key: "b", value: "/g==", encoding: "base64", content_type: "image/png", ttl_ms: 60_000 },
    { key: "c", value: "\uFFFD" },
    { key: "/w==", key_encoding: "base64", value: "last" },
  ];
  const list = lines("[", entries.map((entry) => JSON.stringify(entry)).join(",\n"), "]");
  expect(await client.imported(list)).toMatchObject({ format: "lines", created: 4 });
  const [a, b, ...rest] = entries;
  expect(await client.entries("copy")).toMatchObject([a, { ...b, ttl_ms: expect.any(Number) as number }, ...rest]);
});

test("an entry with the lease 0 has no lease, and one with another lease needs lease_ttl", async () => {
  const list = '[{"key":"a","value":"1","lease":0},{"key":"b","value":"2","lease":"7"}]';
  await expect(new BackupClient().imported(list)).rejects.toThrow(
    /key \\"b\\" has a lease.*lease_ttl=1h.*"imported":0/,
  );
  expect(await new BackupClient().imported(list, "?lease_ttl=10m")).toMatchObject({ created: 2, expired: 0 });
});

test("a repetition can't change the lease_ttl of the import", async () => {
  const query = "?lease_ttl=1m";
  const [client, once] = [new BackupClient(), { "idempotency-key": "1" }];
  await client.imported(etcd, query, once);
  const { revision } = client.nodes.group("copy");
  const response = await client.import(etcd, "?lease_ttl=1h", once);
  expect(await response.json()).toMatchObject({
    error: { code: "idempotency_key_reused", message: expect.stringContaining("lease_ttl") as unknown },
  });
  expect(await client.imported(etcd, query, once)).toMatchObject({ remembered: true });
  expect(client.nodes.group("copy").revision).toBe(revision);
  expect(await client.imported(etcd, "?lease_ttl=1h", { "idempotency-key": "2" })).toMatchObject({ expired: 0 });
});

test("the leases of etcd get the lifetime that the request names", async () => {
  const client = new BackupClient();
  expect(await client.imported(etcd, "?lease_ttl=10m")).toMatchObject({ created: 2, expired: 0 });
  client.nodes.group("copy").advance(601_000);
  expect((await client.get("/v1/groups/copy/kv/l")).status).toBe(404);
});

test.each([
  ['[{"name":"a"}]', "wrangler kv bulk get"],
  ['[{"key":"a","value":"1"},{"key":"b"', "The dump ends early, after 1 values."],
  ['[{"key":"a","value":"1"} {"key":"b","value":"2"}]', "Value 1 must be JSON. Unexpected non-whitespace character"],
  ['```json\n[{"key":"a","value":"1"}]\n```', "begins with a Markdown code fence"],
  ['{"success":true,"result":{}}', 'Value 1 ("success").value must be a string.'],
  ['{\n "key": "a",\n "value": "1"\n}', "on one line, as `jq -c` does"],
  ['[{"key":"a","value":"1"}]]\n[{"key":"b","value":"2"}][', "unmatched bracket"],
  ['{"export":"1","b":"2"}', "Line 1 has an unknown field export"],
  ['{"end":{"keys":0},"key":"a","value":"1"}', "Line 1 has an unknown field end"],
  ['{"end":{"metadata":1,"value":"1"}}', "format=workers-kv"],
  ['{"header":{"cluster_id":1},"succeeded":true,"responses":[]}', '("succeeded") is not part of the output'],
  ['{"header":{"cluster_id":1},"kvs":[],"other":[{"key":"Yg=="}]}', '("other") is not part of the output'],
  ['{"a":"1","kvs":[{"key":"YQ==","value":"YQ=="}]}', 'is in a list "kvs"'],
  ['{"a":{"value":null,"unit":"ms"}}', "unknown field unit"],
  ['[{"key":"user","value":"root","create_revision":1,"mod_revision":1}]', "format=etcd"],
  ['{"create_revision":2,"key":"L2E=","mod_revision":2,"value":"eA=="}', "format=etcd"],
  ['["a"]', "Value 1 must be an object with a key and its value."],
  ['{"put":{"key":"a","value":"1"}}', "Value 1 must be a key with its value."],
  ['[{"key":"a","flags":0,"value":"?"}]', "Value 1.value must be base64."],
])("%j is refused", async (dump, message) => {
  const response = await new BackupClient().import(dump);
  const { error } = await response.clone().json<{ error: { message: string } }>();
  expect(error.message).toContain(message);
  expect(await failure(response)).toMatchObject({ status: 400, code: "invalid_body" });
});

test.each(['{"key":"L2FwcA==","value":"eA=="}', '[{"key":"L2FwcA==","value":"eA=="}]'])(
  "the picked fields of etcd in %s are refused, unless the format is named",
  async (dump) => {
    await expect(new BackupClient().imported(dump)).rejects.toThrow(/format=etcd.*If they are text/);
    const client = new BackupClient();
    expect((await client.imported(dump, "?format=etcd")).losses).toBeUndefined();
    expect(await client.pairs("copy")).toEqual(["/app=x"]);
  },
);

const keysOnly = etcd.replaceAll(/,"value":"[^"]*"/g, "");

test.each([
  ["a limit", etcd.replace('"count":2', '"more":true,"count":5'), '"more":true'],
  ["a count", etcd.replace('"count":2', '"count":3'), "has 2 keys, but its count is 3"],
  ["a count alone", '{"header":{"cluster_id":"1"},"count":"5"}', "has 0 keys, but its count is 5"],
  ["keys without values", keysOnly, "--keys-only"],
  ["keys without values behind others", `${etcdSorted.replace("aw==", "YQ==")}\n${keysOnly}`, "--keys-only"],
  ["keys without values before others", `${keysOnly}\n${etcd}`, "--keys-only"],
  ["replaced bytes", '{\n "k": "\uFFFDPNG"\n}', "U+FFFD"],
  ["a missing start", '{"key":"k","value":"1"}\n{"end":{"keys":2}}', "ends an export of 2 keys"],
  ["an error", '[{"key":"a","value":"1"}]\nError: failed', 'followed by other text: "Error: failed"'],
  ["a stray member", '{"a":"1"} "b":"2"', "followed by other text"],
  ["a key without a value", '{"a":"1","gone":null}', 'skipped: "gone"'],
  ["an unknown first field", '{"type":"string","key":"k","value":"1"}', '"key" and "value"'],
  ["capitalized fields", '{"Key":"k","Value":"MQ=="}', '"Key" and "Value"'],
  ["repeated fields", '{"id":"k","text":"1"}\n{"id":"l","text":"2"}', '"id" twice'],
  ["namespaces", '[{"key":"k","flags":0,"namespace":"a"},{"key":"k","flags":0,"namespace":"b"}]', "another namespace"],
])("a dump that shows its loss by %s is imported only on request", async (_, dump, sign) => {
  const client = new BackupClient();
  const refusal = { error: { code: "invalid_body", message: expect.stringContaining(sign) as string } };
  await client.put("/v1/groups/copy/kv/k", "mine");
  for (const query of ["?lease_ttl=1h&dry_run=true", "?lease_ttl=1h"]) {
    expect(await (await client.import(dump, query)).json()).toMatchObject(refusal);
  }
  expect(await client.pairs("copy")).toEqual(["k=mine"]);
  const { losses } = await client.imported(dump, "?lease_ttl=1h&accept_loss=true");
  expect(losses).toContainEqual(expect.stringContaining(sign));
});

test.each([
  ['[{"key":"a","value":"1","expiration":1900000000000}]', "Value 1.expiration must be in seconds"],
  ['{"key":"a","value":"1","ttl_ms":90000000000000}', "Line 1.ttl_ms must be in milliseconds"],
])("a dry run refuses the lifetime of %s", async (dump, message) => {
  expect(await (await new BackupClient().import(dump, "?dry_run=true")).text()).toContain(message);
});

test.each(["key", "metadata", "end", "export"])("a key named %s does not decide the format", async (name) => {
  const dump = JSON.stringify({ [name]: "1", other: "2" }, null, 2);
  expect(await new BackupClient().imported(dump)).toMatchObject({ format: "workers-kv", created: 2 });
});

const ofEtcd = (key: string, value?: string): string =>
  JSON.stringify({ key: btoa(key), create_revision: 2, mod_revision: 2, version: 1, value });
const ofConsul = (key: string, value?: string): string => JSON.stringify({ Key: key, Flags: 0, Value: value ?? null });

test.each<[string, typeof ofEtcd, (records: readonly string[]) => string]>([
  ["lines of etcd", ofEtcd, (records) => lines(...records)],
  ["a list of etcd", ofEtcd, (records) => `{"kvs":[${records.join()}]}`],
  ["a list of Consul", ofConsul, (records) => `[${records.join()}]`],
])("in %s a record without a value empties a key only on request", async (_, record, join) => {
  const client = new BackupClient();
  await client.put("/v1/groups/copy/kv/k", "mine");
  await client.put("/v1/groups/copy/kv/empty", "");
  const dump = join([record("a", "MQ=="), ...["k", "empty", "new", "a"].map((key) => record(key))]);
  const losses = [expect.stringContaining("keep theirs")];
  expect(await client.imported(dump, "?dry_run=true")).toMatchObject({ skipped: 1, losses });
  expect(await client.imported(dump)).toMatchObject({ created: 2, replaced: 1, skipped: 2, losses });
  expect(await client.pairs("copy")).toEqual(["a=1", "empty=", "k=mine", "new="]);
  expect(await client.imported(dump, "?accept_loss=true")).toMatchObject({ skipped: 0 });
  expect(await client.pairs("copy")).toEqual(["a=", "empty=", "k=", "new="]);
});

test.each([
  [{ expiration: 0 }, "undefined"],
  [{ expiration_ttl: 0 }, "undefined"],
  [{ expiration: 0, expiration_ttl: 0 }, "undefined"],
  [{ expiration: 0, expiration_ttl: 3600 }, "number"],
  [{ expiration: 4_000_000_000, expiration_ttl: 0 }, "number"],
])("a zero in the lifetime of a key of Workers KV counts as a missing field: %j", async (lifetime, type) => {
  const client = new BackupClient();
  const dump = JSON.stringify([{ key: "k", value: "1", ...lifetime }]);
  expect(await client.imported(dump)).toMatchObject({ created: 1, expired: 0 });
  expect((await client.entries("copy")).map((entry) => typeof entry["ttl_ms"])).toEqual([type]);
});

test.each(["\nSuccess!\n", "\r\n\r\nSuccess!\r\n", "Success!"])("Wrangler's dumps may end with %j", async (end) => {
  const client = new BackupClient();
  const { losses } = await client.imported(`{\n "a": {"value": "1"}\n}${end}{\n "b": "Success!"\n}${end}`);
  expect([losses, await client.pairs("copy")]).toEqual([undefined, ["a=1", "b=Success!"]]);
});
