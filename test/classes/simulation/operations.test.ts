/** Tests deploys from the previous release, the data of earlier releases, and the operations on a whole object, in virtual time. */

import { readFileSync } from "node:fs";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { type Replica, replicas } from "../../../src/classes/caller/replicas.ts";
import { Replicated } from "../../../src/classes/replicated.ts";
import type { ExportSource } from "../../../src/group/backups/export-source.ts";
import { loadReplicated, previousRelease } from "../../releases/nodes.ts";
import { Random } from "../../simulation/core/random.ts";
import { isLong } from "../../harness/extent.ts";
import { Actor, Timeline } from "../../simulation/system/timeline.ts";
import { TraceHash } from "../../simulation/system/trace-hash.ts";
import { exactRows } from "../copies.ts";
import { Application, nodes } from "./application.ts";
import { serviceUrl } from "./generated.ts";
import { Watcher } from "./watcher.ts";
import { concatenate } from "../../../src/support/bytes/records.ts";
import { exportPrefix } from "../../../src/support/sql/reserved-names.ts";
import { dropAll } from "../../../src/support/sql/table-shape.ts";

const former = await loadReplicated("75fb1e0");
const previous = await loadReplicated(previousRelease);

/** A class as 75fb1e0 takes it. */
function ledgerOn(base: typeof Replicated, version = 1) {
  return class extends base {
    static override readonly version = version;
    static override readonly reads = ["count"];

    protected override onCreate(): void {
      this.sql.exec("CREATE TABLE lines (id TEXT PRIMARY KEY, text TEXT, cents INTEGER UNIQUE)");
    }

    protected override onMigrate(): void {
      this.sql.exec("CREATE TABLE notes (id INTEGER PRIMARY KEY AUTOINCREMENT, line REFERENCES lines)");
    }

    add(cents: number, length = 1): number {
      this.sql.exec("INSERT OR REPLACE INTO lines VALUES (?, ?, ?)", crypto.randomUUID(), "x".repeat(length), cents);
      this.sql.exec("UPDATE lines SET text = text || 'y' WHERE cents = ?", cents - 1);
      return this.tableVersion;
    }

    later(cents: number): void {
      this.schedule(60_000, "add", cents);
      this.ctx.storage.kv.put("later", cents);
    }

    count(): number {
      return this.sql.exec("SELECT 1 FROM lines").toArray().length;
    }
  };
}

const Ledger = ledgerOn(Replicated);
type Stub = Replica<InstanceType<typeof Ledger>>;

let deployment: Application;

beforeEach(() => {
  deployment = new Application(1, new TraceHash(), { nodeClass: Ledger });
});

afterEach(() => deployment.close());

/**
 * For a test in which a released version writes the data.
 *
 * @param mayDiffer whether the test gives its nodes different definitions, which their comparison reports
 */
function useRelease(mayDiffer = false): void {
  deployment.close();
  deployment = new Application(1, new TraceHash(), { nodeClass: Ledger, mayDiffer });
  deployment.placement = null;
}

/** Calls the object from a Worker. */
async function use<Result>(work: (stub: Stub) => Promise<Result>, name = "a", using = replicas): Promise<Result> {
  const { timeline } = deployment;
  const { actor, env } = deployment.isolate(new Random(1));
  const outcome: { value?: Promise<Result>; isOver?: true } = {};
  timeline.after(0, actor, () => {
    outcome.value = work(using(env["GENERATED"] as never, env).get(name) as unknown as Stub);
    void outcome.value.catch(() => undefined).finally(() => (outcome.isOver = true));
  });
  while (outcome.isOver !== true) await timeline.run(timeline.nowMs + 50);
  return await (outcome.value as Promise<Result>);
}

const pass = (ms: number): Promise<unknown> => deployment.timeline.run(deployment.timeline.nowMs + ms);
const change = (id: string, fields: object): void => Object.assign(deployment.object(`a/${id}`), fields).crash();
const rowsOf = (object: string): readonly string[] => exactRows(deployment.object(object).sql);

/** A run that begins with one new node passes through all mixtures. The others differ in which nodes have created the object. */
const firsts = isLong ? [0, 1, 2] : [1];

test.each(firsts)(
  "nodes of the previous release and from %i new ones on lead, follow and send snapshots",
  async (first) => {
    useRelease();
    deployment.firstClass = ledgerOn(previous.Replicated);
    const last = { cents: 0 };
    const add = (step: number, using = replicas): Promise<number> =>
      use((stub) => stub.add((last.cents += step)), "a", using);
    for (const [count, upgraded] of nodes.entries()) {
      change(upgraded, { nodeClass: Ledger });
      if (count === 0 && first === 0) change(upgraded, { nodeClass: deployment.nodeClass });
      if (count + 1 < first) continue;
      for (const away of nodes) {
        // The first call is made with all nodes, so that the new ones know of the old ones.
        await add(0);
        change(away, { isDown: true });
        for (let call = 0; call < 8; call += 1) await add(1, call % 2 === 0 ? replicas : previous.replicas);
        deployment.heal();
        await add(0);
        await pass(3000);
        for (const id of nodes) expect(rowsOf(`a/${id}`)).toEqual(rowsOf("a/n1"));
        expect(await use((stub) => stub.count())).toBe(last.cents + 1);
      }
      change(upgraded, { nodeClass: Ledger });
    }
  },
);

