/** Tests `raftctl sync-kv` between a stand-in for Cloudflare's API and a Worker over fake nodes. */

import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, test, vi } from "vitest";
import { exitCodeOf } from "../../../../src/tools/cli/exit.ts";
import { createProgram } from "../../../../src/tools/cli/program.ts";
import { Output } from "../../../../src/tools/cli/terminal/output.ts";
import { connect, type RaftClient } from "../../../../src/client/index.ts";
import { TestWorker } from "../../../group/test-worker.ts";
import { CloudflareKv, inSeconds, refusal } from "../../../harness/cloudflare-kv.ts";
import { extent } from "../../../harness/extent.ts";
import { Buffer } from "../grpc/node-buffer.ts";

const url = "http://localhost";
let kv: CloudflareKv;
let raft: RaftClient;
let aroundWrite: ((write: () => Promise<Response>) => Promise<Response>) | undefined;

beforeEach(async () => {
  const [folder, worker, realFetch] = [mkdtempSync(join(tmpdir(), "raftctl-")), new TestWorker(), fetch];
  kv = new CloudflareKv();
  for (const [name, value] of Object.entries({ ...(await kv.start()), XDG_CONFIG_HOME: folder })) {
    vi.stubEnv(name, value);
  }
  vi.stubGlobal("fetch", (address: string, init: RequestInit) => {
    if (address.startsWith("http://127.0.0.1:")) return realFetch(address, init);
    const send = (): Promise<Response> => worker.send(init.method ?? "GET", address, init);
    return address.includes("/batch") && aroundWrite ? aroundWrite(send) : send();
  });
  [raft, aroundWrite] = [connect({ url }), undefined];
  return () => {
    kv.stop();
    rmSync(folder, { recursive: true });
    vi.useRealTimers().unstubAllGlobals().unstubAllEnvs().restoreAllMocks();
  };
});

async function sync(...options: string[]): Promise<Record<string, unknown>> {
  const result = { exit: 0 };
  vi.spyOn(Output.prototype, "json").mockImplementation((json) => Promise.resolve(void Object.assign(result, json)));
  await createProgram()
    .parseAsync(["sync-kv", "namespace", "--url", url, "--prefix", "app/", "--json", ...options], { from: "user" })
    .catch((error: unknown) => Object.assign(result, { exit: exitCodeOf(error), error: String(error) }));
  return result;
}

function fill(names: readonly string[], value: string | Uint8Array = "old", expiration?: number): void {
  for (const name of names) kv.pairs.set(name, { value, expiration });
}

async function stored(): Promise<Record<string, string>> {
  const { entries } = await raft.list({ prefix: "app/" });
  return Object.fromEntries(entries.map((entry) => [entry.key.slice(4), entry.text()]));
}

const numbered = (length: number, prefix = "key/"): string[] => Array.from({ length }, (_, at) => `${prefix}${at}`);

test("copies thousands of keys with TTLs, and resumes without reading the copied ones twice", async () => {
  const count = extent({ share: 2000, all: 20_000 });
  // A page of the list has 1,000 keys, and a bulk read 100.
  const [pages, reads] = [count / 1000 + 1, count / 100];
  fill(numbered(1000, "expired/"), "gone", 1);
  fill(numbered(count));
  fill(numbered(1000), "session", inSeconds(3600));
  kv.intercept = () => (kv.requests.length === pages + reads / 2 + 1 ? refusal(403, "token revoked") : undefined);
  expect(await sync()).toMatchObject({ exit: 5, error: "CliError: Cloudflare's API returned 403: token revoked" });
  expect(await sync()).toMatchObject({ exit: 0, copied: count / 2, equal: count });
  expect(kv.requests.filter((path) => path !== "GET keys")).toHaveLength(2 * reads + 1);
  expect((await raft.get("app/key/999"))?.lease).toMatch(/^-?\d+$/);
});

test.each(["replaced", "null", "refused"] as const)(
  "keeps names, bytes and metadata if binary values are %s in bulk reads",
  async (binary) => {
    kv.binary = binary;
    const names = ["a/../b", "?x=1#y", "100%2F +", "__proto__", "constructor", "日本\n😀", "n".repeat(512)];
    const [value, metadata, expiration] = [Uint8Array.of(255, 0, 200), { title: "語".repeat(330) }, inSeconds(600)];
    for (const name of names) kv.pairs.set(name, { value, metadata, expiration });
    fill(numbered(250, "z"), "");
    expect(await sync()).toMatchObject({ exit: 0, copied: 257, equal: 257 });
    for (const name of names) expect(await raft.get(`app/${name}`)).toMatchObject({ value, metadata });
  },
);

test("a small namespace keeps a byte order mark", async () => {
  fill(["csv"], "\uFEFFa");
  await sync();
  expect((await raft.get("app/csv"))?.valueBytes).toBe(4);
});

