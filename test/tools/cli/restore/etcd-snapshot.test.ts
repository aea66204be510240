/** `raftctl restore` reads a snapshot that etcd 3.4 has written. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { Restorer } from "./restorer.ts";

/** Five keys, a user and a role. Revisions 8 to 27 wrote and deleted another key, and are compacted. */
const compressed = readFileSync(join(import.meta.dirname, "compacted.db.gz"));
const snapshot = new Uint8Array(gunzipSync(compressed));

test.each([
  ["plain", snapshot],
  ["gzipped", compressed],
])("a %s snapshot gives its keys and leases, and names what is left out", async (_, file) => {
  const store = new Restorer();
  expect((await store.restore(file)).said).toMatch(
    /revision 27.*history.*1 user and 1 role.*5 keys created.*verified/s,
  );
  const keys = await store.keys();
  expect(keys.map(({ key, value }) => `${key}=${value}`)).toEqual(["\u0001bin=x", "a=two", "empty=", "l/1=1", "l/2=2"]);
  expect(keys[3]).toMatchObject({ lease: keys[4]!.lease!, ttl_ms: expect.closeTo(3_600_000, -6) as unknown });
});

const json = '{"header":{"revision":27},"kvs":[{"key":"YQ==","create_revision":2,"mod_revision":3,"value":"eA=="}]}';

test.each([
  ["a snapshot", snapshot, []],
  ["a snapshot below a prefix", snapshot, ["--prefix", "p/", "--format", "etcd"]],
  ["JSON", json, []],
  ["JSON below a prefix", json, ["--prefix", "p/"]],
  ["JSON without keys", '{"header":{"revision":"27"}}', []],
  ["long JSON without keys", `{"header":{"revision":27}}${" ".repeat(1e6)}`, []],
])("after %s, revisions continue above etcd's", async (_, file, options) => {
  for (const isUsed of [false, true]) {
    const store = new Restorer();
    if (isUsed) await store.put("before");
    expect(await store.restore(file, ...options)).toMatchObject({ code: 0 });
    expect(await store.put("after")).toBeGreaterThan(27);
  }
});

test.each([
  ["it is truncated", snapshot.subarray(0, 9000)],
  ["its checksum does not match", snapshot.with(17_000, 88)],
  ["truncated or damaged", compressed.subarray(0, -20)],
])("a damaged snapshot is refused: %s", async (cause, file) => {
  expect(await new Restorer().restore(file)).toEqual({ code: 1, said: expect.stringContaining(cause) as unknown });
});

test("earlier values and deleted keys in a snapshot are left out", async () => {
  const store = new Restorer();
  expect((await store.restore(readFileSync(join(import.meta.dirname, "with-history.db.gz")))).said).toContain(
    "6 keys created",
  );
  expect(await store.get("kv/a")).toBe("two");
});