test("the export of an object that has never had a schedule replaces the schedules of another", async () => {
  const exported = await use((stub) => stub.$admin.export());
  await use((stub) => stub.later(1), "b");
  await use((stub) => stub.$admin.restore(exported), "b");
  await pass(70_000);
  expect(await use((stub) => stub.count(), "b")).toBe(0);
});

/** In 75fb1e0 each node ran this statement by itself. */
function cartOn(base: typeof Replicated) {
  return class extends base {
    constructor(ctx: DurableObjectState, env: unknown) {
      super(ctx, env);
      ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS items (sku TEXT PRIMARY KEY, count INTEGER)");
    }

    protected override onCreate(): void {}

    add(sku: number): unknown {
      this.sql.exec("INSERT INTO items VALUES (?, 1) ON CONFLICT DO UPDATE SET count = count + 1", `sku ${sku}`);
      return this.sql.exec("SELECT group_concat(count) AS counts FROM items").toArray()[0]?.["counts"];
    }
  };
}

test.each(nodes)(
  "the tables of an earlier release's constructor get common rowids after a snapshot to %s",
  async (away) => {
    useRelease();
    deployment.firstClass = cartOn(former.Replicated);
    await use((stub) => stub.add(99));
    change(away, { isDown: true });
    for (let sku = 40; sku > 10; sku -= 1) await use((stub) => stub.add(sku));
    deployment.heal();
    await use((stub) => stub.add(10));
    await pass(3000);
    expect(new Set(nodes.map((id) => String(rowsOf(`a/${id}`)))).size).toBe(2);
    for (const id of nodes) change(id, { nodeClass: cartOn(Replicated) });
    await use((stub) => stub.add(99));
    await pass(200);
    for (const id of nodes) {
      expect(rowsOf(`a/${id}`)).toEqual(rowsOf("a/n1"));
      const changed = deployment.object(`a/${id}`).sql.exec("SELECT sku FROM items WHERE count = 2");
      expect(changed.toArray()).toEqual([{ sku: "sku 99" }]);
    }
  },
);

/** 75fb1e0 did not check what a later deploy had added to the constructor. */
function extendedOn(base: typeof Replicated, definitions: readonly string[], version = 1) {
  return class extends ledgerOn(base, version) {
    constructor(ctx: DurableObjectState, env: unknown) {
      super(ctx, env);
      for (const definition of definitions) {
        try {
          ctx.storage.sql.exec(definition);
        } catch (error) {
          if (!String(error).includes("duplicate column")) throw error;
        }
      }
    }

    run(statement: string): unknown {
      return this.sql.exec(statement).toArray();
    }
  };
}

/** Extends the class of 75fb1e0 on these nodes. Then all get this release. */
async function extendAndUpgrade(definitions: readonly string[], ids: readonly string[] = nodes): Promise<void> {
  deployment.firstClass = ledgerOn(former.Replicated);
  await use((stub) => stub.add(1));
  await pass(3000);
  for (const id of ids) change(id, { nodeClass: extendedOn(former.Replicated, definitions) });
  await use((stub) => stub.add(2));
  await pass(3000);
  for (const id of nodes) change(id, { nodeClass: extendedOn(Replicated, definitions) });
}

const run = (statement: string): Promise<unknown> =>
  use((stub) => (stub as unknown as Replica<InstanceType<ReturnType<typeof extendedOn>>>).run(statement));

test("a trigger of an earlier release's constructor runs once for each row", async () => {
  useRelease();
  await extendAndUpgrade([
    "CREATE TABLE IF NOT EXISTS log (cents)",
    "CREATE TRIGGER IF NOT EXISTS logs AFTER INSERT ON lines BEGIN INSERT INTO log VALUES (NEW.cents); END",
  ]);
  await use((stub) => stub.add(3));
  expect(await run("SELECT cents FROM log")).toEqual([{ cents: 2 }, { cents: 3 }]);
});

test("a virtual table of an earlier release's constructor refuses the writes that it would lose", async () => {
  useRelease();
  await extendAndUpgrade(["CREATE VIRTUAL TABLE IF NOT EXISTS texts USING fts5(body)"]);
  await expect(run("INSERT INTO texts VALUES ('a')")).rejects.toThrow("The virtual table texts can't be copied");
});

