/** Tests that a class reaches the store and state machines, directly and by effects, and that it takes ordinary forms. */

import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Effect } from "../../../../src/index.ts";
import { startCluster, type TestCluster } from "../../../../src/tools/local/testing.ts";
import { Random } from "../../../simulation/core/random.ts";
import type { Way } from "../../workers/parts-worker.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { patience } from "../patience.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-parts-"));
const heard: unknown[] = [];
const service = createServer((request, response) => {
  const { url, headers } = request;
  void text(request).then((body) => {
    heard.push([url, headers["x-shop"], headers["content-type"], body]);
    response.end();
  });
});
let cluster: TestCluster;
let host: string;

beforeAll(async () => {
  await once(service.listen(0, "127.0.0.1"), "listening");
  host = `127.0.0.1:${(service.address() as AddressInfo).port}`;
  const classes = { RAFT_NODE: "KeyValueNode", SHOP: "Shop", OTHER: "Other", NUMBERS: "Numbers", PLAIN: "Plain" };
  const settings = {
    name: "parts",
    main: join(projectPath, "test/runtime/workers/parts-worker.ts"),
    compatibility_date: "2027-01-08",
    durable_objects: { bindings: Object.entries(classes).map(([name, own]) => ({ name, class_name: own })) },
    migrations: [{ tag: "v1", new_sqlite_classes: Object.values(classes) }],
    services: Object.entries({ STORE: "Raft", MAIL: "Mail" }).map(([binding, entrypoint]) => ({
      binding,
      service: "parts",
      entrypoint,
    })),
    r2_buckets: [{ binding: "BUCKET", bucket_name: "bucket" }],
    vars: { RAFT_MEMBERS: [{ id: "n1" }, { id: "n2" }, { id: "n3" }], RAFT_EFFECT_HOSTS: [host], TEXT: "text" },
  };
  writeFileSync(join(folder, "wrangler.json"), JSON.stringify(settings));
  cluster = await startCluster({ config: join(folder, "wrangler.json") });
});

afterAll(async () => {
  await cluster.stop();
  service.close().closeAllConnections();
  rmSync(folder, { recursive: true });
});

const ask = async (...call: unknown[]): Promise<unknown> =>
  await (await cluster.fetch("/", { method: "POST", body: JSON.stringify(call) })).json();
const countOf = async (way: Way, name: string): Promise<unknown> =>
  way === "machine" ? await ask("count", name) : Number(await cluster.connect().getText(name));
const resultsOf = async (name: string): Promise<string[]> =>
  ((await ask("SHOP", name, "notes")) as string[]).filter((note) => !["asked", "created", "migrated"].includes(note));

const ways: Way[] = ["own", "shared", "bound", "update", "builder", "transaction", "collection", "locked", "machine"];

test.each(ways)(
  "the call %s takes effect as from a plain object, unless its method throws or awaits it",
  async (way) => {
    const name = `c-${way}`;
    expect(await ask("SHOP", "direct", "call", way, name, "throw")).toBe("throws undone");
    expect(await ask("SHOP", "direct", "awaited", way, name)).toContain("can only await its own storage");
    for (const [at, twin] of ["PLAIN", "SHOP", "OTHER"].entries()) {
      expect(await ask(twin, "direct", twin === "OTHER" ? "awaited" : "call", way, name)).toBeNull();
      await expect.poll(() => countOf(way, name), patience).toBe(at + 1);
    }
  },
);

test.each(["then", "list", "loop", "admin"])("a method that waits for the store by %s is refused", async (how) => {
  expect(await ask("SHOP", "direct", "waits", how)).toContain("can only await its own storage");
});

test("a call has its arguments as they were, and a group can be kept in a field", async () => {
  await ask("SHOP", "direct", "changes", "seats");
  await expect.poll(() => cluster.connect().getJson("seats"), patience).toEqual({ seats: [1] });
  await expect.poll(() => ask("request", "direct"), patience).toBe("1");
});

const adding = (name: string): Effect[] => [
  { store: "RAFT", call: "increment", args: [name] },
  { store: "STORE", call: "increment", args: [`${name}-bound`, 1, {}] },
  { store: "Raft", group: "tenant", call: "increment", args: [name] },
  { object: "NUMBERS", name, call: "propose", args: ["next"] },
];

test("each effect for the store or a state machine takes effect once, although leaders are lost", async () => {
  const [random, rounds] = [new Random(1), 4];
  for (let round = 0; round < rounds; round += 1) {
    await Promise.all(adding("story").map((effect) => ask("SHOP", "story", "effect", effect)));
    await cluster.stopLeader(random.pick([{ binding: "SHOP", group: "story" }, { group: "default" }]));
    await ask("SHOP", "story", "notes");
    await cluster.heal();
  }
  const expected = ["1", "2", "3", "4"].flatMap((count) => adding("").map(() => count));
  await expect.poll(async () => (await resultsOf("story")).toSorted(), patience).toEqual(expected);
  expect(await cluster.connect({ group: "tenant" }).getText("story")).toBe("4");
});

