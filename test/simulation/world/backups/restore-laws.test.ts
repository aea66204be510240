/** Tests the laws of restoring an object on generated cases: refusals, pending effects, and earlier versions. */

import { expect, test } from "vitest";
import { type ObjectAdmin, Replicated, replicate } from "../../../../src/index.ts";
import { loadReplicated } from "../../../releases/nodes.ts";
import { exactRows } from "../../../classes/copies.ts";
import { Random } from "../../core/random.ts";
import { isLong } from "../../../harness/extent.ts";
import { play } from "../world.ts";
import { PlainRoom, Rooms } from "./backed-up-rooms.ts";

const previous = await loadReplicated("524590e7");
const seedsUpTo = (count: number): number[] => Array.from({ length: isLong ? 5 * count : count }, (_, at) => at + 1);
const nodes = ["n1", "n2", "n3"];

const tables = `CREATE TABLE lines (id INTEGER PRIMARY KEY AUTOINCREMENT, text, cents INTEGER, old, picture);
  CREATE TABLE tags (tag TEXT PRIMARY KEY, line REFERENCES lines ON DELETE CASCADE); CREATE TABLE spare (a);
  CREATE TRIGGER tagging AFTER INSERT ON lines BEGIN INSERT INTO tags (tag, line) VALUES ('t' || NEW.id, NEW.id); END`;
const steps = [
  "ALTER TABLE lines ADD COLUMN fees INTEGER NOT NULL DEFAULT 3",
  "ALTER TABLE lines DROP COLUMN old",
  "ALTER TABLE lines RENAME COLUMN text TO body",
  "ALTER TABLE spare RENAME TO renamed",
  "UPDATE lines SET cents = cents * 100",
  "CREATE TABLE sums AS SELECT total(cents) AS cents FROM lines",
  "CREATE INDEX by_cents ON lines (cents); CREATE VIEW counted AS SELECT count(*) AS n FROM lines",
  "CREATE VIRTUAL TABLE found USING fts5(tag); INSERT INTO found SELECT tag FROM tags ORDER BY tag",
  "CREATE TABLE named (name); INSERT INTO named VALUES ($name)",
];
/** It passes on an object without rows. */
const failing = "CREATE TABLE checked (cents CHECK (cents < 0)); INSERT INTO checked SELECT cents FROM lines";

interface Release {
  readonly first?: string;
  readonly history?: readonly string[];
  /** Whether a setup runs the history, as an ORM's migrator does. */
  readonly hasMigrator?: boolean;
  readonly base?: typeof Replicated;
}

function classOf({ first = tables, history = [], hasMigrator = false, base = Replicated }: Release) {
  class Book extends base {
    static override readonly version = history.length + 1;

    run(statement: string): void {
      this.sql.exec(statement.replace("$name", `'${this.ctx.id.name}'`));
    }

    mail(text: string): void {
      // oxlint-disable-next-line unicorn/no-thenable -- it names a method
      this.after({ queue: "MAIL", message: text, then: "mailed", withinMs: 600_000 });
    }

    mailed(): void {
      this.ctx.storage.kv.put("mailed", (this.ctx.storage.kv.get<number>("mailed") ?? 0) + 1);
    }

    values(): object {
      return Object.fromEntries(this.ctx.storage.kv.list());
    }
  }
  class WithSteps extends Book {
    protected override onCreate(): void {
      this.run(first);
    }

    protected override onMigrate(from: number): void {
      this.run(history[from - 1] ?? "");
      this.ctx.storage.kv.put("runs", (this.ctx.storage.kv.get<number>("runs") ?? 0) + 1);
    }
  }
  class WithMigrator extends Book {
    static override readonly setupRuns = "once-per-version";

    constructor(ctx: DurableObjectState, env: unknown) {
      super(ctx, env);
      void ctx.blockConcurrencyWhile(async () => {
        this.run("CREATE TABLE IF NOT EXISTS schema_migrations (step INTEGER PRIMARY KEY)");
        const done = this.sql.exec("SELECT 1 FROM schema_migrations").toArray().length;
        for (const step of [first, ...history].slice(done)) {
          this.run(`${step}; INSERT INTO schema_migrations VALUES (NULL)`);
        }
        await Promise.resolve();
      });
    }
  }
  return hasMigrator ? WithMigrator : WithSteps;
}