test("a node gets the table that an earlier release's constructor has created on the others", async () => {
  useRelease(true);
  await extendAndUpgrade(["CREATE TABLE IF NOT EXISTS log (cents)"], ["n1", "n2"]);
  await run("INSERT INTO log VALUES (1)");
  await pass(3000);
  expect(rowsOf("a/n3")).toEqual(rowsOf("a/n1"));
});

test.each(nodes)("%s gets the column that an earlier release's constructor has added on the others", async (away) => {
  useRelease(true);
  const definitions = ["ALTER TABLE lines ADD COLUMN note TEXT"];
  deployment.firstClass = ledgerOn(former.Replicated);
  await use((stub) => stub.add(1));
  await pass(3000);
  for (const id of nodes) {
    if (id !== away) deployment.object(`a/${id}`).sql.exec(definitions[0] ?? "");
    change(id, { nodeClass: extendedOn(Replicated, definitions, 2) });
  }
  await run("UPDATE lines SET note = 'a'");
  await pass(3000);
  for (const id of nodes) expect(rowsOf(`a/${id}`)).toEqual(rowsOf("a/n1"));
});

test("a call without an answer gets no advice that its stub can't follow", async () => {
  await use((stub) => stub.add(1));
  const { leader } = await use((stub) => stub.$admin.status());
  for (const id of nodes) if (id !== leader) change(id, { isDown: true });
  await expect(use((stub) => stub.add(2))).rejects.toMatchObject({
    ambiguous: true,
    message: expect.stringMatching(/It may still take effect\. Read the state before you call again\.$/) as unknown,
  });
});

test("an object that has slept through a deploy migrates with its first call, although a node is away", async () => {
  useRelease();
  deployment.firstClass = ledgerOn(former.Replicated);
  await use((stub) => stub.add(1));
  await pass(5000);
  for (const id of nodes) change(id, { nodeClass: ledgerOn(Replicated, 2), isDown: id === "n3" });
  expect(await use((stub) => stub.add(2))).toBe(2);
  deployment.heal();
  await use((stub) => stub.add(3));
  await pass(3000);
  expect(rowsOf("a/n3")).toEqual(rowsOf("a/n1"));
});

test("an object of 0.2.0 gets the library's rules with its first call, although a node stays down", async () => {
  useRelease();
  deployment.firstClass = ledgerOn(former.Replicated);
  await use((stub) => stub.add(1));
  await pass(5000);
  for (const id of nodes) change(id, { nodeClass: Ledger, isDown: id === "n3" });
  await use((stub) => stub.add(2));
  const { leader, nodes: all } = await use((stub) => stub.$admin.status());
  expect(all.find(({ id }) => id === leader)).toMatchObject({ status: { storedRules: 6 } });
});

test("an export has one moment's rows, and restores them into another object and into a deleted one", async () => {
  for (let cents = 0; cents < 12; cents += 2) await use((stub) => stub.add(cents, 900_000));
  await use((stub) => stub.later(100));
  const exported = await use(async (stub) => (await Promise.all([stub.$admin.export(), stub.add(1)]))[0]);
  await expect(use((stub) => stub.$admin.restore(exported.subarray(0, -1)))).rejects.toThrow("not a complete export");
  await use((stub) => stub.add(50), "b");
  await use((stub) => stub.$admin.restore(exported), "b");
  await pass(1000);
  expect(rowsOf("b/n2").join()).toBe(rowsOf("a/n1").join());
  await use((stub) => stub.$admin.delete());
  expect(nodes.flatMap((id) => rowsOf(`a/${id}`))).toEqual([]);
  await expect(use((stub) => stub.count())).rejects.toMatchObject({ code: "group_deleted" });
  await use((stub) => stub.$admin.delete());
  await use((stub) => stub.$admin.restore(exported));
  expect(await use((stub) => stub.count())).toBe(7);
  // The clocks of the nodes differ, and the new leader's may be behind that of the exported object.
  await pass(120_000);
  expect([await use((stub) => stub.count()), await use((stub) => stub.count(), "b")]).toEqual([8, 8]);
  await use((stub) => stub.$admin.delete());
  await use((stub) => Promise.all([stub.$admin.create(), stub.$admin.create()]));
  expect(await use((stub) => stub.count())).toBe(0);
});

test("calls and effects leave no timer behind, for which an object would be billed", async () => {
  deployment.firstClass = class extends Ledger {
    override later(): void {
      this.after({ fetch: serviceUrl, then: "answered" });
      this.after({ object: "GENERATED", name: "b", call: "add", args: [1] });
    }

    answered(): void {
      this.add(100);
    }
  };
  deployment.heal();
  for (const name of ["a", "b"]) await use((stub) => stub.count(), name);
  await pass(5000);
  const started = vi.spyOn(deployment.timeline, "startTimer");
  const actors = new Set<Actor>();
  started.mockImplementation((...timer) => {
    actors.add(deployment.timeline.current);
    return Timeline.prototype.startTimer.apply(deployment.timeline, timer);
  });
  await use((stub) => stub.later("large".repeat(100_000) as never));
  await pass(200);
  expect([await use((stub) => stub.count()), await use((stub) => stub.count(), "b")]).toEqual([1, 1]);
  expect(actors.size).toBeGreaterThan(2);
  const { timeline } = deployment;
  expect(await timeline.run(timeline.nowMs + 100, () => [...actors].every(({ timers }) => timers === 0))).toBe(true);
});

