/** Tests that classes, state machines and the store stay in a jurisdiction, and that no group starts beside its data. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { startCluster, type TestCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const source = `import { DurableObject } from "cloudflare:workers";
  import * as raft from ${JSON.stringify(join(projectPath, "src/index.ts"))};
  export const { Raft } = raft;
  const seen = [];
  const noted = (Base) => class extends Base {
    constructor(ctx, env) {
      seen.push([ctx.id.jurisdiction ?? "outside", ctx.id.name ?? null]);
      super(ctx, env);
    }
  };
  const add = ({ kv }, amount) => (kv.put("sum", (kv.get("sum") ?? 0) + amount), kv.get("sum"));
  class Plain extends DurableObject {
    add(amount) { return add(this.ctx.storage, amount); }
    place() { return this.ctx.id.jurisdiction; }
    adder() { return (amount) => this.add(amount); }
    async fetch() { await scheduler.wait(5); return Response.json(this.add(0)); }
  }
  export class KeyValueNode extends noted(raft.KeyValueNode) {}
  export class Wrapped extends noted(raft.replicate(Plain)) {}
  export class Old extends raft.movable(Plain, { to: "MOVED" }) {}
  export class Moved extends noted(raft.replicate(Plain)) {}
  export class Own extends noted(raft.Replicated) {
    add(amount) { return add(this.ctx.storage, amount); }
    place() { return this.ctx.id.jurisdiction; }
    pay(object, name) { this.after({ object, name, call: "add", args: [5] }); }
    remind() { this.schedule(3_600_000, "pay", "WRAPPED", "reminded"); }
    async onRequest(request, self) { return Response.json(await self.add(0)); }
  }
  export class Machine extends noted(raft.ReplicatedObject) {
    createStateMachine(sql) {
      sql.exec("CREATE TABLE IF NOT EXISTS calls (id INTEGER PRIMARY KEY)");
      const count = () => Uint8Array.of(sql.exec("INSERT INTO calls VALUES (NULL) RETURNING id").one().id);
      return raft.exactlyOnce(sql, { apply: (commands) => commands.map(count), query: () => new Uint8Array() });
    }
  }
  const { replicas } = raft;
  const objects = (env, binding) => binding === "MOVED" ? replicas(env.MOVED).movingFrom(env.OLD) : replicas(env[binding]);
  const routes = {
    seen: () => seen,
    call: (env, binding, name, method, ...args) => objects(env, binding).getByName(name)[method](...args),
    admin: (env, binding, name, method) => objects(env, binding).get(name).$admin[method](),
    fetch: async (env, binding, name) => (await replicas(env[binding]).get(name).fetch("https://object/")).json(),
    returned: async (env, name) => (await replicas(env.WRAPPED).getByName(name).adder())(1),
    many: (env) => Promise.all(Array.from({ length: 7 }, (_, at) => replicas(env.OWN).get("many" + at, { timeoutMs: 60_000 }).add(1))),
    byId: (env, name) => {
      const all = replicas(env.WRAPPED).jurisdiction("eu");
      return all.get(all.idFromString(all.idFromName(name).toString())).add(0);
    },
    restricted: (env, name, place) => replicas(env.WRAPPED.jurisdiction(place)).getByName(name).add(0),
    plain: (env, place, name) => env.OLD.jurisdiction(place).getByName(name).add(100),
    sumOfPlain: (env, name) => env.OLD.getByName(name).add(0),
    movingInside: (env, name) => objects(env, "MOVED").jurisdiction("eu").getByName(name).add(0),
    deleteUnmoved: (env, name) => replicas(env.MOVED).get(name).$admin.delete(),
    propose: async (env, name) => (await raft.raftGroup(env.MACHINE, name).propose("x"))[0],
    accept: (env, name) => raft.raftGroup(env.MACHINE, name).$admin.acceptEmpty(),
    bringIn: async (env, binding, name) => {
      const outside = replicas(env[binding], { ...env, RAFT_JURISDICTION: undefined }).get(name).$admin;
      await replicas(env[binding]).get(name).$admin.restore(await outside.export());
      await outside.delete();
    },
  };
  export default raft.withMount({ async fetch(request, env) {
    const [route, ...args] = await request.json();
    return Response.json((await Promise.try(routes[route], env, ...args).catch(String)) ?? null);
  } }, "/raft");`;

const classes = {
  RAFT_NODE: "KeyValueNode",
  WRAPPED: "Wrapped",
  OLD: "Old",
  MOVED: "Moved",
  OWN: "Own",
  MACHINE: "Machine",
};
const folder = mkdtempSync(join(tmpdir(), "durable-raft-jurisdiction-"));
let cluster: TestCluster;

const ask = async (...call: unknown[]): Promise<unknown> =>
  await (await cluster.fetch("/", { method: "POST", body: JSON.stringify(call) })).json();
const eventually = (expected: unknown, ...call: unknown[]): Promise<void> =>
  vi.waitFor(async () => expect(await ask(...call)).toEqual(expected), { timeout: 60_000, interval: 100 });

beforeAll(async () => {
  const configuration = {
    name: "app",
    main: "worker.js",
    compatibility_date: "2026-10-01",
    durable_objects: { bindings: Object.entries(classes).map(([name, own]) => ({ name, class_name: own })) },
    migrations: [{ tag: "v1", new_sqlite_classes: Object.values(classes) }],
    vars: { RAFT_MEMBERS: ["weur", "eeur", "weur"].map((locationHint, at) => ({ id: `n${at + 1}`, locationHint })) },
  };
  writeFileSync(join(folder, "worker.js"), source);
  writeFileSync(join(folder, "wrangler.json"), JSON.stringify(configuration));
  const buckets = [{ binding: "RAFT_BACKUPS", bucket_name: "backups" }];
  writeFileSync(join(folder, "with-bucket.json"), JSON.stringify({ ...configuration, r2_buckets: buckets }));
  cluster = await startCluster({ config: join(folder, "wrangler.json") });
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

test("an effect and a deletion reach the data of an object that has not moved", async () => {
  for (const name of ["ada", "team/ü 1", "gone"]) await ask("plain", undefined, name);
  for (const name of ["ada", "team/ü 1", "new"]) await ask("call", "OWN", `to ${name}`, "pay", "MOVED", name);
  // A call of the old binding starts no move, so only the effect can have made these sums.
  for (const name of ["ada", "team/ü 1"]) await eventually(105, "sumOfPlain", name);
  await eventually(5, "sumOfPlain", "new");
  expect(await ask("deleteUnmoved", "gone")).toMatch(/movingFrom/);
  expect(await ask("admin", "MOVED", "gone", "delete")).toBeNull();
  expect(await ask("sumOfPlain", "gone")).toMatch(/deleted/);
});

test("a group that was created without the setting is refused until it is brought in or accepted", async () => {
  expect(await ask("byId", "a")).toMatch(/Set RAFT_JURISDICTION = "eu"/);
  for (const binding of ["OWN", "WRAPPED"]) {
    for (const name of ["old", "old/ü"]) await ask("call", binding, name, "add", 7);
  }
  await ask("call", "OWN", "timed", "remind");
  await ask("propose", "old");
  await cluster.connect({ group: "shop" }).put("a", "1");
  await cluster.restart({ vars: { RAFT_JURISDICTION: "eu" } });
  const refused = /created outside, before RAFT_JURISDICTION.*accept-empty/;
  for (const binding of ["OWN", "WRAPPED"]) {
    for (const name of ["old", "old/ü"]) {
      expect(await ask("call", binding, name, "add", 1)).toMatch(refused);
      expect(await ask("fetch", binding, name)).toMatch(refused);
    }
    expect([await ask("bringIn", binding, "old"), await ask("call", binding, "old", "add", 1)]).toEqual([null, 8]);
    await ask("admin", binding, "old/ü", "acceptEmpty");
    expect(await ask("call", binding, "old/ü", "add", 1)).toBe(1);
  }
  expect(await ask("call", "MOVED", "ada", "add", 0)).toMatch(refused);
  expect(await ask("propose", "old")).toMatch(refused);
  expect([await ask("accept", "old"), await ask("propose", "old")]).toEqual([null, 1]);
  await expect(cluster.connect({ group: "shop" }).get("a")).rejects.toThrow(refused);
  for (const group of ["_system", "shop"]) {
    expect((await cluster.fetch(`/raft/v1/groups/${group}/accept-empty`, { method: "POST" })).status).toBe(200);
  }
  expect(await cluster.connect({ group: "shop" }).get("a")).toBeNull();
});

test("each kind of call stays inside, and no name leaves", async () => {
  // The earlier tests have left groups outside, whose alarms would wake them there.
  await cluster.reset();
  await cluster.restart({ vars: { RAFT_JURISDICTION: "eu" } });
  for (const binding of ["OWN", "WRAPPED"]) {
    const calls = [
      ["call", binding, "in/ü", "add", 2],
      ["call", binding, "in/ü", "place"],
      ["fetch", binding, "in/ü"],
    ];
    expect(await Array.fromAsync(calls, (call) => ask(...call))).toEqual([2, "eu", 2]);
  }
  expect([await ask("returned", "in/ü"), await ask("byId", "in/ü"), await ask("restricted", "in/ü", "eu")]).toEqual([
    3, 3, 3,
  ]);
  expect(await ask("restricted", "in/ü", "us")).toMatch(/jurisdiction eu, not us/);
  expect([await ask("many"), await ask("propose", "in")]).toEqual([[1, 1, 1, 1, 1, 1, 1], 1]);
  await ask("call", "OWN", "in", "remind");
  await cluster.stopLeader({ binding: "OWN", group: "in" });
  await ask("call", "OWN", "in", "add", 0);
  await cluster.heal();
  await cluster.advance(3_600_001);
  await eventually(5, "call", "WRAPPED", "reminded", "add", 0);
  await ask("plain", "eu", "inside");
  expect(await ask("call", "MOVED", "inside", "add", 0)).toMatch(/movingFrom\(oldBinding.jurisdiction\("eu"\)\)/);
  expect(await ask("movingInside", "inside")).toBe(100);
  const response = await cluster.fetch("/raft/v1/deployment/health");
  const { findings } = await response.json<{ findings: { code: string }[] }>();
  expect(findings.filter(({ code }) => !/backup|region/.test(code))).toEqual([]);
  const seen = (await ask("seen")) as [place: string, name: string | null][];
  const outside = seen.flatMap(([place, name]) => (place === "outside" && name !== null ? name : []));
  expect([seen.length > 50, outside.filter((name) => /^(?:in|many|reminded)|0{55}/.test(name))]).toEqual([true, []]);
});

test("the refusal of an object with a backup names its newer data outside", async () => {
  await cluster.reset();
  await cluster.restart({ config: join(folder, "with-bucket.json") });
  await ask("call", "OWN", "saved", "add", 7);
  expect((await cluster.fetch("/raft/v1/objects/OWN/backups?name=saved", { method: "POST" })).status).toBe(201);
  await cluster.restart({ vars: { RAFT_JURISDICTION: "eu" } });
  expect(await ask("call", "OWN", "saved", "add", 1)).toMatch(/created outside.*remove the setting/);
});
