/** A file restored in parts has the result of one request, and no doubt about a file is silent. */

import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { ExportWriter } from "../../../../src/store/backup/format/export-writer.ts";
import { concatenate, encodeText } from "../../../../src/support/bytes/records.ts";
import { Restorer } from "./restorer.ts";

const value = "v".repeat(100_000);
const keys = Array.from({ length: 12 }, (_, at) => `k/${at + 10}`);
const list = (record: (key: string) => object): string => JSON.stringify(keys.map(record));
const etcd = `{"header":{"revision":900},"kvs":${list((key) => ({ key: btoa(key), value: btoa(value), lease: 7 }))}}`;

/** All keys share a lease, which was renewed while they were saved. */
function backupOf(text = value, prefix = ""): Uint8Array {
  const writer = new ExportWriter({ format: 1, group: "shop", prefix: encodeText(prefix), revision: 900, timeMs: 0 });
  for (const [at, key] of keys.entries()) {
    const entry = { key: encodeText(key), value: encodeText(text), contentType: "text/plain", metadata: '{"a":1.0}' };
    writer.add(
      { createRevision: 2, modRevision: 2, version: 1 },
      { ...entry, lifetime: { lease: "7", leftMs: 3_600_000 + at } },
    );
  }
  return concatenate([writer.take(), writer.endLine()]);
}
const backup = backupOf();
const writesPart = (query: URLSearchParams, part: string): boolean =>
  query.get("part") === part && !query.has("dry_run") && !query.has("compare");

test.each([
  ["a backup", backup],
  ["a gzipped backup", gzipSync(backup)],
  ["joined backups", concatenate([backup, backupOf("later")])],
  ["the backup of a prefix", backupOf(value, "k/")],
  ["etcd's JSON", etcd],
  ["Consul's export", list((key) => ({ key, flags: 3, value: btoa(value) }))],
  ["a list with a byte order mark", `\uFEFF${list((key) => ({ key, value, expiration_ttl: 600, metadata: ["é"] }))}`],
  ["a bulk read", JSON.stringify(Object.fromEntries(keys.map((key) => [key, { value }])))],
])("%s in parts gives the state of one request", async (kind, file) => {
  const [parts, whole] = [new Restorer(), new Restorer()];
  const { code, said } = await parts.restore(file, "--lease-ttl", "1h", "--prefix", "p/", "--json");
  const result = await (
    await whole.worker.send("POST", "/v1/import?lease_ttl=1h&prefix=p/", { body: file })
  ).json<object>();
  // Only a backup has revisions that clients may hold.
  expect(said.includes("keeps its own revisions")).toBe(kind.includes("backup"));
  expect([code, JSON.parse(said.split("\n").at(-1)!)]).toEqual([0, { ...result, created: 12, group: "default" }]);
  const stateOf = async (store: Restorer): Promise<unknown> => {
    const all = await store.keys();
    const content = /"content":"\w+"/.exec(await store.get("export?summary=true"))![0];
    return [
      content,
      new Set(all.map(({ lease }) => lease)).size,
      all.map((one) => "ttl_ms" in one),
      (await store.put("next")) > 900,
    ];
  };
  expect(await stateOf(parts)).toEqual(await stateOf(whole));
});

test("an interrupted restore continues, and writes each key once", async () => {
  const store = new Restorer();
  await store.put("used");
  store.intercept = async (query) => (writesPart(query, "2") ? new Response("", { status: 403 }) : undefined);
  const { code, said } = await store.restore(backup);
  expect([code, (await store.keys()).length]).toEqual([6, 10]);
  store.intercept = async () => undefined;
  expect((await store.restore(backup, "--continue", /--continue (\S+)/.exec(said)![1]!)).said).toMatch(
    /12 keys created.*verified/,
  );
  const all = (await store.keys()).slice(0, -1);
  expect(all.map(({ version, lease }) => [version, lease])).toEqual(keys.map(() => [1, all[0]!.lease]));
  expect(await store.put("next")).toBeGreaterThan(900);
});

test("a change of an earlier part is found", async () => {
  const store = new Restorer();
  store.intercept = async (query) => void (writesPart(query, "2") && (await store.put("k/10")));
  expect(await store.restore(backup)).toEqual({
    code: 6,
    said: expect.stringContaining("differs from the backup in 1 key") as unknown,
  });
});