/** A class whose one method runs SQL. */
function classWith(definition: string, base = Replicated) {
  return class extends base {
    protected override onCreate(): void {
      this.sql.exec(definition);
    }

    add(statement: string): void {
      this.sql.exec(statement);
    }
  };
}

const exec = (statement: string, name = "a"): Promise<unknown> => use((stub) => stub.add(statement as never), name);
const series = (count: number): string =>
  `WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < ${count})`;

test("a restore takes rows that are larger than a call, and replaces more keys than a call can name", async () => {
  deployment.firstClass = classWith("CREATE TABLE files (path TEXT PRIMARY KEY, bytes BLOB) WITHOUT ROWID");
  await exec("INSERT INTO files VALUES ('a', zeroblob(150000)), ('b', randomblob(1950000))");
  const exported = await use((stub) => stub.$admin.export());
  const rows = rowsOf("a/n1");
  for (const from of [0, 45]) {
    await exec(`${series(45)} INSERT INTO files SELECT printf('%0100000d', i + ${from}), 0 FROM s`);
  }
  await use((stub) => stub.$admin.restore(exported));
  await pass(1000);
  expect(rows).toHaveLength(2);
  for (const id of nodes) expect(rowsOf(`a/${id}`)).toEqual(rows);
});

/** 5 MB in tables whose rows also change by cascades and replacements. */
async function fillFolders(base = Replicated): Promise<void> {
  deployment.firstClass = classWith(folders, base);
  await exec(`${series(50)} INSERT INTO folders SELECT i, i FROM s`);
  await exec(`${series(100)} INSERT INTO files SELECT i, i % 50 + 1, i, randomblob(4) || zeroblob(50000) FROM s`);
  await exec(`${series(50)} INSERT INTO tags SELECT 'tag ' || i, i FROM s`);
  await pass(1000);
}

const folders = `CREATE TABLE folders (id INTEGER PRIMARY KEY, name UNIQUE); CREATE TABLE unused (a);
  CREATE TABLE files (id INTEGER PRIMARY KEY AUTOINCREMENT, folder REFERENCES folders ON DELETE CASCADE, name UNIQUE, bytes);
  CREATE TABLE tags (tag TEXT COLLATE NOCASE PRIMARY KEY, folder REFERENCES folders ON DELETE SET NULL) WITHOUT ROWID`;

/** Returns a function that reads further chunks, and returns all bytes so far. Every `use` is in the same isolate. */
async function beginExport(): Promise<(count?: number) => Promise<Uint8Array>> {
  const reader = (await use((stub) => stub.$admin.exportStream())).getReader();
  const chunks: Uint8Array[] = [];
  return (count = Infinity) =>
    use(async () => {
      for (let left = count; left > 0; left -= 1) {
        const { value } = await reader.read();
        if (value === undefined) break;
        chunks.push(value);
      }
      return concatenate(chunks);
    });
}

function streamOf(bytes: Uint8Array, breaksAt = Infinity): ReadableStream<Uint8Array> {
  let at = 0;
  return new ReadableStream({
    pull(controller) {
      if (at >= breaksAt) throw new Error("connection lost");
      if (at >= bytes.length) controller.close();
      else controller.enqueue(bytes.slice(at, (at += 70_001)));
    },
  });
}

const leftOfExports = (): readonly unknown[] =>
  nodes.flatMap((id) =>
    deployment.object(`a/${id}`).sql.exec("SELECT name FROM sqlite_schema WHERE name LIKE '%export%'").toArray(),
  );

test("a streamed export has the rows of its start, through writes, restarts and a snapshot for another node", async () => {
  await fillFolders();
  const rows = rowsOf("a/n1");
  const { leader } = await use((stub) => stub.$admin.status());
  const read = await beginExport();
  change(leader === "n3" ? "n2" : "n3", { isDown: true });
  for (let round = 1; round <= 12; round += 1) {
    await exec(`DELETE FROM folders WHERE id = ${51 - round}; INSERT INTO unused VALUES (1);
      REPLACE INTO files (folder, name) VALUES (1, ${60 + round}); UPDATE files SET id = -id WHERE id = ${72 + round};
      REPLACE INTO tags VALUES ('TAG ${round}', 1)`);
    if (round === 8) deployment.heal();
    if (round > 9) change(leader ?? "", {});
    await pass(1500);
    await read(2);
  }
  const exported = await read();
  expect(leftOfExports()).toEqual([]);
  await use((stub) => stub.$admin.restore(() => streamOf(exported)), "b");
  await pass(1000);
  expect(rowsOf("b/n2")).toEqual(rows);
  for (const id of nodes) expect(rowsOf(`a/${id}`)).toEqual(rowsOf("a/n1"));
});

