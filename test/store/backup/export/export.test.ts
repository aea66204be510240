/** `GET /v1/export`: all keys at one revision, whole or with an error as its last line. */

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { compress } from "../../../../src/store/http/body/decompress.ts";
import { useBudget } from "../../../harness/use-budget.ts";
import { failure } from "../../http/client.ts";
import { faults } from "../../../group/faults.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { BackupClient, linesOf } from "../backup-client.ts";
import { patience } from "../../../harness/patience.ts";

const json = { "content-type": "application/json" };

describe("an export", () => {
  test("has every kind of key, between a first and a last line", async () => {
    const client = new BackupClient();
    await client.put("/v1/kv/b", "text \u{1f600}", {
      "content-type": "text/plain",
      "x-raft-metadata": '{ "n": 12345678901234567890 }',
    });
    await client.put("/v1/kv/%ff%00", new Uint8Array([0x80, 0]));
    await client.put("/v1/kv/a?ttl=1h", "");
    const lease = await (await client.send("POST", "/v1/leases?ttl=10m")).json<{ id: string }>();
    await client.put(`/v1/kv/l/1?lease=${lease.id}`, "1", json);
    await client.put(`/v1/kv/l/2?lease=${lease.id}`, "2", json);
    client.group.tick(60_000);
    const text = await client.export();
    expect(text).toContain('"metadata":{"n":12345678901234567890}');
    expect(linesOf(text)).toEqual([
      { export: { format: 1, group: "default", prefix: "", revision: 6, time: expect.any(String) as string } },
      expect.objectContaining({ key: "a", value: "", ttl_ms: expect.any(Number) as number, mod_revision: 4 }),
      expect.objectContaining({ key: "b", value: "text \u{1f600}", content_type: "text/plain" }),
      expect.objectContaining({ key: "l/1", value: "1", lease: lease.id, content_type: "application/json" }),
      expect.objectContaining({ key: "l/2", value: "2", lease: lease.id }),
      expect.objectContaining({ key: "/wA=", key_encoding: "base64", value: "gAA=", encoding: "base64" }),
      { end: { keys: 5, content: expect.any(String) as string, checksum: expect.any(String) as string } },
    ]);
  });

  test("has the lifetimes of a long page, so that its import has all keys", async () => {
    const client = new BackupClient();
    const lifetimes = [{}, { ttl_ms: 3_600_000 }, { ttl_ms: 3_600_000, lease: "7" }];
    const lines = Array.from({ length: 300 }, (_, at) => {
      return JSON.stringify({ key: `k${at}`, value: "a value", ...lifetimes[at % 3] });
    });
    await client.imported(lines.join("\n"), "", {}, "default");
    const text = await client.export();
    expect(linesOf(text).filter((line) => "ttl_ms" in line)).toHaveLength(200);
    expect(await client.imported(text)).toMatchObject({ created: 300, expired: 0, verified: true });
  });

  test("shows one revision, whatever is written meanwhile", async () => {
    const client = new BackupClient();
    await client.fill(2500);
    const before = await client.end();
    const response = await client.get("/v1/export");
    const reader = (response.body as ReadableStream<Uint8Array>).getReader();
    await reader.read();
    await client.delete("/v1/kv?prefix=k002");
    await client.put("/v1/kv/k002000", "new");
    let rest = "";
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      rest += new TextDecoder().decode(part.value);
    }
    expect(linesOf(rest).at(-1)).toMatchObject({
      end: { keys: 2500, content: (before["end"] as { content: string }).content },
    });
  });

  test.each(["", "?summary=true"])("lets other requests come first after each long part: %s", async (query) => {
    const client = new BackupClient();
    for (const key of "abcdefgh") await client.put(`/v1/kv/${key}`, key.repeat(100_000));
    const timers = vi.spyOn(globalThis, "setTimeout");
    await client.export(query);
    const breaks = timers.mock.calls.filter(([, durationMs]) => durationMs === 0);
    timers.mockRestore();
    expect(breaks.length).toBe(8);
  });

  test("is read from nodes that do not lead, and continues at another one", async () => {
    // A follower that a busy machine delays would count as more distant than the leader. So no time passes.
    vi.setSystemTime(Date.now());
    onTestFinished(() => void vi.useRealTimers());
    const client = new BackupClient();
    await client.fill(3500);
    client.nodes.calls.length = 0;
    const response = await client.get("/v1/export");
    const reader = (response.body as ReadableStream<Uint8Array>).getReader();
    await reader.read();
    const [, first = ""] = client.nodes.asked();
    expect(first).not.toBe(client.group.leader);
    client.group.faults.set(first, faults.throwing);
    let rest = "";
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      rest += new TextDecoder().decode(part.value);
    }
    expect(linesOf(rest).at(-1)).toHaveProperty("end.keys", 3500);
    expect(client.nodes.asked().filter((node) => node === client.group.leader).length).toBe(1);
  });

  test("ends with the reason if a compaction overtakes it", async () => {
    const client = new BackupClient();
    await client.fill(2500);
    const response = await client.get("/v1/export");
    const reader = (response.body as ReadableStream<Uint8Array>).getReader();
    await reader.read();
    await client.put("/v1/kv/later", "1");
    const { revision } = await (await client.put("/v1/kv/later", "2")).json<{ revision: number }>();
    await client.send("POST", "/v1/compact", { body: JSON.stringify({ revision }) });
    let rest = "";
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      rest += new TextDecoder().decode(part.value);
    }
    expect(linesOf(rest).at(-1)).toMatchObject({ error: { code: "compacted" } });
    expect(rest).not.toContain('"end"');
    expect(await failure(await client.get("/v1/export?revision=2"))).toMatchObject({ status: 410, code: "compacted" });
  });

  test("reads no further than its client does", async () => {
    const client = new BackupClient();
    await client.fill(5000);
    client.nodes.calls.length = 0;
    const response = await client.get("/v1/export");
    const reader = (response.body as ReadableStream<Uint8Array>).getReader();
    await reader.read();
    await reader.read();
    await new Promise((resolve) => setTimeout(resolve, 20));
    expect(client.nodes.requests.filter(({ path }) => path === internalPath.query).length).toBeLessThan(5);
    await reader.cancel();
  });

  test("is compressed for clients that accept it", async () => {
    const client = new BackupClient();
    await client.fill(10);
    const response = await client.get("/v1/export", { "accept-encoding": "br, gzip;q=0.5" });
    expect(response.headers.get("content-encoding")).toBe("gzip");
    const plain = (response.body as ReadableStream<Uint8Array>).pipeThrough(new DecompressionStream("gzip"));
    expect(linesOf(await new Response(plain).text()).at(-1)).toHaveProperty("end.keys", 10);
    const refused = await client.get("/v1/export", { "accept-encoding": "gzip;q=0" });
    expect(refused.headers.get("content-encoding")).toBeNull();
  });

  test("of a prefix has the same content as a copy below another one", async () => {
    const client = new BackupClient();
    await client.fill(10, "a/");
    await client.fill(5, "b/");
    expect(await client.imported(await client.export("?prefix=a/"), "?prefix=copies%2Fc")).toMatchObject({
      created: 10,
    });
    const [source, copy] = [await client.end("?prefix=a/"), await client.end("?prefix=copies%2Fc", "copy")];
    expect((copy["end"] as Record<string, unknown>)["content"]).toBe(
      (source["end"] as Record<string, unknown>)["content"],
    );
  });
});

test("an export waits while others have all memory for exports", async () => {
  const budget = useBudget(1_000_000);
  const client = new BackupClient();
  const first = await client.get("/v1/export");
  const second = client.get("/v1/export");
  await vi.waitFor(() => expect(budget.share("exports").isWanted).toBe(true), patience);
  await first.text();
  expect(await (await second).text()).toContain('"end"');
  expect(budget.usedBytes("exports")).toBe(0);
});

test("a compressed export is written no faster than it is read", async () => {
  // Like the platform's stream, this one accepts any amount.
  vi.stubGlobal("CompressionStream", function () {
    return new TransformStream({}, undefined, { highWaterMark: Number.POSITIVE_INFINITY });
  });
  onTestFinished(() => void vi.unstubAllGlobals());
  let written = 0;
  async function* lines(): AsyncGenerator<Uint8Array> {
    for (; written < 100; written += 1) yield new Uint8Array(1000);
  }
  const compressed = compress(lines());
  await compressed.next();
  await new Promise((resolve) => setTimeout(resolve, 20));
  expect(written).toBeLessThan(2);
  await compressed.return();
});