type Book = InstanceType<ReturnType<typeof classOf>>;

class Books extends Rooms {
  constructor(nodeClass: unknown, options: ConstructorParameters<typeof Rooms>[1] = {}) {
    // Only the nodes of 0.9.0 read it.
    super(nodeClass, { ...options, vars: { RAFT_FORMAT: "0.8", ...options.vars } });
  }

  release(nodeClass: unknown): void {
    Object.assign(this, { nodeClass });
    for (const object of this.objects.values()) Object.assign(object, { nodeClass });
    this.updateObjects("immediate");
  }

  book<Result>(name: string, call: (book: Book & { $admin: ObjectAdmin }) => Result): Promise<Awaited<Result>> {
    return this.room(name, (room) => Promise.resolve(call(room as never)));
  }

  /** With `isLarge`, they have more than a megabyte. */
  async fill(name: string, isLarge: boolean): Promise<void> {
    const series = "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 6)";
    const rows = `SELECT 'line ' || i, i % 5, i, zeroblob(${isLarge ? 220_000 : 2}) FROM s`;
    await this.book(name, (book) => book.run(`${series} INSERT INTO lines (text, cents, old, picture) ${rows}`));
    await this.book(name, (book) => book.run("DELETE FROM lines WHERE id = 2"));
    await this.sleep(2000);
  }

  async saved(name: string): Promise<string> {
    return /\d+-manual-\w+/.exec(await this.raftctl(`objects backup ROOM ${name}`))?.[0] ?? "none";
  }

  /** The version, the definitions and the rows on each node. */
  contentOf(name: string): readonly unknown[] {
    return nodes.map((id) => {
      const { sql } = this.object(`${name}/${id}`);
      const names = sql.exec<{ name: string }>("SELECT name FROM sqlite_schema ORDER BY name").toArray();
      const has = names.some((one) => one.name === "replicated_state");
      const version = has ? sql.exec("SELECT version FROM replicated_state").toArray() : null;
      return [version, names.filter((one) => !/^(?:raft|replicated|sqlite|_cf)_/.test(one.name)), exactRows(sql)];
    });
  }

  /** What remains in the groups of rehearsals. */
  get leftovers(): readonly unknown[] {
    const staged = [...this.objects.values()].filter(({ name }) => name.startsWith("sha256.ffff"));
    return staged.flatMap(({ sql }) => exactRows(sql));
  }

  async stored(): Promise<readonly string[]> {
    const { objects } = await this.r2.binding.list();
    return objects.map(({ key, etag }) => `${key} ${etag}`);
  }
}

/** The class that has made the backup, the class at the time of its restore, and the expected error. */
const refusals: Record<string, readonly [Release, Release, RegExp]> = {
  "a failing step": [{}, { history: [failing] }, /onMigrate\(1\) failed.*CHECK/],
  "a later version": [{ history: [steps[0] ?? ""] }, {}, /version 2, and the class has version 1/],
  "another class": [{ first: `${tables}; CREATE TABLE other (a)` }, {}, /has no table other/],
  "another class's earlier version": [
    {},
    { first: `${tables}; CREATE TABLE own (a)`, history: ["SELECT 1"] },
    /no table own/,
  ],
  "a row that conflicts": [{}, { first: `${tables}; CREATE UNIQUE INDEX one ON lines (cents)` }, /UNIQUE/],
  "rows that would remain": [{}, { first: `${tables}; CREATE TABLE own AS SELECT 1` }, /no table own/],
  "damaged bytes": [{}, {}, /not a complete export/],
  "a pending effect": [{}, {}, /1 pending effect/],
};
const states = ["present", "deleted", "unused"] as const;
const doors = ["$admin", "HTTP", "raftctl"] as const;
const refusalCases = Object.keys(refusals).flatMap((cause, at) =>
  states.flatMap((state, position) =>
    (isLong ? doors : [doors[(at + position) % 3] ?? "HTTP"]).map((door) => [cause, state, door] as const),
  ),
);

