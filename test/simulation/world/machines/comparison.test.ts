/** Tests that the nodes of a user's state machine are compared without any code for it, and what follows from a difference. */

import { expect, test } from "vitest";
import { groupTarget } from "../../../../src/group/base/target.ts";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { decode, encode, ids, inScene, type NodeClass, nodeClassOf, Scene } from "./scene.ts";

/** Each has the table `t`, with the columns `id` and `v`. */
const definitions = {
  "a key": "CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, v)",
  "no key": "CREATE TABLE IF NOT EXISTS t (id, v)",
  "no rowids": "CREATE TABLE IF NOT EXISTS t (id, v, PRIMARY KEY (id DESC)) WITHOUT ROWID",
  "a full-text index": "CREATE VIRTUAL TABLE IF NOT EXISTS t USING fts5(id, v)",
  "an R*Tree": "CREATE VIRTUAL TABLE IF NOT EXISTS t USING rtree(id, low, high, +v)",
};

/** Commands and queries are statements. */
function machine(definition = definitions["a key"], members: Partial<StateMachine> = {}) {
  return nodeClassOf((sql: Sql) => {
    sql.exec(definition);
    const run = (text: Uint8Array) => encode(JSON.stringify(sql.exec(decode(text)).toArray().flatMap(Object.values)));
    return exactlyOnce(sql, { apply: (all) => all.map(({ command }) => run(command)), query: run, ...members });
  });
}

const sceneOf = (seed: number, nodeClass: NodeClass) => new Scene(seed, nodeClass, {}, true);
const send = (scene: Scene, text = "SELECT 1") => scene.run((caller) => caller.group().propose(text));
const values = "SELECT v FROM t WHERE id = 1";
const read = async (scene: Scene) => decode(await scene.run((caller) => caller.group().query(values)));
const readStale = (scene: Scene, node: string) =>
  scene.run(async ({ env }) => {
    const target = groupTarget(env, "own", 10_000);
    const members = target.members.filter(({ id }) => id === node);
    return decode(
      (await new ClusterClient().queryNodes(target, { query: encode(values), members, consistency: "stale" })).body,
    );
  });
const disputed = { code: "data_disputed", ambiguous: false };

async function fill(scene: Scene, rows: number): Promise<void> {
  const numbers = `WITH RECURSIVE k (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM k WHERE i < ${rows})`;
  await send(scene, `${numbers} INSERT INTO t (id, v) SELECT i, 'right' FROM k`);
  await scene.pass(60_000);
}

function damage(scene: Scene, id: string, row = 1): void {
  scene.node(id).sql.exec(`UPDATE t SET v = 'of ${id}' WHERE id = ${row}`);
}

/** Writes until the group refuses, or for as long as this many commands take. */
async function write(scene: Scene, count: number, pauseMs = 100): Promise<unknown> {
  for (let sent = 0; sent < count; sent += 1) {
    const outcome = await send(scene).catch((error: unknown) => error);
    if (!(outcome instanceof Uint8Array)) return outcome;
    await scene.pass(pauseMs);
  }
  return null;
}

const wrongRows = (scene: Scene, nodes = ids) =>
  nodes.map((id) =>
    scene.node(id).sql.exec("SELECT v FROM t WHERE v <> 'right'").toArray().flatMap(Object.values).join(),
  );

async function dispute(scene: Scene): Promise<void> {
  await fill(scene, 3);
  for (const id of ids) damage(scene, id);
  expect(await write(scene, 50)).toMatchObject(disputed);
  await scene.pass(2000);
}

test.each(Object.entries(definitions))("a node with a wrong row in a table with %s is rebuilt", (name, definition) =>
  inScene(sceneOf(1, machine(definition)), async (scene) => {
    const random = new Random(1, name);
    await fill(scene, 300);
    for (const id of ids) {
      damage(scene, id, 1 + random.below(300));
      expect(await write(scene, 70)).toBeNull();
      expect(wrongRows(scene)).toEqual(["", "", ""]);
    }
    expect(scene.logs.filter((line) => line.includes('"rebuilt"'))).toHaveLength(3);
  }),
);

test("a group that wakes only for single writes compares all of its state in the end", () =>
  inScene(sceneOf(1, machine()), async (scene) => {
    await fill(scene, 500);
    damage(scene, "n2", 499);
    for (let count = 0; count < 130; count += 1) {
      await write(scene, 1, 30_000);
      for (const id of ids) scene.node(id).evict();
    }
    expect(wrongRows(scene)).toEqual(["", "", ""]);
  }));

test("a table outside of `tables` is not compared", () =>
  inScene(sceneOf(1, machine(undefined, { tables: [] })), async (scene) => {
    await fill(scene, 3);
    for (const id of ids) damage(scene, id);
    expect(await write(scene, 50)).toBeNull();
    expect(wrongRows(scene)).toEqual(["of n1", "of n2", "of n3"]);
  }));

test("reads, restarts and idle time make no checks, and each write pays for eight rows", () => {
  const works: number[] = [];
  const digest = (_: string, work: number) => {
    works.push(work);
    return { version: "1", value: "", next: "", work };
  };
  return inScene(sceneOf(1, machine(undefined, { digest })), async (scene) => {
    await fill(scene, 3);
    expect(works.splice(0)).toHaveLength(3);
    for (let count = 0; count < 300; count += 1) {
      await read(scene);
      await scene.pass(count % 10 === 0 ? 60_000 : 300);
      if (count % 5 === 0) scene.deploy(scene.nodeClass);
    }
    expect(works).toEqual([]);
    await write(scene, 20);
    works.length = 0;
    await write(scene, 100);
    const perWrite = works.reduce((sum, work) => sum + work) / ids.length / 100;
    expect(Math.round(perWrite)).toBe(8);
  });
});

