/** Tests raftctl's two stores against a Worker over fake nodes, and behind a failing proxy. */

import { afterEach, expect, test, vi } from "vitest";
import { entryJson } from "../../../src/tools/cli/commands/entry-json.ts";
import { Connection } from "../../../src/tools/cli/connection.ts";
import { exitCode, exitCodeOf } from "../../../src/tools/cli/exit.ts";
import type { EntriesOptions } from "../../../src/tools/cli/store.ts";
import { connect, type Fetch, RaftAdmin, type RaftClient, type Span } from "../../../src/client/index.ts";
import { maxKeyBytes } from "../../../src/store/model/limits.ts";
import { TestWorker } from "../../group/test-worker.ts";

afterEach(() => vi.unstubAllGlobals());

const connection = (etcd: boolean): Connection => new Connection({ url: "http://localhost", etcd });

function serve(): RaftClient {
  const worker = new TestWorker();
  const fetch: Fetch = (url, init) => worker.send(init.method ?? "GET", url, init);
  vi.stubGlobal("fetch", fetch);
  return connect({ fetch });
}

function valuesOf(etcd: boolean, span: Span, options?: EntriesOptions): Promise<string[]> {
  return connection(etcd).run(async (store) => {
    const values: string[] = [];
    for await (const { value } of store.entries(span, options)) {
      values.push(new TextDecoder().decode(value ?? undefined));
    }
    return values;
  });
}

test("a value above 1 MiB is written whole, even if its text needs escapes", async () => {
  const raft = serve();
  const record = {
    key: Uint8Array.of(97),
    value: new Uint8Array(1_500_000).fill(1),
    contentType: "text/plain",
    line: 1,
  };
  const write = (keepExisting: boolean): Promise<boolean | undefined> =>
    connection(false).run(async (store) => await store.writeLarge?.(record, keepExisting));
  expect([await write(false), await write(true)]).toEqual([true, false]);
  const { value, contentType } = (await raft.get("a")) ?? {};
  expect([value?.length, contentType]).toEqual([record.value.length, record.contentType]);
});

test.each([false, true])("all pages show the revision that was asked for (etcd: %s)", async (etcd) => {
  const raft = serve();
  const keys = Array.from({ length: 102 }, (_, at) => `k${100 + at}`);
  const { revision } = await raft.txn({ success: keys.map((key) => ({ put: { key, value: "old" } })) });
  await raft.txn({ success: [{ put: { key: "k200", value: "new" } }, { delete: { key: "k201" } }] });
  expect(await valuesOf(etcd, { prefix: "k" }, { revision })).toEqual(keys.map(() => "old"));
});

test.each([false, true])("a read selects the same keys as a deletion (etcd: %s)", async (etcd) => {
  const key = "k".repeat(maxKeyBytes);
  await serve().put(key, "longest");
  expect(await valuesOf(etcd, { key })).toEqual(["longest"]);
  expect(await valuesOf(etcd, { start: "a", end: Uint8Array.of(0) })).toEqual(["longest"]);
});

test.each([false, true])("a write may have taken effect if a proxy fails (etcd: %s)", async (etcd) => {
  vi.stubGlobal("fetch", async () => new Response("Bad gateway", { status: 502 }));
  const hasty = new Connection({ url: "http://localhost", etcd }, 100);
  const codeOf = (operation: object) =>
    hasty.run((store) => store.txn({ success: [operation as never] })).catch(exitCodeOf);
  expect(await codeOf({ delete: { key: "a" } })).toBe(exitCode.ambiguous);
  expect(await codeOf({ get: { key: "a" } })).toBe(exitCode.unavailable);
});

test.each(["ECONNRESET", "ERR_HTTP2_STREAM_ERROR", "ERR_HTTP2_SESSION_ERROR"])(
  "a first write whose response is lost with %s may have taken effect",
  async (code) => {
    vi.stubGlobal("fetch", () => Promise.reject(new TypeError("fetch failed", { cause: { code } })));
    const hasty = new Connection({ url: "http://localhost", etcd: false }, 100);
    const writing = hasty.run((store) => store.txn({ success: [{ delete: { key: "a" } }] }));
    expect(await writing.catch(exitCodeOf)).toBe(exitCode.ambiguous);
  },
);

test("a watch over etcd's API fails if its connection ends", async () => {
  vi.stubGlobal("fetch", async () => Response.json({ result: { created: true } }));
  const watching = connection(true).run(async (store) => {
    for await (const change of store.follow({ key: "a" }, { signal: new AbortController().signal })) return change;
    return undefined;
  });
  await expect(watching).rejects.toMatchObject({ code: "unreachable" });
});

test("a key of an earlier revision does not count as expired because etcd has forgotten its lease", async () => {
  const raft = serve();
  const { revision, lease } = await raft.put("session", "value", { ttlMs: 3_600_000 });
  await raft.delete("session");
  const copies: object[] = [];
  await connection(true).run(async (store) => {
    for await (const copy of store.copies("", revision, () => {})) copies.push(copy);
  });
  expect(copies).toMatchObject([{ lease, ttlMs: null }]);
});

test("a taken key is put back although it is older than the history", async () => {
  const raft = serve();
  await raft.put("old", "value");
  await new RaftAdmin(raft).compact((await raft.put("later", "")).revision);
  await connection(false).run(async (store) => {
    const { results, revision } = await store.txn({ success: [{ delete: { key: "old", previous: true } }] });
    for (const entry of results[0]?.previous ?? []) await store.putBack(entry, revision, () => {});
  });
  expect(await raft.getText("old")).toBe("value");
});

test("the JSON of an entry has all digits of its metadata", async () => {
  serve();
  const metadata = '{"flags":18446744073709551615}';
  await fetch("http://localhost/v1/kv/a", { method: "PUT", headers: { "x-raft-metadata": metadata } });
  const text = await connection(false).run(async (store) => {
    for await (const entry of store.entries({ key: "a" })) return JSON.stringify(entryJson(entry));
    return "";
  });
  expect(text).toContain(metadata);
});

test.each([{}, { contentType: "image/png", metadata: { by: "me" } }])(
  "a taken key with %j is put back although its deletion is compacted",
  async (details) => {
    const raft = serve();
    await raft.put("job", Uint8Array.of(255, 0), details);
    const { value, contentType, metadata } = (await raft.get("job"))!;
    await connection(false).run(async (store) => {
      const { results, revision } = await store.txn({ success: [{ delete: { key: "job", previous: true } }] });
      await new RaftAdmin(raft).compact((await raft.put("later", "")).revision);
      for (const entry of results[0]?.previous ?? []) await store.putBack(entry, revision, () => {});
    });
    expect(await raft.get("job")).toMatchObject({ value, contentType, metadata });
  },
);
