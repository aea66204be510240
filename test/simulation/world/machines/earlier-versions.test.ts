/** Tests restores of earlier versions into groups in trouble, against a twin that was migrated in place. */

import { expect, test } from "vitest";
import { type ApiError, returning } from "../../../../src/group/base/errors.ts";
import { allTables, exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { FakeBucket } from "../../../store/backup/fake-bucket.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { Crashing, decode, encode, ids, inScene, type NodeClass, nodeClassOf, releasedBase } from "./scene.ts";

const confirmed = { confirm: recoveryConfirmation } as const;
const former = await releasedBase("524590e7");

/** A migration, which is due while the table has this column. */
interface Step {
  readonly table: string;
  readonly column: string;
  readonly statement: string;
}

interface Code {
  readonly tables: readonly string[];
  readonly steps?: readonly Step[];
  readonly rules?: number;
  readonly isWrapped?: boolean;
}

/** Runs each command as SQL. It answers `stop` before it throws on it, and can't start beside a table `poison`. */
function machineOf({ tables, steps = [], rules = 0, isWrapped = false }: Code): (sql: Sql) => StateMachine {
  return (sql) => {
    if (allTables(sql).includes("poison")) throw new Error("poisoned");
    const created = allTables(sql).length === 0 ? tables : [];
    for (const table of created) sql.exec(`CREATE TABLE ${table} (id INTEGER PRIMARY KEY, a, b, c)`);
    for (const { table, column, statement } of steps) {
      const found = sql.exec("SELECT 1 FROM pragma_table_info(?) WHERE name = ?", table, column).toArray();
      if (found.length > 0) for (const part of statement.split("; ")) sql.exec(part);
    }
    const machine: StateMachine = {
      rules,
      apply: (commands) => commands.map(({ command }) => encode(String(sql.exec(decode(command)).toArray().length))),
      query: () => encode(allTables(sql).join()),
      predictResult: ({ command }) => (decode(command) === "stop" ? encode("0") : null),
    };
    return isWrapped ? exactlyOnce(sql, machine) : machine;
  };
}

function drawSteps(random: Random, first: readonly string[]): readonly Step[] {
  const tables = new Map(first.map((table) => [table, ["a", "b", "c"]]));
  return Array.from({ length: 1 + random.below(2) }, (_, at): Step => {
    const [table, [column = "", ...rest]] = random.pick([...tables]);
    const [name, kind] = [`new${at}`, random.below(tables.size > 1 ? 4 : 3)];
    tables.delete(table);
    if (kind < 2) tables.set(table, kind === 0 ? [name, ...rest] : rest);
    if (kind === 2) tables.set(name, [column, ...rest]);
    const statements = [
      `ALTER TABLE ${table} RENAME ${column} TO ${name}; UPDATE ${table} SET ${name} = ${name} + 100`,
      `ALTER TABLE ${table} DROP COLUMN ${column}`,
      `ALTER TABLE ${table} RENAME TO ${name}`,
      `DROP TABLE ${table}`,
    ];
    return { table, column, statement: statements[kind]! };
  });
}

class Story extends Crashing {
  readonly bucket = new FakeBucket();

  send(statement: string, group = "own"): Promise<string> {
    return this.run((caller) => caller.propose(statement, group));
  }

  deployAll(nodeClass: NodeClass): void {
    this.nodeClass = nodeClass;
    for (const object of this.objects.values()) Object.assign(object, { nodeClass }).restart();
  }

  async save(key: string, group = "own"): Promise<void> {
    await this.run((caller) => caller.group(group).$admin.exportTo(this.bucket.binding, key));
  }

  restore(key: string, group = "own", options: object = confirmed): Promise<void> {
    return this.run((caller) => caller.group(group).$admin.restoreFrom(this.bucket.binding, key, options));
  }

  contentOf(group: string, id = "n1"): object {
    const { sql } = this.node(id, group);
    return Object.fromEntries(allTables(sql).map((table) => [table, sql.exec(`SELECT * FROM ${table}`).toArray()]));
  }

  /** The objects that store anything. */
  get used(): string[] {
    const isUsed = (sql: Sql): boolean => sql.exec("SELECT 1 FROM sqlite_schema").toArray().length > 0;
    return [...this.objects].flatMap(([name, { sql }]) => (isUsed(sql) ? name : [])).toSorted();
  }
}

const troubles: Readonly<Record<string, (story: Story, code: Code) => Promise<unknown>>> = {
  "is well": (story) => story.send("CREATE TABLE later AS SELECT 1 AS id"),
  "was never used": () => Promise.resolve(),
  "is deleted": (story) => story.run((caller) => caller.group().$admin.delete()),
  "can't start": async (story) => {
    await story.send("CREATE TABLE poison AS SELECT 1 AS id");
    await story.pass(5000);
    story.deployAll(story.nodeClass);
    await expect(story.send("SELECT 1")).rejects.toThrow("fails at its start");
  },
  "has stopped at an entry": async (story, code) => {
    story.deployAll(nodeClassOf(machineOf({ ...code, isWrapped: false })));
    await story.send("stop");
    await story.pass(5000);
    await expect(story.send("SELECT 1")).rejects.toThrow(/entry \d+/);
    story.deployAll(nodeClassOf(machineOf(code)));
  },
  "is full": async (story) => {
    await story.send("CREATE TABLE ballast (id)");
    const fill = async (): Promise<void> => {
      for (;;) await story.send(`INSERT INTO ballast VALUES ('${"x".repeat(50_000)}')`);
    };
    await expect(fill()).rejects.toMatchObject({ code: "store_full" });
  },
  "had a bad migration": async (story, code) => {
    const table = Object.keys(story.contentOf("own"))[0]!;
    const bad = { table, column: "id", statement: `ALTER TABLE ${table} RENAME id TO wrong` };
    story.deploy(nodeClassOf(machineOf({ ...code, steps: [...code.steps!, bad] })));
    await story.send("SELECT 1");
    story.deployAll(nodeClassOf(machineOf(code)));
  },
};

const cases = Object.keys(troubles).flatMap((trouble, at) =>
  seeds({ share: 1, all: 24 }).map((seed) => [trouble, seed + at] as const),
);

test.each(cases)(
  "a group that %s refuses unfit backups unchanged, and migrates an earlier one (seed %i)",
  (trouble, seed) => {
    const random = new Random(seed, "versions");
    const first = { tables: ["t0", "t1", "t2"].slice(random.below(3)), isWrapped: random.chance(0.5) };
    const present = { ...first, steps: drawSteps(random, first.tables) };
    const story = new Story(seed, nodeClassOf(machineOf(first)), { RAFT_STORE: { maxBytes: 4_000_000 } });
    return inScene(story, async () => {
      const unfit = {
        foreign: [{ tables: ["seats"] }, "SELECT 1", /from another state machine/],
        later: [{ ...first, rules: 1 }, "SELECT 1", /has the rules 1/],
        failing: [first, "CREATE TABLE poison (id)", /can't start.*poisoned/],
      } as const;
      for (const [key, [code, statement]] of Object.entries(unfit)) {
        story.nodeClass = nodeClassOf(machineOf(code));
        for (const text of ["SELECT 1", statement]) await story.send(text, key);
        await story.save(key, key);
      }
      // In every other story, 0.9.0 makes the export.
      const listing = (sql: Sql): StateMachine => ({
        ...machineOf({ ...first, isWrapped: false })(sql),
        tables: first.tables,
      });
      story.nodeClass = seed % 2 === 0 ? nodeClassOf(listing, former) : nodeClassOf(machineOf(first));
      for (const table of first.tables) {
        const rows = `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${1 + random.below(30)})
        INSERT INTO ${table} SELECT i, i * ${random.below(99)}, printf('%900d', i), x'00ff' FROM n`;
        for (const group of ["own", "twin"]) await story.send(rows, group);
      }
      await story.save("earlier");
      await story.pass(5000);
      story.deployAll(nodeClassOf(machineOf(present)));
      for (const group of ["own", "twin"]) await story.send("SELECT 1", group);
      await troubles[trouble]!(story, present);
      await story.pass(5000);

      const group = trouble === "was never used" ? "new" : "own";
      const state = (): unknown => [ids.map((id) => story.contentOf(group, id)), story.used];
      const before = state();
      for (const [key, [, , reason]] of Object.entries(unfit)) {
        const error: unknown = await story.restore(key, group).catch(returning());
        expect(error).toMatchObject({
          code: "invalid_body",
          ambiguous: false,
          message: expect.stringMatching(reason) as unknown,
        });
        await story.pass(5000);
        expect(state()).toEqual(before);
      }
      await story.restore("earlier", group);
      await story.send("SELECT 1", group);
      await story.pass(5000);
      for (const id of ids) expect(story.contentOf(group, id)).toEqual(story.contentOf("twin"));
      expect(story.used.filter((name) => name.includes("_trial"))).toEqual([]);
    });
  },
);

/** A group that can't start, and whose export has one row. */
function withPoisoned(play: (story: Story) => Promise<void>, prepare?: (story: Story) => Promise<void>): Promise<void> {
  const code = { tables: ["t0"] };
  const story = new Story(1, nodeClassOf(machineOf(code)));
  return inScene(story, async () => {
    await story.send("INSERT INTO t0 (id) VALUES (1)");
    await story.save("earlier");
    await prepare?.(story);
    await troubles["can't start"]!(story, code);
    await play(story);
  });
}

const restored = { t0: [{ id: 1, a: null, b: null, c: null }] };

test("a group that can't start is not erased without the confirmation, or while a member is down", () =>
  withPoisoned(async (story) => {
    await expect(story.restore("earlier", "own", {})).rejects.toMatchObject({ code: "not_confirmed" });
    story.stop("n3");
    await expect(story.restore("earlier")).rejects.toThrow(/^Nothing was restored.*n3 does not respond/);
    for (const id of ids) expect(story.contentOf("own", id)).toHaveProperty("poison");
  }));

test("a group that can't start keeps the member that has replaced a lost one", () =>
  withPoisoned(
    async (story) => {
      await story.restore("earlier");
      const { nodes } = await story.run((caller) => caller.group().$admin.status());
      expect(nodes.map(({ id, locationHint }) => (id === "n4" ? locationHint : id))).toEqual(["n1", "n2", "weur"]);
      for (const { id } of nodes) expect(story.contentOf("own", id)).toEqual(restored);
    },
    async (story) => {
      story.stop("n3");
      await story.run((caller) => caller.group().$admin.replaceNode("n3", { id: "n4", locationHint: "weur" }));
    },
  ));

test("wherever the restore of such a group ends, it never serves an empty state, and the repetition completes it", async () => {
  const outcomes = new Set<string>();
  for (let afterMs = 0; afterMs < 4000; afterMs += 50 + afterMs / 4) {
    await withPoisoned(async (story) => {
      const caller = story.caller();
      story
        .begin(caller, () => caller.group().$admin.restoreFrom(story.bucket.binding, "earlier", confirmed))
        .catch(String);
      await story.pass(afterMs);
      caller.actor.alive = false;
      outcomes.add(await story.send("SELECT * FROM t0").catch((error: unknown) => (error as ApiError).code));
      await story.restore("earlier");
      await story.pass(90_000);
      for (const id of ids) expect(story.contentOf("own", id)).toEqual(restored);
      expect(story.used.filter((name) => name.includes("_trial"))).toEqual([]);
    });
  }
  expect([...outcomes]).toEqual(expect.arrayContaining(["awaits_restore", "1"]));
  expect(outcomes).not.toContain("0");
});
