/** Tests `durable-raft/testing` on a project with the store and a replicated class. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { jurisdictions } from "../../../../src/tools/config/defaults.ts";
import { readProject } from "../../../../src/tools/local/project.ts";
import { wranglerToml } from "../../../../src/tools/cli/init/wrangler-toml.ts";
import { startCluster, type TestCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const counterBinding = '{ name = "COUNTERS", class_name = "Counter" }';
const settings = wranglerToml("tested", { template: "store", layout: jurisdictions.eu })
  .replace("src/worker.ts", join(projectPath, "test/runtime/workers/project-worker.ts"))
  .replace(/^\[assets\]\n(?:.+\n)+/m, "")
  .replace('["KeyValueNode"]', '["KeyValueNode", "Counter"]')
  .replaceAll("bindings = [", `$&${counterBinding}, `);

const folder = mkdtempSync(join(tmpdir(), "durable-raft-project-"));
let cluster: TestCluster;

beforeAll(async () => {
  writeFileSync(join(folder, "wrangler.toml"), settings);
  writeFileSync(join(folder, ".dev.vars"), "API_TOKEN=of-this-test\n");
  cluster = await startCluster({ config: join(folder, "wrangler.toml"), env: "staging" });
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

const count = async (): Promise<unknown> => await (await cluster.fetch("/count")).json();

test("serves from nodes in the jurisdiction, with the project's token, and creates no group by use", async () => {
  await cluster.connect().put("key", "value");
  expect((await fetch(`${cluster.url}/v1/kv/key`)).status).toBe(401);
  expect((await fetch(`${cluster.url}/_durable-raft/cron`, { method: "POST" })).status).toBe(401);
  await expect(cluster.connect({ group: "mistyped" }).getText("key")).rejects.toMatchObject({
    code: "group_not_found",
  });
});

test("runs the cron trigger to its end", async () => {
  await cluster.runCron();
  expect(await (await cluster.fetch("/v1/backups")).json()).toMatchObject({ backups: [{}] });
});

test("a Worker with the store at its root still has all routes of the cluster", async () => {
  expect(await (await cluster.fetch("/_durable-raft/leader/default")).json()).toEqual(await cluster.leader());
});

test("stops the leader of the store, and another node leads", async () => {
  const stopped = await cluster.stopLeader();
  expect(await cluster.connect().getText("key")).toBe("value");
  expect((await cluster.leader()).id).not.toBe(stopped.id);
  await cluster.heal();
});

test("stops the leader of a replicated object", async () => {
  const object = { binding: "COUNTERS", group: "any name/at all" };
  expect(await count()).toBe(1);
  const stopped = await cluster.stopLeader(object);
  expect(await count()).toBe(2);
  expect((await cluster.leader(object)).id).not.toBe(stopped.id);
  await expect(cluster.leader({ binding: "OTHER" })).rejects.toThrow("Use RAFT_NODE, COUNTERS.");
  await cluster.heal();
});

test("finds a replicated object beside a store by its binding or by its name", async ({ onTestFinished }) => {
  const own = await startCluster({ config: join(folder, "wrangler.toml"), env: "staging" });
  onTestFinished(() => own.stop());
  const object = { binding: "COUNTERS", group: "any name/at all" };
  await (await own.fetch("/count")).text();
  for (const options of [{ binding: object.binding }, { group: object.group }]) {
    const { id } = await own.stopLeader(options);
    expect((await own.leader(object)).id).not.toBe(id);
    await own.heal();
  }
});

test("cuts off a region, which only a minority survives", async () => {
  await expect(cluster.cutOff("apac")).rejects.toThrow("No node is in apac.");
  await cluster.cutOff("eeur");
  await cluster.connect().put("key", "without eeur");
  await cluster.heal();
  await cluster.cutOff("weur");
  await expect(cluster.connect({ timeoutMs: 700 }).getText("key")).rejects.toThrow(/no_leader|unavailable|timeout/);
  expect(await (await cluster.fetch("/v1/deployment/health")).text()).toContain("monitor_down");
});

test("a restart keeps data and clients, and ends faults", async () => {
  const client = cluster.connect();
  await cluster.restart();
  expect(await client.getText("key")).toBe("without eeur");
  expect(await count()).toBe(3);
});

test("a restart deploys other code and variables, and code that does not compile leaves the old release serving", async () => {
  const [config, main] = [join(folder, "next.toml"), join(folder, "next.js")];
  const earlier = join(projectPath, "test/runtime/workers/project-worker.ts");
  writeFileSync(config, settings.replace(earlier, main));
  writeFileSync(main, "export default {");
  await expect(cluster.restart({ config })).rejects.toThrow("next.js");
  expect(await count()).toBe(4);
  writeFileSync(
    main,
    `import { Counter as Earlier } from ${JSON.stringify(earlier)};
    export { default, KeyValueNode, Raft } from ${JSON.stringify(earlier)};
    export class Counter extends Earlier { increment() { return super.increment() + this.env.UNIT; } }`,
  );
  await cluster.restart({ config, vars: { UNIT: " visits" } });
  expect(await count()).toBe("5 visits");
});

const recent = { consistency: "stale", maxStalenessMs: 600_000 } as const;

test("concurrent requests get a flag from the Worker's cache, and its writer gets the new value", async () => {
  const raft = cluster.connect();
  const readAll = async () =>
    new Set(await Promise.all(Array.from({ length: 20 }, () => cluster.connect().getText("flag", recent))));
  await raft.put("flag", "old");
  expect(await readAll()).toEqual(new Set(["old"]));
  await raft.put("flag", "new");
  expect(await readAll()).toEqual(new Set(["old"]));
  expect(await raft.getText("flag", recent)).toBe("new");
});

test("resets data, faults and the release, at the same address and for the same client", async () => {
  const raft = cluster.connect();
  await raft.put("flag", "on");
  await raft.get("flag", recent);
  await cluster.cutOff("weur");
  await cluster.reset();
  expect(await raft.get("flag", recent)).toBeNull();
  expect((await cluster.fetch("/v1/kv/key")).status).toBe(404);
  expect(await count()).toBe(1);
});

test("watches notice a store that has begun anew, although it has passed their revision", async () => {
  await cluster.reset();
  // With a `fetch` of its own, a client reads server-sent events instead of a WebSocket.
  const [writer, reader] = [cluster.connect(), cluster.connect({ fetch: (input, init) => fetch(input, init) })];
  await writer.put("k/old", "");
  const options = { prefix: "k/", initial: true } as const;
  using plain = await reader.watch({ prefix: "k/" });
  using copy = await writer.watch(options);
  const [, , current] = [await copy.next(), await copy.next(), await copy.next()];
  const after = current?.type === "current" ? current.id : "";
  await cluster.restart();
  await writer.put("k/same", "");
  using same = await reader.watch({ ...options, after });
  for (const watch of [plain, copy, same]) {
    expect(await watch.next()).toMatchObject({ changes: [{ entry: { key: "k/same" } }] });
  }

  // A watch reconnects only when it is read.
  await cluster.reset();
  for (const key of ["k/a", "k/b", "k/c", "k/d"]) await writer.put(key, "");
  using resumed = await reader.watch({ ...options, after });
  expect(await plain.next()).toMatchObject({ type: "compacted" });
  for (const watch of [copy, resumed]) {
    expect([await watch.next(), await watch.next()]).toMatchObject([{ type: "reset" }, { changes: { length: 4 } }]);
  }
});

test("a client outlasts a restart when the store is in another Worker", async () => {
  const config = join(folder, "front.toml");
  writeFileSync(join(folder, "front.js"), "export default { fetch: () => new Response() };");
  writeFileSync(config, 'name = "front"\nmain = "front.js"\ncompatibility_date = "2026-10-01"');
  await using pair = await startCluster({ config, workers: [join(folder, "wrangler.toml")] });
  const client = pair.connect();
  await client.put("key", "value");
  await pair.restart();
  expect(await client.getText("key")).toBe("value");
});

test("beside a catch-all route, the requests below /_durable-raft/ reach the cluster, and all others the application", async () => {
  const [config, main] = [join(folder, "live.toml"), join(folder, "live.js")];
  const earlier = join(projectPath, "test/runtime/workers/project-worker.ts");
  writeFileSync(config, settings.replace(earlier, main));
  writeFileSync(
    main,
    `export * from ${JSON.stringify(earlier)};
    export default {
      fetch: () => new Response("own"),
      scheduled() {},
    };`,
  );
  await using own = await startCluster({ config });
  const send = async (line: string): Promise<string> => {
    const [method = "", path, body = null] = line.split(" ");
    return await (await own.fetch(`/_durable-raft/${path}`, { method, body })).text();
  };
  expect(await (await own.fetch("/live/cron", { method: "POST" })).text()).toBe("own");
  expect(await send("POST cron")).toBe("The cron trigger has run.\n");
  expect(await send("POST regions/mars")).toContain("No node is in mars");

  expect(await send("GET store/v1/kv/a?missing")).toContain("Unknown parameter missing");
  await send("PUT store/v1/kv/key value");
  const { id } = JSON.parse(await send("GET leader/default")) as { readonly id: string };
  await send(`POST nodes/default/${id} {"fault":"stopped"}`);
  expect((await own.leader()).id).not.toBe(id);
  expect(await own.connect().getText("key")).toBe("value");
  await send("DELETE faults");
  expect(JSON.parse(await send("GET messages/default"))).toHaveProperty("faults", {});
});

test("the rules of the network leave the random values of a method alone", async ({ onTestFinished }) => {
  const distant = await startCluster({ config: join(folder, "wrangler.toml"), env: "staging", network: true });
  onTestFinished(() => distant.stop());
  for (let calls = 1; calls <= 6; calls += 1) {
    expect(await (await distant.fetch("/count")).text()).toBe(String(calls));
    // The method's write is then the first of its commit.
    await sleep(150);
  }
});

test.each([
  ["[RAFT_ACCESS]\ncreateGroupsByUse = false", "RAFT_ACCESS"],
  ["[env.staging.var.RAFT_ACCESS]\ncreateGroupsByUse = false", "env.staging.var.RAFT_ACCESS"],
  ['[[migrations]]\ntag = "v1"\nAPI_TOKEN = "secret"', "migrations.0.API_TOKEN"],
])("a setting outside of vars gets a warning: %j", (text, place) => {
  const file = join(folder, "misplaced.toml");
  writeFileSync(join(folder, "misplaced.js"), "export default {};");
  writeFileSync(file, `name = "app"\nmain = "misplaced.js"\ncompatibility_date = "2026-01-01"\n${text}`);
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  readProject(file);
  const printed = write.mock.calls.join();
  write.mockRestore();
  expect(printed).toContain(`has ${place}, which has no effect`);
});

test.each([
  [{ RAFT_MEMBERS: [{ id: "n1", location: "weur" }] }, "RAFT_MEMBERS[0].location is unknown"],
  [{ RAFT_MEMBERS: [{ id: "n1", locationHint: "eur" }] }, "RAFT_MEMBERS[0].locationHint must be one of"],
])("refuses %j, for which a deployment creates no group", async (vars, message) => {
  await expect(startCluster({ config: null, vars })).rejects.toThrow(message);
});