test.each(refusalCases)(
  "a restore that is refused for %s changes nothing (%s object, %s)",
  async (cause, state, door) => {
    const [source, present, message] = refusals[cause] ?? [{}, {}, /./];
    const isLarge = cause === "a row that conflicts" || new Random(1, cause + state).chance(0.25);
    const vars = { MAIL: { send: () => Promise.reject(new Error("down")) } };
    // The backup comes from an earlier deployment, so the object can be in any state.
    const { r2: bucket, id } = await play(new Books(classOf(source), { vars }), async (world) => {
      await world.fill("a", isLarge);
      if (cause === "a pending effect") await world.book("a", (book) => book.mail("x"));
      return { r2: world.r2, id: await world.saved("a") };
    });
    const key = (await bucket.binding.list()).objects.find((one) => one.key.includes(id))?.key ?? "";
    if (cause === "damaged bytes") {
      await bucket.binding.put(key, (await (await bucket.binding.get(key))?.arrayBuffer())?.slice(0, -1) ?? "");
    }
    await play(new Books(classOf(present), { bucket, id: "second" }), async (world) => {
      await world.sleep(60_000);
      await world.acceptEmpty();
      if (state !== "unused") await world.book("a", (book) => book.run("INSERT INTO spare VALUES ('mine')"));
      await world.sleep(2000);
      await world.backUp();
      if (state === "deleted") await world.book("a", (book) => book.$admin.delete());
      const look = async (): Promise<unknown> => [
        await world.stored(),
        world.contentOf("a"),
        await world.http("objects/ROOM"),
      ];
      const before = await look();
      const attempts = {
        raftctl: () => world.raftctl(`objects restore ROOM a --backup ${id} --yes`),
        HTTP: async () => Reflect.get(await world.restore(`name=a&backup=${id}`), "error") as unknown,
        $admin: () =>
          world.book("a", (book) => book.$admin.restoreFrom(bucket.binding, key).catch((error: unknown) => error)),
      };
      const outcome = await attempts[door]();
      expect(door === "raftctl" ? outcome : (outcome as Error).message).toMatch(
        door === "raftctl" ? /exit 1$/ : message,
      );
      expect(Object(outcome)).not.toMatchObject({ ambiguous: true });
      await world.sleep(120_000);
      expect(await look()).toEqual(before);
      expect(world.leftovers).toEqual([]);
      const write = world.book("a", (book) => book.run("INSERT INTO spare VALUES (1)"));
      expect(await write.catch((error: unknown) => (error as { code: string }).code)).toBe(
        state === "deleted" ? "group_deleted" : undefined,
      );
    });
  },
);

const accidents = ["damaged", "rolled back", "failing", "deleted", "asleep"] as const;

test.each(seedsUpTo(10))(
  "a restored and migrated backup equals a twin that was migrated in place (seed %i)",
  async (seed) => {
    const random = new Random(seed, "versions");
    const history = random.shuffle(steps).slice(0, 2 + random.below(5));
    const [accident, isLarge] = [accidents[seed % accidents.length], random.chance(0.3)];
    const [from, hasMigrator] = [random.below(history.length), seed % 2 === 0];
    const isOld = !hasMigrator && random.chance(0.5);
    const at = (list: readonly string[], base = Replicated): unknown => classOf({ history: list, hasMigrator, base });
    const begin = async (world: Books): Promise<void> => {
      await world.fill("a", isLarge);
      world.release(at(history.slice(0, from), isOld ? previous.Replicated : Replicated));
      await world.book("a", (book) => book.mailed());
    };
    const end = async (world: Books): Promise<unknown> => {
      await world.book("a", (book) => book.run("INSERT INTO lines (cents) VALUES (7)"));
      await world.sleep(2000);
      const values = await world.book("a", (book) => book.values());
      return [world.contentOf("a"), values];
    };
    const twin = await play(new Books(at([])), async (world) => {
      await begin(world);
      world.release(at(history));
      return await end(world);
    });
    await play(new Books(at([])), async (world) => {
      await begin(world);
      const id = await world.saved("a");
      // The step fails only on a row that the backup does not have.
      const picky = `CREATE TABLE picky (a CHECK (a IS NULL)); INSERT INTO picky SELECT 1 FROM tags WHERE tag = 'late'; DROP TABLE picky; ${history[from]}`;
      await world.book("a", (book) => book.run("INSERT INTO tags VALUES ('late', 1)"));
      const bad = history.with(
        from,
        accident === "failing" ? picky : `${history[from]}; DELETE FROM tags; CREATE TABLE junk (a)`,
      );
      if (accident !== "asleep") world.release(at(bad));
      const call = world.book("a", (book) => book.mailed()).then(() => "ran", String);
      expect(await call).toMatch(accident === "failing" ? "CHECK" : "ran");
      if (accident === "deleted") await world.book("a", (book) => book.$admin.delete());
      if (accident !== "failing") world.release(at(accident === "rolled back" ? history.slice(0, from) : history));
      const restored = await world.restore(`name=a&backup=${id}`);
      expect(restored).toMatchObject({
        status: 200,
        saved: accident === "deleted" ? null : {},
      });
      if (accident === "rolled back") world.release(at(history));
      expect(await end(world)).toEqual(twin);
      expect([world.leftovers, (await world.http("objects/ROOM")).objects.length]).toEqual([[], 1]);
    });
  },
);

