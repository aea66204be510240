/** Runs the Worker of docs/examples/files in workerd, and tests that the refusals of large values lead to its recipe. */

import { createHash, randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect } from "../../../../src/client/index.ts";
import { type LocalCluster, startProjectCluster } from "../../../harness/project-cluster.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { patience } from "../patience.ts";

const mebibyte = 1024 * 1024;

/** Gives the recipe's Worker its bucket, and adds routes for what a test can do only inside workerd. */
const entry = `
import worker from "../../docs/examples/files/worker.ts";
import { connect } from "../../src/client/index.ts";
export { KeyValueNode, KvNamespace, Raft } from "../../docs/examples/files/worker.ts";

export default {
  async fetch(request, given, ctx) {
    const env = { ...given, FILES: given.RAFT_BACKUPS };
    const [, route] = new URL(request.url).pathname.split("/");
    if (route === "cron") return Response.json(await worker.scheduled({ cron: "0 * * * *", scheduledTime: Date.now() }, env, ctx) ?? "done");
    if (route !== "refusals") return await worker.fetch(request, env, ctx);
    const value = new Uint8Array(${mebibyte + 1});
    const puts = {
      client: () => connect().put("a", value),
      binding: () => ctx.exports.Raft.put("a", value),
      kv: () => ctx.exports.KvNamespace.put("a", value),
      kvStream: () => ctx.exports.KvNamespace.put("a", new Response(value).body),
    };
    const messages = {};
    for (const [name, put] of Object.entries(puts)) messages[name] = await put().catch((error) => error.message);
    return Response.json(messages);
  },
};`;

let folder: string;
let cluster: LocalCluster;

beforeAll(async () => {
  mkdirSync(join(projectPath, ".wrangler"), { recursive: true });
  folder = mkdtempSync(join(projectPath, ".wrangler/large-files-"));
  writeFileSync(join(folder, "entry.js"), entry);
  cluster = await startProjectCluster({ entry: join(folder, "entry.js") });
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

const send = (path: string, init?: RequestInit): Promise<Response> => fetch(new URL(path, cluster.url), init);
const hashOf = (bytes: Uint8Array): string => createHash("sha1").update(bytes).digest("hex");

test("a file of 25 MiB is served whole and in ranges, and survives the cron trigger", async () => {
  const body = randomBytes(25 * mebibyte);
  expect((await send("/files/film", { method: "PUT", body })).status).toBe(204);
  expect(await (await send("/cron")).json()).toBe("done");
  expect(hashOf(await (await send("/files/film")).bytes())).toBe(hashOf(body));
  const part = await send("/files/film", { headers: { range: "bytes=20000000-20000099" } });
  expect([part.status, part.headers.get("content-range")]).toEqual([206, "bytes 20000000-20000099/26214400"]);
  expect(hashOf(await part.bytes())).toBe(hashOf(body.subarray(20_000_000, 20_000_100)));
});

test.each([
  ["bytes=2-", 206, "cdef"],
  ["bytes=0-0", 206, "a"],
  ["bytes=4-99", 206, "ef"],
  ["bytes=6-", 200, "abcdef"],
  ["bytes=3-1", 200, "abcdef"],
  ["bytes=-2", 200, "abcdef"],
])("the range %s gets the status %i", async (range, status, text) => {
  await send("/files/letters", { method: "PUT", body: "abcdef" });
  const response = await send("/files/letters", { headers: { range } });
  expect([response.status, await response.text()]).toEqual([status, text]);
});

test("a download continues only while its file has not been replaced", async () => {
  await send("/files/note", { method: "PUT", body: "old text" });
  const first = await send("/files/note");
  const headers = { range: "bytes=4-", "if-range": first.headers.get("etag") ?? "" };
  expect(await (await send("/files/note", { headers })).text()).toBe("text");
  await send("/files/note", { method: "PUT", body: "new words" });
  expect(await (await send("/files/note", { headers })).text()).toBe("new words");
  expect(await first.text()).toBe("old text");
});

test("a name is found in any encoding, also by HEAD, and If-None-Match keeps an existing file", async () => {
  const create = (body: string) =>
    send("/files/report(1).pdf", { method: "PUT", body, headers: { "if-none-match": "*" } });
  expect([(await create("first")).status, (await create("second")).status]).toEqual([204, 412]);
  expect(await (await send("/files/report%281%29.pdf")).text()).toBe("first");
  const head = await send("/files/report(1).pdf", { method: "HEAD" });
  expect([head.status, head.headers.get("content-length"), await head.text()]).toEqual([200, "5", ""]);
  expect((await send("/files/100%")).status).toBe(400);
});

test("a file ends with its TTL or its deletion", async () => {
  const statusOf = async (name: string): Promise<number> => (await send(`/files/${name}`)).status;
  await send("/files/brief?ttlMs=1000", { method: "PUT", body: "a" });
  await send("/files/empty", { method: "PUT", body: "" });
  await expect.poll(() => statusOf("brief"), patience).toBe(404);
  expect(await statusOf("empty")).toBe(200);
  await send("/files/empty", { method: "DELETE" });
  expect(await statusOf("empty")).toBe(404);
});

test("each refusal of a large value names the page, also if the whole request is too long", async () => {
  const raft = connect(cluster.url.href);
  const value = "x".repeat(mebibyte + 1);
  const messages = {
    ...(await (await send("/refusals")).json<object>()),
    http: await (await send("/v1/kv/a", { method: "PUT", body: value })).text(),
    put: await raft.put("a", value).catch(String),
    transaction: await raft.transaction((tx) => tx.put("a", value)).catch(String),
    longJson: await raft.put("a", value.repeat(4)).catch(String),
    longBatch: await (await send("/v1/batch", { method: "POST", body: value.repeat(16) })).text(),
  };
  const others = Object.entries(messages).filter(
    ([, text]) => !JSON.stringify(text).includes("docs/build/recipes.md#keep-large-files-in-r2"),
  );
  expect(others).toEqual([]);
});