test("a source that is damaged, truncated or changing leaves the old rows, and one that breaks later is opened again", async () => {
  await fillFolders();
  const [exported, other] = [await (await beginExport())(), await (await beginExport())()];
  await exec("INSERT INTO unused VALUES ('old')", "b");
  const restore = (source: ExportSource): Promise<void> => use((stub) => stub.$admin.restore(source), "b");
  const inTurn =
    (...streams: ReadableStream<Uint8Array>[]): ExportSource =>
    () =>
      streams.shift() ?? streamOf(exported);
  const flipped = exported.with(exported.length - 100, (exported.at(-100) ?? 0) ^ 1);
  const spliced = concatenate([exported.subarray(0, -36), other.subarray(-36)]);
  const truncated = [0, 1, 4_500_000, -36, -1].map((end) => exported.subarray(0, end));
  for (const bytes of [flipped, spliced, concatenate([exported, Uint8Array.of(0)]), ...truncated]) {
    await expect(restore(() => streamOf(bytes))).rejects.toThrow("not a complete export");
  }
  await expect(restore(() => streamOf(exported, 4_500_000))).rejects.toThrow("connection lost");
  await expect(restore(inTurn(streamOf(exported), streamOf(exported), streamOf(other)))).rejects.toThrow(
    "another export",
  );
  const once = streamOf(exported);
  for (const source of [once as never, () => once]) {
    await expect(restore(source)).rejects.toThrow("a new stream each time");
  }
  await exec("SELECT 1", "b");
  expect(rowsOf("b/n1")).toHaveLength(1);
  await restore(inTurn(streamOf(exported), streamOf(exported), streamOf(exported, 4_500_000)));
  await pass(1000);
  expect(rowsOf("b/n1")).toEqual(rowsOf("a/n1"));
});

test("an export that is canceled, abandoned or overtaken by a migration ends, and leaves nothing behind", async () => {
  await fillFolders();
  await use(async (stub) => await (await stub.$admin.exportStream()).cancel());
  expect(leftOfExports()).toEqual([]);
  const first = await beginExport();
  await expect(beginExport()).rejects.toThrow("Another export");
  await pass(31_000);
  const second = await beginExport();
  await expect(first()).rejects.toThrow("Export again");
  expect(leftOfExports()).not.toEqual([]);
  await pass(600_000);
  await exec("DELETE FROM tags");
  await pass(1000);
  expect(leftOfExports()).toEqual([]);
  await expect(second()).rejects.toThrow("Export again");
  const third = await beginExport();
  class Migrated extends classWith(folders) {
    static override readonly version = 2;

    protected override onMigrate(): void {
      this.sql.exec("ALTER TABLE files DROP COLUMN bytes");
    }
  }
  for (const id of nodes) change(id, { nodeClass: Migrated });
  await exec("INSERT INTO files VALUES (200, 1, 200)");
  await pass(1000);
  await expect(third()).rejects.toThrow("Export again");
  expect(leftOfExports()).toEqual([]);
});

test("a small stream stores nothing, and has the values and schedules", async () => {
  await use((stub) => stub.later(100));
  const read = await beginExport();
  expect(leftOfExports()).toEqual([]);
  const exported = await read();
  await use((stub) => stub.$admin.restore(exported), "b");
  await pass(120_000);
  expect(await use((stub) => stub.count(), "b")).toBe(1);
  expect(deployment.object("b/n1").sql.exec("SELECT 1 FROM replicated_values").toArray()).toHaveLength(1);
});

/** Restores an export into the object `b`, and returns its rows. */
async function rowsIn(exported: Uint8Array): Promise<readonly string[]> {
  await use((stub) => stub.$admin.restore(exported), "b");
  await pass(1000);
  return rowsOf("b/n1");
}

test("export() waits for concurrent exports, and for one that was abandoned", async () => {
  await fillFolders();
  await beginExport();
  const exports = await use((stub) => Promise.all([1, 2, 3].map(() => stub.$admin.export())));
  expect(leftOfExports()).toEqual([]);
  for (const exported of exports) expect(await rowsIn(exported)).toEqual(rowsOf("a/n1"));
});

test("export() gives up while another export goes on being read", async () => {
  await fillFolders();
  await beginExport();
  const { leader } = await use((stub) => stub.$admin.status());
  deployment.object(`a/${leader}`).sql.exec(`UPDATE ${exportPrefix}state SET read_ms = read_ms + 300000`);
  await expect(use((stub) => stub.$admin.export())).rejects.toThrow("Another export");
});