test("a backup by 0.9.0 of a class with a migrator is restored by the steps that its refusal names", () =>
  play(new Books(classOf({ hasMigrator: true, base: previous.Replicated })), async (world) => {
    await world.fill("a", false);
    const [id, second] = [await world.saved("a"), classOf({ hasMigrator: true, history: [steps[4] ?? ""] })];
    world.release(second);
    await world.book("a", (book) => book.mailed());
    await world.sleep(2000);
    const migrated = world.contentOf("a");
    expect(JSON.stringify(await world.restore(`name=a&backup=${id}`))).toContain("Deploy version 1, restore, and");
    world.release(classOf({ hasMigrator: true }));
    expect(await world.restore(`name=a&backup=${id}`)).toMatchObject({ status: 200 });
    world.release(second);
    expect(await world.book("a", (book) => book.values())).toEqual({});
    await world.sleep(2000);
    expect(world.contentOf("a")).toEqual(migrated);
  }));

test("a step reads the name of a deleted object whose group is a hash, in its rehearsal too", () =>
  play(new Books(classOf({})), async (world) => {
    const exported = await world.book("a:1", (book) => book.$admin.export());
    await world.book("a:1", (book) => book.$admin.delete());
    world.release(
      classOf({ history: ["CREATE TABLE named (name CHECK (name = 'a:1')); INSERT INTO named VALUES ($name)"] }),
    );
    await expect(world.book("b:1", (book) => book.$admin.restore(exported))).rejects.toThrow("CHECK");
    await world.book("a:1", (book) => book.$admin.restore(exported));
    expect(await world.book("a:1", (book) => book.values())).toEqual({ runs: 1 });
  }));

test("one command restores several objects or all, and a wrong name restores none", () =>
  play(new Books(classOf({})), async (world) => {
    const names = ["a", "b:1", "c"];
    for (const name of names) await world.fill(name, false);
    await world.backUp();
    const time = (await world.http("objects/ROOM/object?name=c")).backups[0]?.time.replace(/:\d\d\.\d+/, ":59");
    await world.sleep(120_000);
    world.release(classOf({ history: ["DELETE FROM lines"] }));
    for (const name of names) await world.book(name, (book) => book.mailed());
    await world.sleep(2000);
    await world.backUp();
    world.release(classOf({ history: ["SELECT 1"] }));
    const restored = async (): Promise<readonly boolean[]> => {
      const all: boolean[] = [];
      for (const name of names) all.push(!("mailed" in (await world.book(name, (book) => book.values()))));
      return all;
    };
    expect(await world.raftctl("objects restore ROOM a c --yes")).toMatch(/exit 2$/);
    const ahead = new Date(Date.now() + 7_200_000).toISOString();
    for (const which of ["a", "a b:1", "--all"]) {
      expect(await world.raftctl(`objects restore ROOM ${which} --time ${ahead} --yes`)).toMatch(
        which === "--all" ? /future[^]*exit 1$/ : /^exit 2$/,
      );
    }
    expect(await world.raftctl(`objects restore ROOM a typo --time ${time} --yes`)).toMatch(/exit 3$/);
    expect(await restored()).toEqual([false, false, false]);
    expect(await world.raftctl(`objects restore ROOM a b:1 --time ${time} --yes`)).toMatch(
      /2 objects restored\nexit 0$/,
    );
    expect(await restored()).toEqual([true, true, false]);
    expect(await world.raftctl(`objects restore ROOM --all --prefix c --time ${time} --yes`)).toMatch(
      /1 object restored/,
    );
    expect(await restored()).toEqual([true, true, true]);
    world.release(classOf({ history: [failing] }));
    expect(await world.raftctl(`objects restore ROOM --all --time ${time} --yes`)).toMatch(
      /0 objects restored\nexit 1$/,
    );
  }));