test("a dispute refuses all callers at every node, also after restarts and under another leader, and lets the group rest", () =>
  inScene(sceneOf(1, machine()), async (scene) => {
    await dispute(scene);
    for (const stopped of ids) {
      scene.deploy(scene.nodeClass);
      scene.stop(stopped);
      await expect(read(scene)).rejects.toMatchObject(disputed);
      await expect(send(scene)).rejects.toThrow("$admin.chooseNode()");
      scene.heal();
    }
    for (const id of ids) await expect(readStale(scene, id)).rejects.toMatchObject(disputed);
    await expect(scene.run((caller) => caller.group().$admin.exportStream())).rejects.toMatchObject(disputed);
    const { nodes } = await scene.run((caller) => caller.group().$admin.status());
    expect(nodes.map(({ status }) => status?.divergence?.state)).toEqual(["disputed", "disputed", "disputed"]);
    await scene.pass(120_000);
    expect(ids.map((id) => scene.node(id).evict())).toEqual([true, true, true]);
    expect(wrongRows(scene)).toEqual(["of n1", "of n2", "of n3"]);
  }));

test.each(ids)("a dispute with a missing node ends by itself when that returns (%s)", (absent) =>
  inScene(sceneOf(1, machine()), async (scene) => {
    await fill(scene, 3);
    scene.stop(absent);
    damage(
      scene,
      ids.find((id) => id !== absent)!,
    );
    expect(await write(scene, 100)).toMatchObject(disputed);
    await scene.pass(120_000);
    scene.heal();
    expect(await read(scene).catch(() => '["right"]')).toBe('["right"]');
    await scene.pass(20_000);
    expect([await read(scene), await write(scene, 5)]).toEqual(['["right"]', null]);
    expect(wrongRows(scene)).toEqual(["", "", ""]);
  }),
);

test.each(seeds({ share: 9, all: 200 }))(
  "all nodes get the chosen state, also if the choice is interrupted (seed %i)",
  (seed) =>
    inScene(sceneOf(seed, machine()), async (scene) => {
      const random = new Random(seed, "choice");
      const chosen = ids[seed % 3]!;
      await dispute(scene);
      const seen = await scene.run((caller) => caller.group().$admin.queryNode(chosen, values));
      expect(decode(seen)).toBe(`["of ${chosen}"]`);
      const caller = scene.caller();
      scene.begin(caller, () => caller.group().$admin.chooseNode(chosen)).catch(() => undefined);
      await scene.pass(random.between(0, 1500));
      if (random.chance(0.7)) caller.actor.alive = false;
      if (random.chance(0.5)) scene.stop(random.pick([chosen, ...ids]));
      else scene.node(random.pick([chosen, ...ids])).crash();
      for (let count = 0; count < 5; count += 1) {
        expect(await read(scene).catch(() => `["of ${chosen}"]`)).toBe(`["of ${chosen}"]`);
        await scene.pass(5000);
      }
      scene.heal();
      await scene.run((other) => other.group().$admin.chooseNode(chosen));
      expect(wrongRows(scene)).toEqual(ids.map(() => `of ${chosen}`));
      for (const id of ids) expect(await readStale(scene, id)).toBe(`["of ${chosen}"]`);
      expect(await write(scene, 5)).toBeNull();
    }),
);

test("a node that waits for the chosen state does not take another leader's", () =>
  inScene(sceneOf(1, machine()), async (scene) => {
    await dispute(scene);
    const caller = scene.caller();
    void scene.begin(caller, () => caller.group().$admin.chooseNode("n1"));
    await scene.timeline.run(scene.nowMs + 60_000, () => scene.logs.some((line) => line.includes('"rebuilding"')));
    caller.actor.alive = false;
    scene.stop("n1");
    for (let count = 0; count < 6; count += 1) await read(scene).catch(() => scene.pass(10_000));
    expect(wrongRows(scene)).toEqual(["of n1", "of n2", "of n3"]);
  }));

test("a node can be chosen among five", () =>
  inScene(sceneOf(1, machine()), async (scene) => {
    const nodes = [...ids, "n4", "n5"];
    await fill(scene, 3);
    await scene.run((caller) => caller.group().$admin.setNodes(nodes.map((id) => ({ id }))));
    for (const id of nodes) damage(scene, id);
    expect(await write(scene, 50)).toMatchObject(disputed);
    await scene.run((caller) => caller.group().$admin.chooseNode("n2"));
    expect(wrongRows(scene, nodes)).toEqual(nodes.map(() => "of n2"));
    expect(await read(scene)).toBe('["of n2"]');
  }));

test("a choice is refused for a node that is unknown or down, and ends the dispute although another one is down", () =>
  inScene(sceneOf(1, machine()), async (scene) => {
    const choose = (id: string) => scene.run((caller) => caller.group().$admin.chooseNode(id));
    await dispute(scene);
    await expect(choose("n9")).rejects.toThrow("n9 is not a node");
    scene.stop("n3");
    await expect(choose("n3")).rejects.toThrow("No node was chosen. n3 does not respond.");
    expect(wrongRows(scene)).toEqual(["of n1", "of n2", "of n3"]);
    await expect(choose("n1")).rejects.toThrow(/n3 does not respond.*replace it/);
    expect(await read(scene)).toBe('["of n1"]');
    scene.heal();
    expect(await readStale(scene, "n3").catch(() => '["of n1"]')).toBe('["of n1"]');
    expect(await write(scene, 30)).toBeNull();
    expect(wrongRows(scene)).toEqual(["of n1", "of n1", "of n1"]);
  }));