test.each([
  ["is lost", (leader: string) => change(leader, { isDown: true })],
  ["drops its cut", (leader: string) => dropAll(deployment.object(`a/${leader}`).sql, [exportPrefix])],
])("export() starts again if its node %s", async (_, interrupt) => {
  await fillFolders();
  const rows = rowsOf("a/n1");
  const { leader } = await use((stub) => stub.$admin.status());
  const { actor, env } = deployment.isolate(new Random(1));
  const { timeline } = deployment;
  const exports: Promise<Uint8Array>[] = [];
  timeline.after(
    0,
    actor,
    () =>
      void exports.push(
        replicas(env["GENERATED"] as never, env)
          .get("a")
          .$admin.export(),
      ),
  );
  expect(await timeline.run(timeline.nowMs + 5000, () => leftOfExports().length > 0)).toBe(true);
  interrupt(leader ?? "");
  await pass(40_000);
  expect(await rowsIn(await (exports[0] as Promise<Uint8Array>))).toEqual(rows);
});

test("export() refuses more than 32 MB, and leaves nothing behind", async () => {
  deployment.firstClass = classWith("CREATE TABLE files (bytes)");
  for (let count = 0; count < 36; count += 1) await exec("INSERT INTO files VALUES (zeroblob(950000))");
  await expect(use((stub) => stub.$admin.export())).rejects.toThrow("Use exportTo() or exportStream()");
  expect(leftOfExports()).toEqual([]);
});

test("an export of format 1, as 0.10.0 has written it, is restored with its values and schedules", async () => {
  const exported = new Uint8Array(readFileSync(`${import.meta.dirname}/export-format-1.bin`));
  expect(exported[0]).toBe(1);
  await expect(rowsIn(exported.with(exported.length - 1, (exported.at(-1) ?? 0) ^ 1))).rejects.toThrow(
    "not a complete export",
  );
  await rowsIn(exported);
  await pass(120_000);
  const { sql } = deployment.object("b/n1");
  expect(sql.exec("SELECT cents FROM lines ORDER BY cents").toArray()).toEqual([{ cents: 1 }, { cents: 100 }]);
  expect(sql.exec("SELECT key FROM replicated_values").toArray()).toEqual([{ key: "later" }]);
});

test("an export of 0.3.0 is restored", async () => {
  useRelease();
  const { Replicated: base, replicas: using } = await loadReplicated("05641c9");
  await fillFolders(base);
  const rows = rowsOf("a/n1");
  const theirs = await use((stub) => stub.$admin.export(), "a", using);
  deployment.firstClass = classWith(folders);
  await use((stub) => stub.$admin.restore(() => streamOf(theirs)), "b");
  await pass(1000);
  expect(rowsOf("b/n1")).toEqual(rows);
});

test("a restore changes nothing if a table refuses one of its last rows", async () => {
  deployment.firstClass = classWith("CREATE TABLE files (size, bytes)");
  await exec(`${series(6)} INSERT INTO files SELECT i, zeroblob(250000) FROM s`);
  const exported = await use((stub) => stub.$admin.export());
  deployment.firstClass = classWith("CREATE TABLE files (size CHECK (size < 6), bytes)");
  await exec("INSERT INTO files VALUES (0, 0)", "b");
  await expect(use((stub) => stub.$admin.restore(exported), "b")).rejects.toThrow("CHECK constraint failed");
  await pass(1000);
  expect(rowsOf("b/n1")).toEqual(["files: 1 0 0"]);
});

test("no call, read, scheduled method or export sees a restore that was interrupted", async () => {
  for (const cents of [0, 2, 4]) await use((stub) => stub.add(cents, 900_000));
  await use((stub) => stub.later(100));
  const exported = await use((stub) => stub.$admin.export());
  const { actor, env } = deployment.isolate(new Random(1));
  const { $admin } = replicas(env["GENERATED"] as never, env).get("a");
  const worker = new Actor(actor.name);
  deployment.timeline.after(0, worker, () => void $admin.restore(exported));
  const count = (): number => deployment.object("a/n1").sql.exec("SELECT 1 FROM lines").toArray().length;
  expect(await deployment.timeline.run(deployment.timeline.nowMs + 5000, () => count() === 1)).toBe(true);
  worker.alive = false;
  for (const id of nodes) change(id, {});
  await pass(70_000);
  const uses: ((stub: Stub) => Promise<unknown>)[] = [
    (stub) => stub.count(),
    (stub) => stub.add(9),
    (stub) => stub.$admin.export(),
  ];
  for (const work of uses) await expect(use(work)).rejects.toThrow("was interrupted");
  await use((stub) => stub.$admin.restore(exported));
  await pass(3000);
  expect(await use((stub) => stub.count())).toBe(4);
});

