/** Tests the driver without unstorage, which test/runtime/e2e/client/adapters.test.ts adds. */

import { beforeEach, expect, test, vi } from "vitest";
import { bindingUrl } from "../../../src/client/transport/http.ts";
import { connect, type Fetch } from "../../../src/client/index.ts";
import { type RaftDriver, type RaftDriverOptions, raftDriver } from "../../../src/client/adapters/unstorage.ts";
import { TestWorker } from "../../group/test-worker.ts";
import { patience } from "../../harness/patience.ts";

let worker: TestWorker;
const send: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);
const raft = connect({ fetch: send });
const driverOf = (options: RaftDriverOptions): RaftDriver => raftDriver({ fetch: send, ...options });
const storedKeys = async (): Promise<string[]> => (await raft.list()).entries.map(({ key }) => key);

beforeEach(() => void (worker = new TestWorker()));

test("a watch goes on after a compaction, and ends without an error while it is opened", async () => {
  const gone = () => Response.json(refusal, { status: 410 });
  const refusal = { error: { code: "compacted", message: "No.", ambiguous: false, compact_revision: 9 } };
  const created = 'event: created\nid: 4\ndata: {"revision":4}\n\n';
  const put = 'event: put\nid: 10\ndata: {"type":"put","key":"app/a","mod_revision":10}\n\n';
  const answers = [new Response(created), gone(), new Response(created + put), gone()];
  let opened = 0;
  const fetch: Fetch = async (_, { signal }) => {
    opened += 1;
    return answers.shift() ?? (await new Promise((_resolve, reject) => signal?.addEventListener("abort", reject)));
  };
  const seen: string[] = [];
  const stop = await raftDriver({ fetch, base: "app/" }).watch((event, key) => seen.push(`${event} ${key}`));
  await vi.waitFor(() => expect(seen).toEqual(["update a"]), patience);
  await vi.waitFor(() => expect(opened).toBe(5), patience);
  stop();
});

test("a base without a separator leaves the items of other bases alone", async () => {
  const [app, admin] = [driverOf({ base: "app" }), driverOf({ base: "app-admin" })];
  await Promise.all([app.setItem("x", "1"), admin.setItem("y", "2"), raft.put("apps/1", "3")]);
  expect(await app.getKeys()).toEqual(["x"]);
  await app.clear();
  expect(await storedKeys()).toEqual(["app-adminy", "apps/1"]);
});

test("items of earlier versions keep their keys, and clear asks before it deletes what may be none", async () => {
  await raft.put("appold", "1");
  const app = driverOf({ base: "app" });
  await app.setItem("new", "2");
  expect([await app.getItem("old"), await app.getKeys()]).toEqual(["1", ["new", "old"]]);
  await expect(app.clear()).rejects.toThrow(/"appold".*ownsPrefix/);
  expect(await storedKeys()).toEqual(["appnew", "appold"]);
  await driverOf({ base: "app", ownsPrefix: true }).clear();
  expect(await storedKeys()).toEqual([]);
});

test("a storage without a base clears only if it owns the group, and spares the keys that unstorage cannot have written", async () => {
  const storage = driverOf({});
  await Promise.all([storage.setItem("user:7", "1"), raft.put("auth/session", "2"), raft.put("locks/a/7", "")]);
  expect(await storage.getKeys()).toEqual(["user:7"]);
  await expect(storage.clear()).rejects.toThrow(/`base`.*ownsPrefix/);
  expect(await storedKeys()).toContain("user:7");
  await driverOf({ ownsPrefix: true }).clear();
  expect(await storedKeys()).toEqual(["auth/session", "locks/a/7"]);
});

test("a ttl that is not a number is refused before the write, and one from a variable is used", async () => {
  const storage = driverOf({ base: "a:" });
  await expect(storage.setItem("login", "1", { ttl: "1h" as never })).rejects.toThrow(/`ttl`.*1h/);
  expect(() => driverOf({ base: "a:", ttl: Number.NaN })).toThrow("`ttl`");
  expect(await storedKeys()).toEqual([]);
  await storage.setItem("login", "1", { ttl: "60" as never });
  expect(await raft.getTtl("a:login")).toBeLessThanOrEqual(61_000);
});