test("a large namespace warns of byte order marks, and keeps those that any run has copied", async () => {
  const note = vi.spyOn(Output.prototype, "note");
  fill(numbered(251));
  fill(["csv"], "\uFEFFa");
  await sync();
  expect(note).toHaveBeenCalledWith(expect.stringContaining("--one-by-one"), "yellow");
  expect(await sync("--one-by-one")).toMatchObject({ exit: 0, copied: 1 });
  await raft.put("app/ours", "\uFEFFb");
  expect(await sync("--back")).toMatchObject({ exit: 0, copied: 1, equal: 253 });
  expect(await sync()).toMatchObject({ exit: 0, copied: 0, equal: 253 });
  expect((await raft.get("app/csv"))?.valueBytes).toBe(4);
});

test("catches up, and keeps what the application has written or deleted", async () => {
  fill(["changed", "deleted", "ours", "logout", "both", "revived"]);
  await sync();
  fill(["changed", "both", "added"], "new");
  for (const name of ["deleted", "revived"]) kv.pairs.delete(name);
  for (const name of ["ours", "both", "revived", "own"]) await raft.put(`app/${name}`, "app");
  await raft.delete("app/logout");
  expect(await sync("--dry-run")).toMatchObject({ copied: 0, outdated: ["added", "changed", "deleted"] });
  expect(await sync()).toMatchObject({
    exit: 3,
    copied: 2,
    deleted: 1,
    kept: ["logout", "ours", "own"],
    conflict: ["both", "revived"],
  });
  expect(await sync("--keep-existing")).toMatchObject({ exit: 0, copied: 0 });
  const settled = { added: "new", changed: "new", ours: "app", own: "app" };
  expect(await stored()).toEqual({ ...settled, both: "app", revived: "app" });
  expect(await sync("--overwrite")).toMatchObject({ exit: 0 });
  expect(await stored()).toEqual({ ...settled, both: "new" });
});

test("keeps a write that races with the copy", async () => {
  fill(["a"]);
  aroundWrite = (write) => raft.put("app/a", "app").then(write);
  expect(await sync()).toMatchObject({ exit: 3, conflict: ["a"] });
  expect(await stored()).toEqual({ a: "app" });
});

test("recognizes its own write after an interruption", async () => {
  fill(["a", "b"]);
  aroundWrite = async (write) => new Response(await (await write()).text(), { status: 400 });
  await sync();
  expect(await stored()).toEqual({ a: "old", b: "old" });
  aroundWrite = undefined;
  appendFileSync(String((await sync("--dry-run"))["state"]), '\n[{"na');
  fill(["a"], "new");
  kv.pairs.delete("b");
  expect(await sync()).toMatchObject({ exit: 0 });
  expect(await stored()).toEqual({ a: "new" });
});

test("leaves out a key that expires meanwhile, and copies one that was renewed after its copy expired", async () => {
  fill(["renewed"], "old", inSeconds(100));
  await sync();
  await raft.delete("app/renewed");
  vi.setSystemTime(Date.now() + 200_000);
  fill(["renewed", "late"], "old", inSeconds(100));
  kv.intercept = (path) => void (path === "POST bulk/get" && fill(["late"], "old", 1));
  expect(await sync()).toMatchObject({ exit: 0, copied: 1, equal: 1 });
  expect(await stored()).toEqual({ renewed: "old" });
});

test("names all large values, and skips them only on request", async () => {
  fill(["hero", "map"], "x".repeat(2 ** 20 + 1));
  fill(["zeros"], new Uint8Array(2 ** 20));
  expect(await sync()).toMatchObject({ exit: 3, copied: 1, large: ["hero", "map"] });
  expect(await sync("--skip-large")).toMatchObject({ exit: 0, equal: 1, large: ["hero", "map"] });
});

test("the refusal of a large value names the recipe, as it does in the import of a file", async () => {
  const value = "x".repeat(2 ** 21);
  fill(["hero"], value);
  const file = join(process.env["XDG_CONFIG_HOME"] ?? "", "large.json");
  writeFileSync(file, JSON.stringify({ hero: value }));
  vi.spyOn(Output.prototype, "json").mockResolvedValue();
  for (const words of [
    ["sync-kv", "namespace"],
    ["import", file],
  ]) {
    const run = createProgram().parseAsync([...words, "--url", url, "--json"], { from: "user" });
    await expect(run).rejects.toHaveProperty(
      "hint",
      expect.stringContaining("docs/build/recipes.md#keep-large-files-in-r2"),
    );
  }
});

test("an empty namespace or an emptied store is not a success", async () => {
  expect(await sync()).toEqual({ exit: 3, error: "CliError: There are no keys to copy in Workers KV." });
  fill(["a"]);
  await sync();
  await raft.delete("app/a");
  const refused = { exit: 3, error: "CliError: All keys of the earlier runs are missing in the store." };
  expect([await sync(), await sync("--back")]).toEqual([refused, refused]);
});