test.each<Effect>([
  ...adding("twice"),
  { store: "RAFT", call: "put", args: ["twice", "1"] },
  { store: "RAFT", call: "txn", args: [{ success: [{ put: { key: "twice", value: "2" } }] }] },
  { store: "RAFT", call: "deleteMany", args: [{ prefix: "twice" }] },
])("a second try of %j gets the result of the first", async (effect) => {
  const id = crypto.randomUUID();
  const first = await ask("try", id, effect);
  expect(Number(first)).toBeGreaterThan(0);
  await cluster.connect().put("twice/between", "");
  expect(await ask("try", id, effect)).toBe(first);
});

test("an error of the store or of apply is the effect's result at once", async () => {
  await ask("SHOP", "errors", "effect", { store: "RAFT", call: "put", args: ["missing", "", { ifPresent: true }] });
  await ask("SHOP", "errors", "effect", { object: "NUMBERS", name: "errors", call: "propose", args: ["fail"] });
  await ask("SHOP", "errors", "effect", { object: "NUMBERS", name: "errors", call: "query" });
  await expect
    .poll(async () => (await resultsOf("errors")).toSorted(), patience)
    .toEqual(["0", expect.stringMatching(/^threw: .*undone/), expect.stringMatching(/^threw: precondition_failed/)]);
});

test("an effect is refused in its call unless its binding fits, also in a new isolate", async () => {
  await cluster.restart();
  const fitting = [
    "object SHOP",
    "object OTHER",
    "service STORE",
    "service MAIL",
    "service BUCKET",
    "store STORE",
    "store MAIL",
  ];
  const forms = {
    object: { name: "a", call: "get" },
    service: { call: "get" },
    queue: { message: 1 },
    store: { call: "get" },
  };
  let asked = 0;
  for (const binding of ["SHOP", "OTHER", "NUMBERS", "PLAIN", "RAFT_NODE", "STORE", "MAIL", "BUCKET", "TEXT", "NONE"]) {
    for (const [field, rest] of Object.entries(forms)) {
      const result = await ask("SHOP", "kinds", "effect", { [field]: binding, ...rest, withinMs: 0 });
      if (result === null) asked += 1;
      const expected = fitting.includes(`${field} ${binding}`) ? "^null$" : `^throws .*${binding}`;
      expect(String(result), `${field} ${binding}`).toMatch(RegExp(expected));
    }
  }
  expect(((await ask("SHOP", "kinds", "notes")) as string[]).filter((note) => note === "asked")).toHaveLength(asked);
});

test.each([
  [{ store: "RAFT", call: "lock", args: ["a"] }, "Use put, delete"],
  [{ store: "RAFT", call: "put", args: ["a", "", 5] }, "options of put()"],
  [{ store: "RAFT", call: "put", args: ["a", ""], withinMs: 86_400_000 }, "withinMs can be at most"],
  [{ store: "STORE", group: "other", call: "get", args: ["a"] }, 'use store: "Raft"'],
  [{ object: "NUMBERS", name: "a/b", call: "query" }, "name of a group"],
  [{ object: "NUMBERS", name: "a", call: "propose", args: [{}] }, "command"],
])("the effect %j is refused in its call", async (effect, message) => {
  expect(await ask("SHOP", "kinds", "effect", effect)).toContain(message);
});

test("an effect with a URL, Headers and URLSearchParams sends what fetch does", async () => {
  const [headers, body] = [new Headers({ "X-Shop": "1" }), new URLSearchParams({ amount: "5 €" })];
  await fetch(new URL("/charges", `http://${host}`), { method: "POST", headers, body });
  await ask("SHOP", "direct", "form", `http://${host}`);
  await expect.poll(() => heard, patience).toEqual([heard[0], heard[0]]);
});

test("a schedule of onCreate or onMigrate runs once, on any leader and in a restored copy, and again after deleteAll", async () => {
  await cluster.reset();
  await ask("SHOP", "new", "notes");
  expect(await ask("copy", "new", "copy")).toBeNull();
  await cluster.stopLeader({ binding: "SHOP", group: "new" });
  await cluster.advance(180_000);
  for (const name of ["new", "copy"]) expect(await ask("SHOP", name, "notes")).toEqual(["created", "migrated"]);
  await ask("copy", "new", "copy");
  await ask("SHOP", "new", "erase");
  expect(await ask("SHOP", "new", "notes")).toEqual([]);
  await cluster.advance(180_000);
  for (const name of ["new", "copy"]) expect(await ask("SHOP", name, "notes")).toEqual(["created", "migrated"]);
});