test("the result of an effect waits for the end of a restore", async () => {
  deployment.firstClass = class extends Ledger {
    override later(): void {
      this.after({ fetch: serviceUrl, then: "answered" });
    }

    answered(): void {
      this.add(100);
    }
  };
  for (const cents of [0, 2]) await use((stub) => stub.add(cents, 900_000));
  const exported = await use((stub) => stub.$admin.export());
  deployment.service.failureRate = 1;
  await use((stub) => stub.later(0));
  const { actor, env } = deployment.isolate(new Random(1));
  const worker = new Actor(actor.name);
  const { $admin } = replicas(env["GENERATED"] as never, env).get("a");
  deployment.timeline.after(0, worker, () => void $admin.restore(exported));
  const count = (): number => deployment.object("a/n1").sql.exec("SELECT 1 FROM lines").toArray().length;
  expect(await deployment.timeline.run(deployment.timeline.nowMs + 5000, () => count() < 2)).toBe(true);
  worker.alive = false;
  deployment.heal();
  await pass(70_000);
  await use((stub) => stub.$admin.restore(exported));
  await pass(3000);
  expect(await use((stub) => stub.count())).toBe(3);
});

test("an export restores an object whose tables the former release has created without rowids", async () => {
  useRelease();
  for (const cents of [0, 2, 4]) await use((stub) => stub.add(cents, 150_000), "b");
  const exported = await use((stub) => stub.$admin.export(), "b");
  deployment.firstClass = ledgerOn(former.Replicated);
  await use((stub) => stub.add(9));
  deployment.firstClass = Ledger;
  for (const id of nodes) change(id, { nodeClass: Ledger });
  await use((stub) => stub.$admin.restore(exported));
  expect(await use((stub) => stub.count())).toBe(3);
});

test("a lost node is replaced, and an object that has lost its majority is recovered", async () => {
  await use((stub) => stub.add(1));
  change("n3", { isDown: true });
  await use((stub) => stub.$admin.replaceNode("n3", { id: "n4" }));
  await use((stub) => stub.$admin.replaceNode("n3", { id: "n4" }));
  const { nodes: members, leader } = await use((stub) => stub.$admin.status());
  expect([members.map(({ id, reason }) => reason ?? id), leader !== null]).toEqual([["n1", "n2", "n4"], true]);
  const recover = (): Promise<void> => use((stub) => stub.$admin.recover("n4", { confirm: recoveryConfirmation }));
  await expect(recover()).rejects.toMatchObject({ code: "group_alive" });
  for (const id of ["n1", "n2"]) change(id, { isDown: true });
  await recover();
  await use((stub) => stub.$admin.setNodes([{ id: "n4" }, { id: "n5" }, { id: "n6" }]));
  await expect(use((stub) => stub.$admin.setNodes([{ id: "n4" }, { id: "n5" }]))).rejects.toThrow(/in one change\.$/);
  await use((stub) => stub.add(5));
  change("n4", { isDown: true });
  expect(await use((stub) => stub.count())).toBe(2);
});

test("an object replaces its missing nodes by itself, and a deletion reaches the new ones", async () => {
  deployment.variables["RAFT_REPAIR"] = { afterMs: 2000 };
  for (let cents = 1; cents <= 8; cents += 1) await use((stub) => stub.add(cents));
  change("n2", { isDown: true });
  await use((stub) => stub.count());
  await pass(6000);
  const rows = rowsOf("a/n1");
  deployment.object("a/n1").wipe();
  await use((stub) => stub.count());
  await pass(3000);
  expect([rowsOf("a/r1-enam"), rowsOf("a/r2-weur")]).toEqual([rows, rows]);
  change("n3", { isDown: true });
  expect(await use((stub) => stub.count())).toBe(8);
  deployment.heal();
  await use((stub) => stub.$admin.delete());
  expect(
    deployment.object("a/r1-enam").sql.exec("SELECT name FROM sqlite_schema WHERE type = 'table'").toArray(),
  ).toEqual([]);
});

test("a recovered object is deleted only with its former nodes, and an isolate that knew it finds the next one", async () => {
  await use((stub) => stub.add(1));
  await pass(1000);
  for (const id of ["n2", "n3"]) change(id, { isDown: true });
  const count = await use(async ({ $admin, count: read }) => {
    await $admin.recover("n1", { confirm: recoveryConfirmation });
    await expect($admin.delete()).rejects.toThrow("Nothing was erased");
    const exported = await $admin.export();
    deployment.heal();
    await $admin.delete();
    await $admin.restore(exported);
    return await read();
  });
  expect(count).toBe(1);
});

test("nodes that an unfinished deletion has erased do not hold up the next one", async () => {
  await use(async ({ $admin, add, count }) => {
    await add(1);
    await $admin.setNodes(["n1", "n4", "n5"].map((id) => ({ id })));
    change("n4", { isDown: true });
    await expect($admin.delete()).rejects.toThrow("n4 did not respond");
    deployment.heal();
    await $admin.create();
    await add(2);
    await $admin.delete();
    await expect(count()).rejects.toMatchObject({ code: "group_deleted" });
  });
});