test("--back carries writes, deletions and TTLs to Workers KV", async () => {
  fill(["same", "changed", "deleted", "theirs"]);
  await sync();
  fill(["theirs"], "new");
  await raft.put("app/changed", Uint8Array.of(255), { metadata: [1], ttlMs: 3_600_000 });
  await raft.put("app/short", "1", { ttlMs: 50_000 });
  await raft.put(`app/${"n".repeat(513)}`, "1");
  await raft.delete("app/deleted");
  expect(await sync("--back", "--skip-large")).toMatchObject({
    exit: 0,
    copied: 2,
    deleted: 1,
    equal: 3,
    large: ["n".repeat(513)],
  });
  const about = (seconds: number): unknown => expect.closeTo(inSeconds(seconds), -2);
  expect(Object.fromEntries(kv.pairs)).toEqual({
    same: { value: "old" },
    theirs: { value: "new" },
    changed: { value: Buffer.of(255), metadata: [1], expiration: about(3600) },
    short: { value: Buffer.from("1"), expiration: about(60) },
  });
});

test("--back writes to a namespace with only other keys on request", async () => {
  fill(["a"]);
  await raft.put("app/forgotten/a", "1");
  expect([(await sync("--back"))["exit"], kv.pairs.size]).toEqual([3, 1]);
  expect(await sync("--back", "--keep-existing")).toMatchObject({ exit: 0, copied: 1 });
});

test.each([[[]], [["--one-by-one"]], [["--overwrite"]]])(
  "cached reads after --back revert nothing, with %j",
  async (flags) => {
    fill(["changed", "deleted", "described"]);
    await sync();
    kv.cache = new Map(kv.pairs);
    for (const name of ["added", "changed"]) await raft.put(`app/${name}`, "new");
    await raft.put("app/described", "new", { metadata: [1], ttlMs: 3_600_000 });
    await raft.delete("app/deleted");
    const waiting = { exit: 0, kept: [], not_visible: ["added", "changed", "described", "deleted"] };
    expect(await sync("--back", ...flags)).toMatchObject({ ...waiting, copied: 3, deleted: 1 });
    expect(await sync("--back", ...flags)).toMatchObject({ ...waiting, copied: 0, deleted: 0 });
    expect(await sync(...flags)).toMatchObject(waiting);
    expect(await stored()).toEqual({ added: "new", changed: "new", described: "new" });
    kv.cache = undefined;
    expect(await sync(...flags)).toMatchObject({ exit: 0, copied: 0, equal: 3, not_visible: [] });
  },
);

test("--back carries further changes while reads are cached, even a return to the cached value", async () => {
  fill(["a"]);
  await sync();
  kv.cache = new Map(kv.pairs);
  for (const value of ["second", "third", "old"]) {
    await raft.put("app/a", value);
    expect(await sync("--back")).toMatchObject({ exit: 0, copied: 1 });
    expect(kv.pairs.get("a")?.value).toEqual(Buffer.from(value));
  }
  kv.cache = new Map([["a", { value: "second" }]]);
  expect(await sync()).toMatchObject({ copied: 0, not_visible: ["a"] });
});

test.each([
  [1, "was read back"],
  [10, "was never read back"],
])(
  "the earlier value counts as a change %i min after a write that %s, and any other at once",
  async (minutes, read) => {
    vi.setSystemTime(Date.now());
    fill(["a", "b"]);
    await sync();
    if (read === "was never read back") kv.cache = new Map(kv.pairs);
    for (const name of ["a", "b"]) await raft.put(`app/${name}`, "new");
    await sync("--back");
    kv.cache = undefined;
    fill(["a"]);
    fill(["b"], "other");
    vi.setSystemTime(Date.now() + minutes * 60_000 - 1);
    await sync();
    expect(await stored()).toEqual({ a: "new", b: "other" });
    vi.setSystemTime(Date.now() + 1);
    await sync();
    expect(await stored()).toEqual({ a: "old", b: "other" });
  },
);

test.each(["GET keys", "POST bulk/get", "PUT bulk"])(
  "stops when the quota for %s is spent, and resumes later",
  async (spent) => {
    fill(["a"]);
    await sync();
    await raft.put("app/a", "new");
    kv.intercept = (path) => (path === spent ? refusal(429, "free usage limit", 10_048) : undefined);
    expect(await sync("--back")).toEqual({
      exit: 4,
      error: "CliError: Cloudflare's API returned 429: free usage limit",
    });
    kv.intercept = undefined;
    expect(await sync()).toMatchObject({ exit: 0, kept: ["a"] });
    expect(await sync("--back")).toMatchObject({ exit: 0, copied: 1, equal: 1 });
  },
);
