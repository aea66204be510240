/** Tests that the setup and the methods of a class without hooks do what they do in a plain object, through deploys and restores. */

import { expect, test } from "vitest";
import { type Replica, Replicated } from "../../../../src/index.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import { migrationHistory } from "../../../harness/migration-history.ts";
import { loadReplicated } from "../../../releases/nodes.ts";
import { exactRows } from "../../../classes/copies.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { NodeSql } from "../../../harness/node-sql.ts";
import { Rooms } from "../backups/backed-up-rooms.ts";
import { play } from "../world.ts";

interface Storage {
  readonly sql: Sql;
  readonly kv: Pick<Map<string, unknown>, "get" | "delete"> & { put(key: string, value: unknown): unknown };
  deleteAll(): unknown;
}
type Habit = (storage: Storage) => unknown;

const running =
  (...statements: string[]): Habit =>
  ({ sql }) => {
    for (const statement of statements) sql.exec(statement).toArray();
  };
const trying =
  (...statements: string[]): Habit =>
  (storage) => {
    try {
      running(...statements)(storage);
    } catch (error) {
      if (!/duplicate column|already exists|no such/.test(String(error))) throw error;
    }
  };

const begin = running("CREATE TABLE IF NOT EXISTS lines (text, old)");
/** Once they have run, they change nothing. */
const settling: readonly Habit[] = [
  running("CREATE TABLE IF NOT EXISTS tiers (name PRIMARY KEY)", "INSERT OR IGNORE INTO tiers VALUES ('standard')"),
  running("CREATE INDEX IF NOT EXISTS by_text ON lines (text)", "DROP TABLE IF EXISTS gone"),
  running("DROP VIEW IF EXISTS counted", "CREATE VIEW counted AS SELECT count(*) FROM lines"),
  trying("ALTER TABLE lines ADD COLUMN seen", "UPDATE lines SET seen = 1"),
  trying("ALTER TABLE lines RENAME COLUMN old TO renamed"),
  trying("CREATE TABLE seeded (a)", "INSERT INTO seeded VALUES (1)"),
  ({ kv }) => kv.delete("busy"),
  ({ kv }) => kv.put("format", 1),
  (storage) => {
    if (storage.kv.get("migrated") === true) return;
    running("CREATE TABLE copied (text)", "INSERT INTO copied SELECT text FROM lines")(storage);
    storage.kv.put("migrated", true);
  },
];
const repeating: readonly Habit[] = [
  ({ kv }) => kv.put("starts", Number(kv.get("starts") ?? 0) + 1),
  running("CREATE TABLE IF NOT EXISTS starts (n)", "INSERT INTO starts SELECT count(*) FROM lines"),
  running("DROP TABLE IF EXISTS cache", "CREATE TABLE cache AS SELECT count(*) AS n FROM lines"),
  running("DROP INDEX IF EXISTS by_text"),
];
const erasing: Habit = (storage) => {
  if (storage.kv.get("layout") === 2) return;
  storage.deleteAll();
  storage.kv.put("layout", 2);
};

/** What methods do to the tables. */
const defining = {
  create: running(
    "CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY AUTOINCREMENT, text, parent REFERENCES notes ON DELETE CASCADE)",
    "INSERT INTO notes (text, parent) SELECT 'note', min(id) FROM notes",
  ),
  keyed: trying("CREATE TABLE tags (name TEXT PRIMARY KEY, n)", "INSERT INTO tags VALUES ('b', 1), ('a', 2)"),
  alter: trying("UPDATE notes SET text = 'old'", "ALTER TABLE notes ADD COLUMN rank", "UPDATE notes SET rank = id"),
  rename: trying("ALTER TABLE lines RENAME COLUMN old TO renamed"),
  trigger: running(
    "CREATE TABLE IF NOT EXISTS heard (text)",
    "CREATE TRIGGER IF NOT EXISTS hear AFTER INSERT ON lines BEGIN INSERT INTO heard VALUES (new.text); END",
  ),
  rebuild: trying("CREATE TABLE next AS SELECT name FROM tags", "DROP TABLE tags", "ALTER TABLE next RENAME TO tags"),
  drop: running("DROP TABLE IF EXISTS notes"),
} satisfies Record<string, Habit>;
const actions = { ...defining, begin, erase: (storage) => storage.deleteAll() } satisfies Record<string, Habit>;
type Action = keyof typeof actions;