test("no object begins while nodes of the deleted one could form its majority", async () => {
  await use((stub) => stub.add(1));
  change("n3", { isDown: true });
  await expect(use((stub) => stub.$admin.delete())).rejects.toThrow("n3 did not respond");
  change("n2", { isDown: true });
  await expect(use((stub) => stub.$admin.create())).rejects.toThrow("beside a new one");
  change("n2", { isDown: false });
  await use((stub) => stub.$admin.create());
  expect(await use((stub) => stub.count())).toBe(0);
});

test("the fields of a deleted object do not reach the next one", async () => {
  deployment.firstClass = class extends Replicated {
    private isSetUp = false;

    protected override onCreate(): void {
      if (!this.isSetUp) this.sql.exec("CREATE TABLE lines (id)");
      this.isSetUp = true;
    }

    count(): number {
      return this.sql.exec("SELECT 1 FROM lines").toArray().length;
    }
  };
  for (let life = 0; life < 4; life += 1) {
    expect(await use((stub) => stub.count())).toBe(0);
    await use((stub) => stub.$admin.delete());
    await use((stub) => stub.$admin.create());
  }
});

class Reminding extends Ledger {
  plan(): void {
    this.schedule(5000, "remind", 1);
    this.after({ fetch: serviceUrl, method: "POST", body: "{}", then: "answered" });
  }

  remind(cents: number): void {
    this.sql.exec("INSERT INTO lines VALUES (?, ?, NULL)", crypto.randomUUID(), cents);
  }

  answered(): void {
    this.remind(2);
  }
}

test.each([6, 150])(
  "after %i minutes under a leader without their methods, a schedule and a result run",
  async (minutes) => {
    deployment.firstClass = Reminding;
    deployment.service.failureRate = 1;
    await use((stub) => (stub as unknown as Replica<Reminding>).plan());
    for (const id of nodes) change(id, { nodeClass: Ledger });
    deployment.heal();
    await pass(minutes * 60_000);
    for (const id of nodes) change(id, { nodeClass: Reminding });
    await pass(2 * minutes * 60_000);
    expect(await use((stub) => stub.count())).toBe(2);
  },
);

class Announcing extends Ledger {
  override add(cents: number): number {
    this.send("ran", String(cents));
    return super.add(cents);
  }
}

test.each([
  ["restored", 0],
  ["restored", 1],
  ["created again", 0],
  ["created again", 1],
])("a client gets the state again when its object is %s after %i messages", async (fate, messages) => {
  deployment.firstClass = Announcing;
  const exported = await use((stub) => stub.$admin.export());
  const [watcher, isolate] = [new Watcher("a"), deployment.isolate(new Random(1))];
  deployment.timeline.after(0, isolate.actor, () => void watcher.listen(isolate));
  for (const round of [1, 2]) {
    if (messages > 0) await use((stub) => stub.add(0));
    await pass(1000);
    watcher.hasMissed = false;
    await use(async ({ $admin }) => {
      if (fate === "restored") return await $admin.restore(exported);
      await $admin.delete();
      await $admin.create();
    });
    await use((stub) => Promise.all([10, 20, 30].map((cents) => stub.add(cents))));
    await pass(3000);
    await use((stub) => stub.add(round));
    await pass(1000);
    expect([watcher.hasMissed, watcher.heard.at(-1)]).toEqual([true, String(round)]);
  }
});

test("a method's name that is not a string is refused before a part of its effect is stored", async () => {
  deployment.firstClass = class extends Ledger {
    override later(): void {
      this.after({ fetch: serviceUrl, then: { toString: () => "add" } as string });
    }
  };
  await expect(use((stub) => stub.later(1))).rejects.toThrow("The name of a method must be a string.");
});

test("what 0.3.0 has written after a deleteAll() of a later release is kept", async () => {
  useRelease();
  deployment.firstClass = class extends ledgerOn(previous.Replicated) {
    override later(): void {
      void this.ctx.storage.deleteAll();
    }
  };
  await use((stub) => stub.add(1));
  await use((stub) => stub.later(0));
  const Earlier = ledgerOn((await loadReplicated("05641c9")).Replicated);
  for (const id of nodes) change(id, { nodeClass: Earlier });
  await use((stub) => stub.add(5));
  for (const id of nodes) change(id, { nodeClass: Ledger });
  expect(await use((stub) => stub.count())).toBe(1);
});

test("onCreate runs again after deleteAll, and replaces no value that was put in between", async () => {
  deployment.firstClass = class extends Ledger {
    protected override onCreate(): void {
      super.onCreate();
      for (const key of ["a", "b"]) this.ctx.storage.kv.put(key, 1);
    }

    override later(cents: number): void {
      void this.ctx.storage.deleteAll();
      this.ctx.storage.kv.put("a", cents);
    }

    override count(): number {
      return Number(this.ctx.storage.kv.get("a")) + Number(this.ctx.storage.kv.get("b"));
    }
  };
  expect(await use((stub) => stub.later(10).then(() => stub.count()))).toBe(11);
});