test("items are read together whatever their size", async () => {
  const storage = driverOf({ base: "a:" });
  const value = "x".repeat(1_000_000);
  await storage.setItem("large", value);
  const items = await storage.getItems([...Array.from({ length: 9 }, () => ({ key: "large" })), { key: "none" }]);
  expect(items.map((item) => item.value?.length)).toEqual([
    ...Array.from({ length: 9 }, () => value.length),
    undefined,
  ]);
});

test("the metadata of an item has its size, and the time that it has left", async () => {
  const storage = driverOf({ base: "a:" });
  await Promise.all([storage.setItem("short", "abc", { ttl: 3600 }), storage.setItem("long", "ab")]);
  expect((await storage.getMeta("short"))?.ttl).toBeGreaterThan(3500);
  expect([await storage.getMeta("long"), await storage.getMeta("none")]).toEqual([{ size: 2 }, null]);
});

test("dispose ends the watches", async () => {
  let signal: AbortSignal | null | undefined;
  const fetch: Fetch = async (_, init) => {
    ({ signal } = init);
    const created = new TextEncoder().encode('event: created\nid: 4\ndata: {"revision":4}\n\n');
    return new Response(new ReadableStream({ start: (stream) => stream.enqueue(created) }));
  };
  const storage = raftDriver({ fetch, base: "a:" });
  await storage.watch(() => {});
  storage.dispose();
  expect(signal?.aborted).toBe(true);
});

test.each(["prefix", "bsae", "Base", "namespace"])("%s in place of base is refused", (name) => {
  expect(() => driverOf({ [name]: "app:" })).toThrow(`Unknown option \`${name}\`. Use base,`);
});

test("a base that would be misread is refused, and so is an unknown option of an item", async () => {
  expect(() => driverOf({ base: {} as never })).toThrow("`base` must be text");
  for (const base of [undefined, null]) expect(() => driverOf({ base: base as never })).toThrow(`\`base\` is ${base}`);
  expect(() => driverOf({ base: "app", ownsPrefix: "false" as never })).toThrow("`ownsPrefix` must be true or false");
  await expect(driverOf({}).setItem("a", "1", { ifabsent: true } as never)).rejects.toThrow("`ifabsent`");
  expect(await storedKeys()).toEqual([]);
});

test("a watch goes on after its callback has thrown", async () => {
  const logged = vi.spyOn(console, "error").mockImplementation(() => {});
  const driver = driverOf({ base: "app:" });
  const callback = vi.fn<() => never>(() => {
    throw new Error("mine");
  });
  await driver.watch(callback);
  await driver.setItem("a", "1");
  await driver.setItem("b", "1");
  await vi.waitFor(() => expect(callback).toHaveBeenCalledTimes(2), patience);
  driver.dispose();
  logged.mockRestore();
});

test("getItems keeps a byte order mark, as getItem does", async () => {
  const driver = driverOf({ base: "app:" });
  await driver.setItem("a", "\uFEFFx");
  expect(await driver.getItems([{ key: "a" }])).toEqual([{ key: "a", value: "\uFEFFx" }]);
});

test("a driver takes a binding, or the name of one that Nitro provides later", async ({ onTestFinished }) => {
  const binding = {
    fetch: (input: string, init: RequestInit) => send(input.replace(bindingUrl, ""), init),
    connect() {},
  };
  const named = raftDriver({ binding: "STORE" });
  await expect(named.setItem("x", "0")).rejects.toMatchObject({
    message: expect.stringContaining("There is no service binding STORE.") as unknown,
    ambiguous: false,
  });
  vi.stubGlobal("__env__", Promise.resolve({ STORE: binding }));
  onTestFinished(() => void vi.unstubAllGlobals());
  await named.setItem("x", "1");
  expect(await raftDriver({ binding }).getItem("x")).toBe("1");
  expect(() => raftDriver({ binding, url: "https://raft.example.com" })).toThrow("either `binding`");
  expect(() => raftDriver({ binding: {} as never })).toThrow("must be a service binding");
});
