/** Tests that nothing erases the last whole copy of a table that 0.9.0 has left unlisted, and that correct groups go on. */

import { expect, test } from "vitest";
import { concatenate } from "../../../../src/support/bytes/records.ts";
import { returning } from "../../../../src/group/base/errors.ts";
import { allTables, exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import type { GroupAdmin } from "../../../../src/machines/caller/group.ts";
import { ReplicatedObject } from "../../../../src/machines/replicated-object.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import { hasTable } from "../../../../src/support/sql/definitions.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { loadReplicated, previousRelease } from "../../../releases/nodes.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { dump, load, operate, vars } from "../tables/operator.ts";
import { decode, encode, ids, inScene, nodeClassOf, Scene } from "./scene.ts";

const present = { allTables, exactlyOnce, ReplicatedObject };
const released = (await loadReplicated("524590e7")) as unknown as typeof present;
const previous = (await loadReplicated(previousRelease)) as unknown as typeof present;
const shortLog = { RAFT_LOG: { keepEntries: 5, maxEntries: 10 } };
const events = ["snapshot", "snapshot during the deploy", "repair", "restore"] as const;
const aside = "raft_watch_aside_b";
const addition = "CREATE TABLE IF NOT EXISTS audit (v PRIMARY KEY)";

/** @param isListed whether `tables` has had the table `b`, which makes the group a correct one */
function draw(seed: number, isListed: boolean) {
  const random = new Random(seed, "last copy");
  const either = (): boolean => random.pick([true, false]);
  const [holder = "", first = "", second = ""] = random.shuffle(ids);
  const name = random.pick(["b", '"b"', '"b"', "[b]"]);
  const shapes = ["(v)", "(v TEXT PRIMARY KEY) WITHOUT ROWID", "(id INTEGER PRIMARY KEY, v, parent REFERENCES a)"];
  return {
    isListed,
    event: events[seed % events.length]!,
    creation: random.pick([
      ...shapes.map((shape) => `CREATE TABLE IF NOT EXISTS ${name} ${shape}`),
      ...(isListed ? [] : [`CREATE VIRTUAL TABLE IF NOT EXISTS ${name} USING fts5(v)`]),
    ]),
    isMadeByCommand: either(),
    isWrapped: either(),
    keepsTables: random.pick([true, false, false]),
    holder,
    /** Each gets a snapshot of 0.9.0, and the second one may not. */
    others: [first, second],
    past: random.pick(["one misses rows", "both miss rows", "both lack all"] as const),
    leader: random.pick([holder, first, first, second]),
    /** What commands do to the table while the holder is down. */
    meanwhile: random.pick(["nothing", "insert", ...(isListed ? ["delete", "drop"] : [])]),
    /** What creates a table that 0.9.0 has never had. Commands fill it. */
    adding: random.pick(["the start", "a command", "the start", "nothing"]),
    /** A node that can't start when the restore begins, so that the group has to be created again. */
    broken: null as string | null,
  };
}

type Story = ReturnType<typeof draw>;

/** Commands are statements. */
function program(story: Story, library: typeof present, hasTables: boolean) {
  return nodeClassOf((sql: Sql) => {
    if (hasTable(sql, "poison")) throw new Error("poisoned");
    sql.exec("CREATE TABLE IF NOT EXISTS a (id INTEGER PRIMARY KEY, v)");
    if (!story.isMadeByCommand) sql.exec(story.creation);
    if (library !== released && story.adding === "the start") sql.exec(addition);
    const run = (text: Uint8Array) => encode(JSON.stringify(sql.exec(decode(text)).toArray()));
    const machine = {
      get tables() {
        if (!hasTables) return undefined;
        return story.isListed ? library.allTables(sql) : ["a"];
      },
      ...(story.isListed && story.isMadeByCommand && { changesTables: () => false }),
      apply: (all) => all.map(({ command }) => run(command)),
      query: run,
    } as StateMachine;
    return story.isWrapped ? library.exactlyOnce(sql, machine) : machine;
  }, library.ReplicatedObject);
}

const acknowledged = new WeakMap<Scene, string[]>();

/** No command here does harm if it is repeated. */
async function send(scene: Scene, text: string): Promise<void> {
  await scene.run((caller) => caller.cluster.propose(caller.target(), encode(text), true));
  acknowledged.set(scene, [...(acknowledged.get(scene) ?? []), text]);
}

const adminOf =
  (scene: Scene) =>
  <Value>(work: (admin: GroupAdmin) => Promise<Value>) =>
    scene.run((caller) => work(caller.group().$admin));

function rowsOf(scene: Scene, id: string, table = "b"): string[] {
  const { sql } = scene.node(id);
  const rows = hasTable(sql, table) ? sql.exec<{ v: string }>(`SELECT v FROM ${table} ORDER BY 1`).toArray() : [];
  return rows.map(({ v }) => v);
}

async function write(scene: Scene, count: number): Promise<void> {
  for (let sent = 0; sent < count; sent += 1) await send(scene, "INSERT INTO a (v) VALUES ('filler')");
}

/** Sends the commands while a node is down, and so many more that it then needs a snapshot. */
async function miss(scene: Scene, id: string, commands: readonly string[]): Promise<void> {
  scene.stop(id);
  await scene.pass(10_000);
  for (const command of commands) await send(scene, command);
  await write(scene, 24);
  scene.heal();
  await write(scene, 1);
  await scene.pass(20_000);
}

async function lead(scene: Scene, to: string): Promise<void> {
  await scene.run(async (caller) => {
    const [{ cluster }, target] = [caller, caller.target()];
    const { status } = await cluster.leaderStatus(target);
    await cluster.askNode(target, status.id, internalPath.transfer, { to });
  });
  await scene.pass(2000);
  // The first check after the upgrade can find that this node differs. It then hands over.
  const differs = scene.logs.some((line) => line.includes(`"node":"${to}","state":"different","nodes":"${to}"`));
  expect(differs ? ids : [to]).toContain(scene.leader());
}

const inserting = (story: Story, value: string) => [
  story.creation,
  `INSERT INTO b (v) SELECT '${value}' WHERE '${value}' NOT IN (SELECT v FROM b)`,
];

/** Leaves the rows `x` and `y` on the holder, under 0.9.0. Returns an export of a node that has had a snapshot. */
async function live(scene: Scene, story: Story): Promise<Uint8Array> {
  const [first = "", second = ""] = story.others;
  await write(scene, 1);
  await miss(scene, first, [
    ...inserting(story, "x"),
    ...(story.past === "both miss rows" ? [] : inserting(story, "y")),
  ]);
  if (story.past !== "one misses rows") {
    await miss(scene, second, story.past === "both miss rows" ? inserting(story, "y") : []);
  }
  // So it is if the node was added later.
  if (story.past === "both lack all" && !story.isListed) {
    scene.node(second).sql.exec(story.isMadeByCommand ? "DROP TABLE b" : "DELETE FROM b");
  }
  expect(rowsOf(scene, story.holder)).toEqual(["x", "y"]);
  // 0.9.0 makes no export if its instance has seen a command create an unlisted table.
  scene.deploy(scene.nodeClass);
  return await adminOf(scene)(async (admin) => {
    const chunks: Uint8Array[] = [];
    for await (const chunk of await admin.exportStream()) chunks.push(chunk);
    return concatenate(chunks);
  });
}

/** Upgrades the group, and lets the event happen. Returns the error that has ended it. */
async function play(scene: Scene, story: Story): Promise<unknown> {
  const { event, holder, meanwhile } = story;
  const file = await live(scene, story);
  scene.nodeClass = program(story, present, story.keepsTables);
  scene.deploy(scene.nodeClass);
  if (event === "snapshot during the deploy") scene.deploy(program(story, previous, story.keepsTables), [holder]);
  await lead(scene, story.leader);
  // The first check after the upgrade can find a dispute before this command.
  const adding = () =>
    send(scene, `${addition}; INSERT OR IGNORE INTO audit VALUES ('new')`).catch(returning("data_disputed"));
  const isAdded = story.adding !== "nothing" && (await adding()) === undefined;
  if (isAdded) await scene.pass(3000);
  const commands: Record<string, readonly string[]> = {
    insert: inserting(story, "z"),
    delete: ["DELETE FROM b WHERE v = 'x'"],
    drop: [story.isMadeByCommand ? "DROP TABLE IF EXISTS b" : "DELETE FROM b"],
  };
  const missed = [...(commands[meanwhile] ?? []), ...(isAdded ? ["DELETE FROM audit"] : [])];
  if (story.broken !== null) {
    scene.node(story.broken).sql.exec("CREATE TABLE poison (v)");
    scene.deploy(scene.nodeClass, [story.broken]);
  }
  try {
    if (event === "restore") await adminOf(scene)((admin) => admin.restore(file, { confirm: recoveryConfirmation }));
    else if (event !== "repair") await miss(scene, holder, missed);
    scene.deploy(scene.nodeClass);
    await write(scene, 60);
    await scene.pass(20_000);
    return undefined;
  } catch (error) {
    return error;
  }
}

function tell(seed: number, story: Story, check: (scene: Scene, error: unknown) => Promise<void>): Promise<void> {
  const scene = new Scene(seed, program(story, released, true), { ...shortLog, ...vars }, !story.isListed);
  return inScene(scene, async () => await check(scene, await play(scene, story)));
}

test.each(seeds({ share: 12, all: 400 }))("a node still has all rows of an unlisted table (seed %i)", (seed) => {
  const story = draw(seed, false);
  return tell(seed, story, async (scene, error) => {
    expect(String(error)).toMatch(/^undefined$|chooseNode|delete\(\) first/);
    // After an error, a snapshot can still be under way, and arrive between a node's status and the look at its rows.
    if (error !== undefined) await scene.pass(20_000);
    const isWhole = (id: string): boolean =>
      ["x", "y"].every((row) => [...rowsOf(scene, id), ...rowsOf(scene, id, aside)].includes(row));
    expect({ story, isKept: ids.some(isWhole) }).toEqual({ story, isKept: true });
    const { nodes } = await adminOf(scene)((admin) => admin.status());
    for (const { id, status } of nodes) {
      expect(status?.inherited?.setAside ?? []).toEqual(rowsOf(scene, id, aside).length > 0 ? [aside] : []);
    }
  });
});

/** Returns the values of `b` that the dump of a node has, also among the rows that were set aside. */
async function saveRows(scene: Scene, id: string): Promise<unknown[]> {
  const select = load(await dump(scene, id));
  const { tables } = await operate(scene, (admin) => admin.listTables({ node: id }));
  const names = tables.flatMap(({ name }) => (name === "b" || name.startsWith(aside) ? name : []));
  return names.flatMap((name) => select(`SELECT v FROM ${name}`).flat());
}

test.each(
  seeds({ share: 4, all: 100 }).flatMap((seed): [number, string, Story][] => {
    const story: Story = { ...draw(seed, false), event: "snapshot" };
    // Few drawn stories leave the last copy among the rows that were set aside.
    const changes = { past: "both lack all", isMadeByCommand: true, keepsTables: false, meanwhile: "nothing" } as const;
    return [
      [seed, "", story],
      [seed, ", which only one node has", { ...story, ...changes }],
    ];
  }),
)("the steps of the upgrade give each node all rows of an unlisted table (seed %i%s)", (seed, _, story) =>
  tell(seed, story, async (scene) => {
    scene.heal();
    await scene.pass(20_000);
    // A dispute can end the story before its last row.
    const rows = ["x", "y", "z"].filter((row) => acknowledged.get(scene)!.includes(inserting(story, row)[1]!));
    const saved = new Set<unknown>();
    for (const id of ids) for (const value of await saveRows(scene, id)) saved.add(value);
    await operate(scene, (admin) => admin.settleDispute(story.leader, { force: true }));
    for (const command of [...saved].flatMap((value) => inserting(story, String(value)))) await send(scene, command);
    await miss(scene, story.holder, []);
    expect([story, ids.map((id) => rowsOf(scene, id))]).toEqual([story, ids.map(() => rows)]);
  }),
);

test.each(
  seeds({ share: 2, all: 100 }).flatMap((seed) =>
    ["CREATE TABLE IF NOT EXISTS b (v)", "CREATE VIRTUAL TABLE IF NOT EXISTS b USING fts5(v)"].map(
      (creation) => [seed, creation] as const,
    ),
  ),
)("a restore does not create a group again that has rows in an unlisted table (seed %i, %s)", (seed, creation) => {
  const story: Story = { ...draw(seed, false), event: "restore", creation, broken: ids[seed % ids.length]! };
  return tell(seed, story, async (scene, error) => {
    expect([story, rowsOf(scene, story.holder)]).toEqual([story, ["x", "y"]]);
    expect(String(error)).toMatch(/Nothing was restored.*without the table b,/);
  });
});

test("a restore of an old export waits until an operator has chosen, which deletes the rows that were set aside", () => {
  const [holder, others] = ["n1", ["n2", "n3"]];
  const story: Story = {
    ...draw(1, false),
    past: "both lack all",
    holder,
    others,
    creation: "CREATE TABLE IF NOT EXISTS b (v)",
    isMadeByCommand: true,
    isWrapped: true,
  };
  const scene = new Scene(1, program(story, released, true), shortLog, true);
  return inScene(scene, async () => {
    const file = await live(scene, story);
    scene.deploy((scene.nodeClass = program(story, present, false)));
    await miss(scene, holder, []);
    const saved = await adminOf(scene)((admin) => admin.queryNode(holder, `SELECT v FROM ${aside}`));
    expect(JSON.parse(decode(saved))).toEqual([{ v: "x" }, { v: "y" }]);
    const restore = () => adminOf(scene)((admin) => admin.restore(file, { confirm: recoveryConfirmation }));
    await expect(restore()).rejects.toThrow(/^Nothing was restored. n1 has rows in raft_watch_aside_b .*chooseNode/);
    await adminOf(scene)((admin) => admin.chooseNode("n2"));
    expect(rowsOf(scene, holder, aside)).toEqual([]);
    await restore();
  });
});

test("an unlisted table stays in doubt under the name that a command gives it", () => {
  const story: Story = {
    ...draw(1, false),
    past: "both miss rows",
    creation: 'CREATE TABLE IF NOT EXISTS "b" (v)',
    isMadeByCommand: false,
  };
  const scene = new Scene(1, program(story, released, true), shortLog, true);
  return inScene(scene, async () => {
    await live(scene, story);
    scene.deploy((scene.nodeClass = program(story, present, false)));
    await send(scene, "ALTER TABLE b RENAME TO c");
    await scene.pass(200);
    const { nodes } = await adminOf(scene)((admin) => admin.status());
    expect(nodes.find(({ id }) => id === story.holder)?.status?.inherited?.tables).toContain("c");
  });
});

/** Few drawn stories add a table, delete `tables`, and then need that table's rows to give way. */
const additions = (["restore", "snapshot"] as const).flatMap((event) =>
  ["the start", "a command"].map((adding): [number, string, Story] => {
    const story = { ...draw(1, true), event, adding, keepsTables: false, meanwhile: "nothing" };
    return [1, `, ${event} after ${adding} has added a table`, { ...story, leader: story.others[0]! }];
  }),
);

test.each([
  ...seeds({ share: 4, all: 400 }).map((seed): [number, string, Story] => [seed, "", draw(seed, true)]),
  ...additions,
])("a group that has listed all its tables goes on (seed %i%s)", (seed, _, story) => {
  return tell(seed, story, async (scene, error) => {
    const changed: Record<string, string[]> = { insert: ["x", "y", "z"], delete: ["y"], drop: [] };
    const rows = (story.event.startsWith("snapshot") ? changed[story.meanwhile] : undefined) ?? ["x", "y"];
    const { nodes } = await adminOf(scene)((admin) => admin.status());
    const found = nodes.map(({ id, status }) => [rowsOf(scene, id), rowsOf(scene, id, "a"), status?.divergence]);
    const wanted = ids.map(() => [rows, rowsOf(scene, "n1", "a"), undefined]);
    expect([story, error, found]).toEqual([story, undefined, wanted]);
    // Only rows that the snapshot lacks take space, and only if the node can't know that the table was listed.
    const lacking = story.keepsTables ? [] : ["x", "y"].filter((row) => !rows.includes(row));
    expect(lacking).toEqual(expect.arrayContaining(ids.flatMap((id) => rowsOf(scene, id, aside))));
    // A dropped table may have left its rows in the new one.
    const doubted = ids.flatMap((id) => rowsOf(scene, id, "raft_watch_aside_audit"));
    expect(story.meanwhile === "drop" ? [] : doubted).toEqual([]);
  });
});
