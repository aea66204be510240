/** Tests that a Worker written for Workers KV gets the same values and errors from this project. */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { connect } from "../../../../src/client/index.ts";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";
import { CloudflareKv, inSeconds } from "../../../harness/cloudflare-kv.ts";
import { Raftctl } from "../../../harness/raftctl.ts";
import { largeValueAdvice } from "../../../../src/store/model/large-values.ts";

type Outcome = readonly [string, unknown];

/** The oldest settings that the manual names. */
const older = [
  { name: "by-date", compatibilityDate: "2024-04-03" },
  { name: "by-flags", compatibilityDate: "2023-08-10", compatibilityFlags: ["rpc", "fetcher_no_get_put_delete"] },
];

const folder = mkdtempSync(join(tmpdir(), "durable-raft-kv-"));
let cluster: LocalCluster;
let consumer: URL;

beforeAll(async () => {
  const service = { worker: "durable-raft", exportName: "KvNamespace" };
  cluster = await startTestCluster({
    companions: [
      {
        name: "consumer",
        entry: "test/runtime/workers/kv-consumer.ts",
        compatibilityDate: "2026-10-01",
        namespaces: ["WORKERS_KV"],
        services: {
          RAFT_KV: { ...service, props: { prefix: "first/" } },
          MOVED_KV: { ...service, props: { prefix: "moved/" } },
          OTHER_KV: { ...service, props: { group: "other" } },
        },
      },
      ...older.map((worker) => ({
        ...worker,
        entry: "test/runtime/workers/kv-consumer.ts",
        services: { OTHER_KV: service },
      })),
    ],
  });
  consumer = await cluster.addressOf("consumer");
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

test("every step comes to the same", async () => {
  const response = await fetch(new URL("/steps", consumer));
  const { workers, raft } = await response.json<Record<"workers" | "raft", Outcome[]>>();
  expect(raft.length).toBeGreaterThan(80);
  expect(raft).toEqual(workers);
});

test("what is put there is in the group and behind the prefix that the binding names, with its end", async () => {
  const listed = await fetch(new URL("/v1/kv?prefix=first/&limit=1000", cluster.url));
  const { items } = await listed.json<{ items: { key: string; lease?: string; metadata?: unknown }[] }>();
  expect(items.find(({ key }) => key === "first/a")).toMatchObject({ value: "text" });
  const lease = items.find(({ key }) => key === "first/b")?.lease;
  const left = await fetch(new URL(`/v1/leases/${lease}`, cluster.url));
  expect(await left.json()).toMatchObject({
    granted_ttl_ms: expect.toSatisfy((ttl: number) => ttl > 598_000 && ttl <= 600_000) as number,
  });
  const other = await fetch(new URL("/other", consumer));
  expect(await other.json()).toEqual({ keys: [], list_complete: true, cacheStatus: null });
});

test("a list fills its pages without the keys of once, unless its prefix asks for them", async () => {
  const raft = connect({ url: String(cluster.url), group: "other" });
  onTestFinished(async () => void (await raft.deleteMany({ all: true })));
  for (const key of ["A", "_raft0", "a", "b", "c"]) await raft.put(key, "1");
  for (const name of ["x", "y", "z"]) await raft.once(name, {}, () => 1);
  const pages = async (options: object): Promise<string[]> => {
    const response = await fetch(new URL("/list", consumer), { method: "POST", body: JSON.stringify(options) });
    const { keys, cursor } = await response.json<{ keys: { name: string }[]; cursor?: string }>();
    return [keys.map(({ name }) => name).join(), ...(cursor === undefined ? [] : await pages({ ...options, cursor }))];
  };
  expect(await pages({})).toEqual(["A,_raft0,a,b,c"]);
  expect(await pages({ limit: 6 })).toEqual(["A,_raft0,a,b,c"]);
  expect(await pages({ limit: 2 })).toEqual(["A,_raft0", "a,b", "c"]);
  expect(await pages({ limit: 1, prefix: "_" })).toEqual(["_raft0"]);
  expect(await pages({ prefix: "_raft/" })).toEqual([expect.stringMatching(/^_raft\/x\//)]);
});

test("a value that is too long for a command is refused in the words of Workers KV", async () => {
  const response = await fetch(new URL("/large", consumer));
  expect(await response.json()).toEqual({
    threw: "Error",
    message: `KV PUT failed: 413 Value length of 1048577 exceeds limit of 1048576. ${largeValueAdvice}`,
  });
});

test("kvNamespace converts the arguments that RPC cannot send", async () => {
  const [workers, raft] = await (await fetch(new URL("/converted", consumer))).json<unknown[][]>();
  expect(raft).toEqual(workers);
  expect(raft?.at(-1)).toEqual([{ cents: 999 }, { a: 1 }, 9.99]);
});

test("without kvNamespace, the binding refuses the metadata and the keys that its page names", async () => {
  const refused = { threw: "DataCloneError" };
  expect(await (await fetch(new URL("/unconverted", consumer))).json()).toMatchObject({
    instance: refused,
    bare: refused,
    url: refused,
    toJson: { threw: "TypeError", message: expect.stringMatching(/`toJSON`.*kvNamespace/) as string },
  });
  expect(readFileSync("docs/build/workers-kv.md", "utf8")).toContain("`DataCloneError` if the metadata");
});

test.each(older)("a caller of $compatibilityDate works $name", async ({ name }) => {
  const response = await fetch(new URL("/get", await cluster.addressOf(name)));
  expect(await response.json()).toEqual({ returned: null });
});

test("keys that raftctl has copied read as they did in Workers KV", async () => {
  const kv = new CloudflareKv();
  const variables = await kv.start();
  onTestFinished(() => kv.stop());
  const details = { metadata: { title: "語".repeat(330) }, expiration: inSeconds(600) };
  kv.pairs.set("plain", { value: "1" }).set("ä/?", { value: Uint8Array.of(255, 0), ...details });
  const settings = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
  const raftctl = new Raftctl(folder, String(cluster.url));
  const result = await raftctl.run(`${settings.join(" ")} raftctl sync-kv namespace --prefix moved/`);
  expect(result).toEqual({ code: 0, output: "2 keys copied, 0 deleted, 2 equal on both sides\n", errors: "" });
  const response = await fetch(new URL("/moved", consumer));
  expect(await response.json()).toEqual([
    [{ name: "plain" }, { name: "ä/?", ...details }],
    ["ArrayBuffer", 255, 0],
  ]);
});