test.each(seedsUpTo(8))("the effects of a backup are listed, and then sent once or dropped (seed %i)", (seed) => {
  const random = new Random(seed, "effects");
  const [choice, wereSent] = [seed % 2 === 0 ? "send" : "drop", seed % 4 < 2] as const;
  const door = (["export", "objects restore ROOM a", "restore --all-groups --accept-loss"] as const)[seed % 3];
  const padding = " ".repeat(random.pick([0, 100_000]));
  const texts = Array.from({ length: 1 + random.below(30) }, (_, at) => `m${at}`);
  const sent: string[] = [];
  let isUp = false;
  const send = (text: string): Promise<unknown> =>
    isUp ? Promise.resolve(sent.push(text.trim())) : Promise.reject(new Error("down"));
  return play(new Books(classOf({}), { vars: { MAIL: { send } } }), async (world) => {
    for (const text of texts) await world.book("a", (book) => book.mail(text + padding));
    const ids = world
      .object(`a/${world.leader("a")}`)
      .sql.exec<{ id: string }>("SELECT id FROM replicated_effects")
      .toArray();
    const exported = await world.book("a", (book) => book.$admin.export());
    await world.saved("a");
    isUp = wereSent;
    // The deadlines of effects that were sent have passed.
    await world.sleep(wereSent ? 7_200_000 : 5000);
    expect(sent.splice(0)).toEqual(wereSent ? texts : []);
    isUp = false;
    /** Returns the listed effects, and how the attempt has ended. */
    const attempt = async (effects?: "send" | "drop"): Promise<string> => {
      if (door !== "export") return await world.raftctl(`${door} --yes${effects ? ` --effects ${effects}` : ""}`);
      return await world
        .book("a", (book) => book.$admin.restore(exported, { effects }))
        .then(
          () => "exit 0",
          (error: unknown) => {
            const { code, facts } = error as { code: string; facts: { effects: { id: string; target: string }[] } };
            const lines = facts.effects.map(({ id, target }) => `${target}, idempotency key ${id}`);
            return `${lines.join("\n")}\n${code === "effects_pending" ? "exit 1" : code}`;
          },
        );
    };
    const refused = await attempt();
    for (const { id } of ids) expect(refused).toContain(`queue MAIL, idempotency key ${id}`);
    expect(refused).toMatch(/exit 1$/);
    expect(await attempt(choice)).toMatch(/exit 0$/);
    await world.sleep(10_000);
    const pending = world.object("a/n1").sql.exec("SELECT id FROM replicated_effects").toArray();
    expect(pending).toEqual(choice === "send" ? ids : []);
    isUp = true;
    await world.sleep(900_000);
    expect(sent).toEqual(choice === "send" ? texts : []);
    expect(await world.book("a", (book) => book.values())).toEqual(choice === "send" ? { mailed: texts.length } : {});
    // The last backup no longer has the effects.
    await world.backUp();
    expect(await world.restore("name=a")).toMatchObject({ status: 200 });
  });
});

test("a deleted object of a wrapped class stays deleted if it can't take an export", async () => {
  const exported = await play(new Books(classOf({})), (world) => world.book("a", (book) => book.$admin.export()));
  await play(new Books(replicate(PlainRoom)), async (world) => {
    await world.say("1", "a");
    await world.book("a", (book) => book.$admin.delete());
    await expect(world.book("a", (book) => book.$admin.restore(exported))).rejects.toThrow("has no table");
    await expect(world.lines("a")).rejects.toMatchObject({ code: "group_deleted" });
  });
});