test("a record without a value, and --keep-existing, spare a key", async () => {
  const store = new Restorer();
  await store.put("k/21", "mine");
  const file = list((key) => ({ key, flags: 0, value: key === "k/21" ? null : btoa(value) }));
  expect((await store.restore(file, "--yes")).said).toMatch(/1 skipped.*--accept-loss/s);
  expect(await store.restore(backup, "--keep-existing")).toEqual({
    code: 0,
    said: expect.stringContaining("12 skipped") as unknown,
  });
  expect(await store.get("kv/k/21")).toBe("mine");
});

const sized = (sizes: Record<string, number>): string =>
  JSON.stringify(Object.entries(sizes).map(([key, size]) => ({ key, value: "x".repeat(size) })));
const large = sized({ a: 1, "img/hero": 2e6, "img/map": 9e6, z: 1 });

test.each([
  ["a dry run", backup, ["--dry-run"], 0, /would result in: 12 keys created/],
  ["a missing end", backup.subarray(0, backup.lastIndexOf(0x0a, -2)), [], 1, /truncated/],
  ["an altered value", backup.with(1_100_000, 0x77), [], 1, /altered/],
  ["large values", large, ["--accept-loss"], 1, /"img\/hero", "img\/map".*--skip-large.*recipes\.md/],
  ["a value above the proxy's limit", sized({ a: 1, b: 1.2e6 }), [], 1, /Raise its limit/],
  ["an empty dump", "{}", [], 0, /no keys.*--remote/],
  ["nulls", '{"a":null,"b":{"value":null}}', ["--accept-loss"], 0, /2 skipped.*null.*"a", "b"/s],
  [
    "a truncated dump",
    '{"header":{"revision":5},"kvs":[{"key":"YQ==","value":"MQ=="}],"more":true}',
    [],
    1,
    /--accept-loss/,
  ],
  ["a lease without a TTL", '{"key":"a","value":"1","lease":"7"}', [], 1, /--lease-ttl 1h/],
])("nothing is written for %s", async (_, file, options, code, said) => {
  const store = new Restorer();
  expect(await store.restore(file, ...options)).toEqual({ code, said: expect.stringMatching(said) as unknown });
  expect(await store.keys()).toEqual([]);
});

test("large values are skipped on request, and named", async () => {
  expect((await new Restorer().restore(large, "--skip-large")).said).toMatch(
    /2 keys created.*2 skipped.*"img\/hero", "img\/map"/s,
  );
});

test.each([
  [["ZGIuZXhhbXBsZQ==", "NTQzMg=="], true],
  [["eWVz", ""], true],
  [["prod", "test", "true", "5432"], false],
  [["NTQzMg==", "a word"], false],
])("the values %j name --format consul: %s", async (values, warns) => {
  const file = JSON.stringify(values.map((one, at) => ({ key: `db/${at}`, value: one })));
  const store = new Restorer();
  expect((await store.restore(file, "--dry-run")).said.includes("--format consul")).toBe(warns);
  await store.restore(file, ...(warns ? ["--format", "consul"] : []));
  expect(await store.get("kv/db/0")).toBe(warns ? atob(values[0]!) : values[0]);
});

test("keys of etcd without its header get a warning about revisions", async () => {
  expect(
    (await new Restorer().restore('{"key":"YQ==","create_revision":2,"mod_revision":3,"value":"eA=="}')).said,
  ).toContain("may be lower");
});

test("import also stays below the limit of the proxy", async () => {
  const file = list((key) => ({ key, value }));
  expect(await new Restorer().run("import", file, "--format", "json")).toEqual({ code: 0, said: "12 keys stored\n" });
});

test("a --group that --into would override is refused", async () => {
  const { code, said } = await new Restorer().restore('[{"key":"a","value":"1"}]', "--into", "other");
  expect([code, said]).toEqual([2, expect.stringContaining("both name the target")]);
});

test.each([
  ["one page of a list", '{"items":[{"key":"a","value":"1"}],"cursor":"next","revision":7}', "--accept-loss"],
  ["replaced bytes", '[{"key":"a","value":"\uFFFDPNG"}]', "--accept-loss"],
  ["a lease without a TTL", '[{"key":"a","value":"1","lease":"7","mod_revision":2}]', "--lease-ttl=1h"],
])("import stores %s only with a flag", async (_, file, flag) => {
  const store = new Restorer();
  expect([(await store.run("import", file, "--format", "json")).code, await store.keys()]).toEqual([2, []]);
  await store.run("import", file, "--format", "json", flag);
  expect((await store.keys()).map((one) => [one.key, "ttl_ms" in one])).toEqual([["a", flag.includes("ttl")]]);
});