function classOf(habits: readonly Habit[], statics = {}, base = Replicated) {
  class Book extends base {
    static override readonly reads = ["values", "names", "peek"];
    #isMigrated = false;

    constructor(ctx: DurableObjectState, env: unknown) {
      super(ctx, env);
      void ctx.blockConcurrencyWhile(async () => {
        for (const habit of habits) await habit(ctx.storage);
      });
    }

    say(text: string): void {
      this.sql.exec("INSERT INTO lines (text) VALUES (?)", text);
      if (text === "refused") throw new Error("The call is undone.");
    }

    act(names: readonly Action[], fails = false): void {
      for (const name of names) actions[name](this.ctx.storage);
      if (fails) throw new Error("The call is undone.");
    }

    async actLater(names: readonly Action[], fails = false): Promise<void> {
      await this.ctx.storage.get("format");
      this.act(names, fails);
    }

    /** Ignores the error of its migration, as a caller of Kysely's migrator can. */
    lazily(fails = false): void {
      try {
        if (!this.#isMigrated) this.sql.exec("CREATE TABLE IF NOT EXISTS lazy (a)");
      } catch {
        // The next query would show it.
      }
      this.#isMigrated = true;
      if (fails) throw new Error("The call is undone.");
    }

    peek(): void {
      this.lazily();
    }

    names(): unknown {
      return this.sql.exec("SELECT name FROM tags ORDER BY name").toArray();
    }

    values(): object {
      return Object.fromEntries(this.ctx.storage.kv.list());
    }
  }
  return Object.assign(Book, statics);
}

type Book = InstanceType<ReturnType<typeof classOf>>;

class Books extends Rooms {
  release(nodeClass: unknown): void {
    Object.assign(this, { nodeClass });
    for (const object of this.objects.values()) Object.assign(object, { nodeClass });
    this.updateObjects("immediate");
  }

  values(options = {}): Promise<object> {
    return this.book((book) => book.values(), options);
  }

  book<Result>(call: (book: Replica<Book>) => Promise<Result>, options = {}): Promise<Result> {
    return this.rooms((rooms) => call(rooms.get("a", options) as unknown as Replica<Book>));
  }

  async state(): Promise<unknown> {
    const values = await this.values();
    await this.sleep(2000);
    return [values, this.contents];
  }

  get contents(): readonly unknown[] {
    return ["n1", "n2", "n3"].map((id) => contentOf(this.object(`a/${id}`).sql));
  }

  get entries(): unknown {
    return this.object("a/n1").sql.exec("SELECT count(*) FROM raft_log").toArray();
  }
}

function contentOf(sql: Sql): unknown {
  const select = `SELECT s.name, group_concat(c.name) FROM sqlite_schema AS s LEFT JOIN pragma_table_info(s.name) AS c
    WHERE s.name NOT GLOB 'r[ae][fp]*_*' AND s.name NOT GLOB 'sqlite_*' AND s.name NOT GLOB '_cf_*' GROUP BY 1`;
  return [sql.exec(select).toArray(), exactRows(sql)];
}

/** The storage of a plain object. */
class Twin implements Storage {
  sql = new NodeSql();
  readonly values = new Map<string, unknown>();
  readonly kv = Object.assign(this.values, { put: (key: string, value: unknown) => this.values.set(key, value) });

  deleteAll(): void {
    this.sql = new NodeSql();
    this.values.clear();
  }

  start(habits: readonly Habit[]): void {
    for (const habit of habits) habit(this);
  }

  act(names: readonly Action[]): void {
    for (const name of names) actions[name](this);
  }

  get state(): unknown {
    return [Object.fromEntries(this.values), Array.from({ length: 3 }, () => contentOf(this.sql))];
  }
}

test.each(seeds({ share: 4, all: 60 }))("each start of a setup leaves what a plain object has (seed %i)", (seed) => {
  const random = new Random(seed, "setups");
  const all = random.shuffle([...settling, ...repeating]);
  const statics = { version: 1 + random.below(4), ...(random.chance(0.3) && { setupRuns: "every-start" }) };
  const habitsAt = (deploy: number): readonly Habit[] => [
    ...(seed % 3 === 0 && deploy >= seed % 2 ? [erasing] : []),
    begin,
    ...all.slice(0, 3 * deploy + 3),
  ];
  return play(new Books(classOf(habitsAt(0), statics)), async (world) => {
    const twin = new Twin();
    for (let deploy = 0; deploy < 5; deploy += 1) {
      if (deploy > 0 && random.chance(0.3)) statics.version += 1;
      if (deploy > 0) world.release(classOf(habitsAt(deploy), statics));
      twin.start(habitsAt(deploy));
      // The first call of an instance can be a read.
      if (random.chance(0.5)) await world.values();
      await world.say(`line ${deploy}`, "a");
      twin.sql.exec("INSERT INTO lines (text) VALUES (?)", `line ${deploy}`);
      const names = someActions(random);
      await world.book((book) => book.act(names));
      twin.act(names);
      expect(await world.state()).toEqual(twin.state);
    }
  });
});

const shortLog = { RAFT_LOG: { keepEntries: 2, maxEntries: 4 } };

function someActions(random: Random): Action[] {
  return random.shuffle(Object.keys(defining) as Action[]).slice(0, 1 + random.below(3));
}

test.each(seeds({ share: 4, all: 60 }))("methods that define leave what a plain object has (seed %i)", (seed) => {
  const random = new Random(seed, "methods");
  const habits = seed % 2 === 0 ? [begin] : [];
  return play(new Books(classOf(habits), { vars: shortLog }), async (world) => {
    const done: Action[] = [];
    const expectTwin = async (): Promise<void> => {
      const twin = new Twin();
      twin.act(done);
      expect(await world.state()).toEqual(twin.state);
    };
    const runBatch = async (): Promise<void> => {
      const calls = Array.from({ length: 4 }, () => {
        const erases = random.chance(0.15)
          ? [...(random.chance(0.5) ? someActions(random) : []), "erase" as const]
          : [];
        const names: Action[] = ["begin", ...erases, "begin", ...someActions(random), "create"];
        return { names, fails: random.chance(0.3), method: random.chance(0.5) ? "act" : "actLater" } as const;
      });
      const outcomes = await world.book((book) =>
        Promise.all(calls.map(({ method, names, fails }) => book[method](names, fails).catch(String))),
      );
      expect(outcomes).toEqual(calls.map(({ fails }) => (fails ? "Error: The call is undone." : undefined)));
      done.push(...calls.flatMap(({ names, fails }) => (fails ? [] : names)));
    };
    done.push("begin", "keyed", "rename");
    await world.book((book) => book.act(done));
    await runBatch();
    await expectTwin();
    const [backup, { length }] = [await world.book((book) => book.$admin.export()), done];
    world.updateObjects("immediate");
    await runBatch();
    await expectTwin();
    const leader = Object.assign(world.object(`a/${world.leader("a")}`), { isDown: true });
    leader.crash();
    for (let batch = 0; batch < 3; batch += 1) await runBatch();
    leader.isDown = false;
    await world.sleep(60_000);
    await runBatch();
    await expectTwin();
    // A snapshot quotes the names of its tables.
    const quoted = `SELECT 1 FROM sqlite_schema WHERE sql LIKE 'CREATE TABLE "replicated_state"%'`;
    expect(leader.sql.exec(quoted).toArray()).toHaveLength(1);
    await world.book((book) => book.$admin.restore(backup));
    done.length = length;
    await expectTwin();
    await runBatch();
    await expectTwin();
  });
});

test("a lazy migrator runs again after a call that was undone, and after a read that could not migrate", () =>
  play(new Books(classOf([])), async (world) => {
    const twin = new Twin();
    await expect(world.book((book) => book.lazily(true))).rejects.toThrow("undone");
    await world.book((book) => book.peek());
    expect(await world.state()).toEqual(twin.state);
    await world.book((book) => book.lazily());
    twin.sql.exec("CREATE TABLE lazy (a)");
    expect(await world.state()).toEqual(twin.state);
  }));

test("the tables of a method need no migration after a restart, and serve stale reads without a majority", () =>
  play(new Books(classOf([])), async (world) => {
    await world.book((book) => book.act(["keyed"]));
    await world.sleep(2000);
    world.updateObjects("immediate");
    for (const id of ["n2", "n3"]) Object.assign(world.object(`a/${id}`), { isDown: true }).crash();
    const before = world.entries;
    expect(await world.book((book) => book.names(), { consistency: "stale" })).toEqual([{ name: "a" }, { name: "b" }]);
    expect(world.entries).toEqual(before);
  }));

test.each<[Action[]]>([[["erase"]], [["erase", "keyed"]], [["keyed", "erase"]]])(
  "the setup creates its tables again after a method that runs %j",
  (names) =>
    play(new Books(classOf([begin])), async (world) => {
      const twin = new Twin();
      await world.book((book) => book.act(["create", "keyed", "rebuild"]));
      await world.book((book) => book.act(names));
      twin.act([...names, "begin"]);
      expect(await world.state()).toEqual(twin.state);
    }),
);

test("a restore refuses a backup that has none of the setup's tables", () =>
  play(new Books(classOf([])), async (world) => {
    await world.book((book) => book.act(["keyed"]));
    const backup = await world.book((book) => book.$admin.export());
    await world.book((book) => book.act(["create"]));
    // A migrator takes the tables of another class for its own, and creates nothing.
    const migrator: Habit = (storage) =>
      storage.sql.exec("SELECT 1 FROM sqlite_schema WHERE name = 'tags'").toArray().length > 0 || begin(storage);
    world.release(classOf([migrator]));
    await expect(world.book((book) => book.$admin.restore(backup))).rejects.toThrow("has no table lines");
  }));

test('a method of a class with "once-per-version" changes no table', () =>
  play(new Books(classOf([begin], { setupRuns: "once-per-version" })), async (world) => {
    await expect(world.book((book) => book.act(["keyed"]))).rejects.toThrow("Tables can only be changed");
  }));

test("nodes of 0.10.0 apply the definitions of a method, and serve on them", async () => {
  const previous = classOf([begin], {}, (await loadReplicated("d8c61fb5")).Replicated);
  await play(new Books(previous), async (world) => {
    const twin = new Twin();
    Object.assign(world.object("a/n1"), { nodeClass: classOf([begin]) });
    twin.start([begin]);
    const all = Object.keys(defining) as Action[];
    for (const names of [all, ["create"], ["erase", "begin", ...all, "create"]] as const) {
      await world.book((book) => book.act(names));
      twin.act(names);
      expect(await world.state()).toEqual(twin.state);
    }
    world.release(previous);
    await world.say("back", "a");
    twin.sql.exec("INSERT INTO lines (text) VALUES ('back')");
    expect(await world.state()).toEqual(twin.state);
  });
});

test("a setup that has nothing left to change adds no entry, and lets each node serve stale reads", () =>
  play(new Books(classOf([begin, ...settling])), async (world) => {
    await world.say("first", "a");
    world.updateObjects("immediate");
    for (const id of ["n2", "n3"]) world.object(`a/${id}`).crash();
    const before = world.entries;
    expect(await world.values({ consistency: "stale" })).toEqual({ format: 1, migrated: true });
    expect(world.entries).toEqual(before);
  }));

test("a setup schedules a method at each start, also if a read comes first", () => {
  class Planner extends Replicated {
    static override readonly reads = ["values"];

    constructor(ctx: DurableObjectState, env: unknown) {
      super(ctx, env);
      void ctx.blockConcurrencyWhile(async () => {
        if (ctx.storage.kv.get("plans") !== 2) this.schedule(1000, "plan");
      });
    }

    plan(): void {
      this.ctx.storage.kv.put("plans", Number(this.ctx.storage.kv.get("plans") ?? 0) + 1);
    }

    values(): object {
      return Object.fromEntries(this.ctx.storage.kv.list());
    }
  }
  return play(new Books(Planner as never), async (world) => {
    for (const plans of [1, 2, 2]) {
      await world.values();
      await world.sleep(3000);
      expect(await world.values()).toEqual({ plans });
      world.updateObjects("immediate");
    }
  });
});

test("a backup from before a change of the setup is restored, and gets that change", () =>
  play(new Books(classOf([begin])), async (world) => {
    const twin = new Twin();
    twin.start([begin, running("INSERT INTO lines (text) VALUES ('saved')"), ...settling]);
    await world.say("saved", "a");
    const backup = await world.room("a", (room) => room.$admin.export());
    await world.say("later", "a");
    world.release(classOf([begin, ...settling]));
    await world.say("migrated", "a");
    await world.room("a", (room) => room.$admin.restore(backup));
    expect(await world.state()).toEqual(twin.state);
  }));

test("a setup that fails changes nothing, and the next deploy repairs the object", () =>
  play(new Books(classOf([begin])), async (world) => {
    await world.say("first", "a");
    const before = world.contents;
    world.release(classOf([begin, ...settling, running("CREATE TABEL wrong (a)")]));
    await expect(world.values()).rejects.toThrow('near "TABEL"');
    expect(world.contents).toEqual(before);
    world.release(classOf([begin, ...settling]));
    expect(await world.values()).toEqual({ format: 1, migrated: true });
  }));

test("nodes of 0.10.0 apply the outcome of a long history and the definitions of a setup, and serve on them", async () => {
  const previous = classOf([begin], {}, (await loadReplicated("d8c61fb5")).Replicated);
  const history: Habit = (storage) => {
    if (storage.kv.get("grown") !== true) running(...migrationHistory(20).flat())(storage);
    storage.kv.put("grown", true);
  };
  await play(new Books(previous), async (world) => {
    const twin = new Twin();
    const habits = [history, begin];
    Object.assign(world.object("a/n1"), { nodeClass: classOf(habits) });
    twin.start(habits);
    expect(await world.state()).toEqual(twin.state);
    // A restart would let a node of 0.10.0 lead. An undone write starts another instance too.
    habits.push(...settling);
    await expect(world.room("a", (room) => room.say("refused"))).rejects.toThrow("undone");
    twin.start(habits);
    expect(await world.state()).toEqual(twin.state);
    world.release(previous);
    await world.say("back", "a");
    twin.sql.exec("INSERT INTO lines (text) VALUES ('back')");
    expect(await world.state()).toEqual(twin.state);
  });
});

test('a setup with "once-per-version" runs for each version of a new object, until it changes nothing', async () => {
  let runs = 0;
  const counting: Habit = ({ kv }) => {
    runs += 1;
    if (kv.get("step") !== 3) kv.put("step", Number(kv.get("step") ?? 0) + 1);
  };
  const nodeClass = classOf([begin, counting], { version: 100, setupRuns: "once-per-version" });
  expect(await play(new Books(nodeClass), (world) => world.values())).toEqual({ step: 3 });
  expect(runs).toBe(4);
});
