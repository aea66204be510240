/** Tests that `apply` sees the same world on every node, and that the guard refuses no correct state machine. */

import { expect, test } from "vitest";
import type { KeyValueNode } from "../../../../src/store/node.ts";
import { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import { ReplicatedObject } from "../../../../src/machines/replicated-object.ts";
import type { Sql, SqlValue } from "../../../../src/support/sql/sql.ts";
import type { CommittedCommand, StateMachine } from "../../../../src/node/state-machine.ts";
import { Random } from "../../core/random.ts";
import { epochMs } from "../../system/timeline.ts";
import { release090 } from "./released.ts";
import { Crashing, decode, encode, ids, inScene, journal, nodeClassOf, Scene } from "./scene.ts";

const propose = (scene: Scene, text: string): Promise<string> =>
  scene.run(async (caller) => decode(await caller.group().propose(text)));

/** A journal of what `see` returns for each command, which is also its result. */
function seeing(sql: Sql, see: (command: CommittedCommand) => unknown): StateMachine {
  const inner = journal(sql);
  const apply = (one: CommittedCommand): Uint8Array => {
    const command = encode(JSON.stringify(see(one)));
    inner.apply([{ ...one, command }]);
    return command;
  };
  return { ...inner, apply: (commands) => commands.map(apply) };
}

/** Sends commands at once, so that each node applies them in other batches. Returns their results. */
async function burst(scene: Scene, send: "plain" | "wrapped"): Promise<string[]> {
  const caller = scene.caller();
  const one = async (text: string) =>
    send === "plain" ? await caller.propose(text) : decode(await caller.group().propose(text));
  await scene.run(() => one("first"), caller);
  // One node forgets all that is not in its tables.
  await scene.pass(3000);
  scene.node(ids.find((id) => id !== scene.leader())!).restart();
  const calls: Promise<string>[] = [];
  for (let at = 0; at < 30; at += 1) {
    calls.push(scene.begin(caller, () => one(`command ${at}`)));
    await scene.pass(4);
  }
  const results = await scene.finish(Promise.all(calls));
  await scene.pass(5000);
  for (const id of ids) expect(scene.rows(id)).toEqual(scene.rows("n1"));
  expect(scene.rows("n1")).toHaveLength(31);
  return results;
}

test.each(["plain", "wrapped"] as const)("each %s command has its own time and chance, in any batch", (kind) => {
  const see = ({ timeMs }: CommittedCommand) => ({
    lags: [Date.now(), Number(new Date()), performance.now()].map((shown) => shown - timeMs),
    isToday: Date.now() >= epochMs,
    isDate: Date() === String(new Date(Date.now())) && new Date(0).constructor === Date && new Date(7).getTime() === 7,
    chance: [
      Math.random(),
      ...(kind === "wrapped" ? [crypto.randomUUID(), crypto.getRandomValues(new Uint32Array(1))[0]] : []),
    ],
  });
  const create = (sql: Sql) => (kind === "plain" ? seeing(sql, see) : exactlyOnce(sql, seeing(sql, see)));
  return inScene(new Scene(1, nodeClassOf(create)), async (scene) => {
    const seen = (await burst(scene, kind)).map((text) => JSON.parse(text) as ReturnType<typeof see>);
    expect(seen).toMatchObject(seen.map(() => ({ lags: [0, 0, 0], isDate: true, isToday: true })));
    const drawn = seen.flatMap(({ chance }) => chance);
    expect(new Set(drawn).size).toBe(drawn.length);
  });
});

const [keptRandom, keptNow, keptUuid] = [Math.random, Date.now, crypto.randomUUID.bind(crypto)];
class Stamp extends Date {}
const format = new Intl.DateTimeFormat("en", { dateStyle: "short", timeStyle: "medium", timeZone: "UTC" });

test("functions that a module has kept, and `Intl`, have the command's time and chance", () => {
  const see = () => ({
    isSame: [
      keptNow() === Date.now(),
      format.format() === format.format(Date.now()),
      JSON.stringify(format.formatToParts()) === JSON.stringify(format.formatToParts(Date.now())),
      format.format(0).startsWith("1/1/70"),
      Number(new Stamp()) === Date.now(),
    ],
    chance: [keptRandom(), keptUuid()],
  });
  return inScene(
    new Scene(
      1,
      nodeClassOf((sql) => exactlyOnce(sql, seeing(sql, see))),
    ),
    async (scene) => {
      const [text = ""] = await burst(scene, "wrapped");
      expect(JSON.parse(text)).toMatchObject({ isSame: [true, true, true, true, true] });
    },
  );
});

test("the command of a timer has a date and a secret too", () => {
  const create = (sql: Sql): StateMachine => {
    const inner = seeing(sql, () => [new Date().getUTCFullYear(), crypto.randomUUID().length]);
    const nextTimerMs = () => (decode(inner.query(encode(""), 0)) === "1" ? 0 : null);
    return exactlyOnce(sql, { ...inner, nextTimerMs, timerCommand: () => encode("timer") });
  };
  return inScene(new Scene(1, nodeClassOf(create)), async (scene) => {
    await propose(scene, "");
    await scene.pass(5000);
    for (const id of ids) expect(scene.rows(id).at(-1)).toEqual([2, "[2026,36]"]);
  });
});

test("a state machine that needs neither keeps its batches and its predictions", () => {
  const [sizes, predicted] = [new Set<number>(), new Set<number>()];
  const create = (sql: Sql): StateMachine => {
    const inner = seeing(sql, ({ index }) => index);
    return {
      ...inner,
      apply: (commands) => {
        sizes.add(commands.length);
        return inner.apply(commands);
      },
      predictResult: ({ index }) => encode(String(index)),
      answered: ({ index }) => void predicted.add(index),
    };
  };
  return inScene(new Scene(1, nodeClassOf(create)), async (scene) => {
    await burst(scene, "plain");
    expect(Math.max(...sizes)).toBeGreaterThan(3);
    expect(predicted.size).toBeGreaterThan(0);
  });
});

test("a prediction sees the time and the chance that `apply` sees", () => {
  const see = (): number[] => [Date.now(), Math.random()];
  const create = (sql: Sql): StateMachine => ({
    ...seeing(sql, see),
    predictResult: () => encode(JSON.stringify(see())),
  });
  return inScene(new Scene(1, nodeClassOf(create)), async (scene) => {
    const results = await burst(scene, "plain");
    expect(scene.rows("n1").map(([, text]) => text)).toEqual(expect.arrayContaining(results));
    expect(scene.logs.join()).not.toContain("abort");
  });
});

test("a state machine may erase its commands, and write all results of a batch into one buffer", () => {
  const create = (sql: Sql): StateMachine => {
    const [inner, scratch] = [journal(sql), new Uint8Array(64)];
    const apply = (one: CommittedCommand): Uint8Array => {
      inner.apply([one]);
      scratch.set(one.command);
      return scratch.subarray(0, one.command.fill(0).length);
    };
    return { ...inner, apply: (commands) => commands.map(apply), workOf: (command) => command.fill(0)[0] ?? 0 };
  };
  return inScene(new Scene(1, nodeClassOf(create)), async (scene) => {
    const results = await burst(scene, "plain");
    expect(results).toEqual(results.map((_, at) => `command ${at}`));
    expect(scene.rows("n1").map(([, text]) => text)).toEqual(expect.arrayContaining(results));
  });
});

test.each(["plain", "wrapped"] as const)("a %s command owns its whole buffer", (kind) => {
  const see = ({ command }: CommittedCommand) => command.buffer.byteLength - command.length;
  const create = (sql: Sql) => (kind === "plain" ? seeing(sql, see) : exactlyOnce(sql, seeing(sql, see)));
  return inScene(new Scene(1, nodeClassOf(create)), async (scene) => {
    expect(new Set(await burst(scene, kind))).toEqual(new Set(["0"]));
  });
});

const schema = [
  "CREATE TABLE IF NOT EXISTS t (k, v)",
  "CREATE TABLE IF NOT EXISTS random (k, at DEFAULT CURRENT_TIMESTAMP, since DEFAULT (unixepoch()))",
  "CREATE TABLE IF NOT EXISTS watched (k)",
  "CREATE TRIGGER IF NOT EXISTS draws AFTER DELETE ON watched BEGIN INSERT INTO t VALUES (1, random()); END",
  "CREATE VIEW IF NOT EXISTS today AS SELECT date('now') AS day",
];

/** A node whose commands and queries are statements, or the names of other uses. It catches every error. */
class Runner extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    for (const statement of schema) sql.exec(statement);
    const { storage } = this.ctx;
    const uses: Record<string, () => unknown> = {
      kv: () => storage.kv.put("k", 1),
      put: () => storage.put("k", 1),
      fetch: () => fetch("http://localhost/"),
      "own sql": () => storage.sql.exec("INSERT INTO t VALUES (1, random())"),
      digest: () => void (async () => await crypto.subtle.digest("SHA-256", encode("")))().catch(() => {}),
      timeout: () => setTimeout(() => {}, 1),
      late: () =>
        void Promise.resolve()
          .then(() => sql.exec("INSERT INTO t VALUES ('late', 1)"))
          .catch(() => {}),
      secret: () => crypto.randomUUID(),
    };
    const run = (bytes: Uint8Array): Uint8Array => {
      const [text, ...values] = JSON.parse(decode(bytes)) as [string, ...SqlValue[]];
      return encode(JSON.stringify(uses[text]?.() ?? sql.exec(text, ...values).toArray()));
    };
    const apply = ({ command }: CommittedCommand): Uint8Array => {
      sql.exec("INSERT INTO watched VALUES (0)");
      try {
        return run(command);
      } catch {
        return encode("caught");
      }
    };
    return exactlyOnce(sql, {
      tables: ["t", "random", "watched"],
      apply: (commands) => commands.map(apply),
      query: run,
    });
  }
}

const runner = (): Scene => new Scene(1, Runner as unknown as typeof KeyValueNode);

test("what would differ between the nodes fails its command, although `apply` catches the error", () =>
  inScene(runner(), async (scene) => {
    const refused: readonly (readonly [string, ...string[]])[] = [
      ["random", "INSERT INTO t VALUES (1, RANDOM ( ))"],
      ["randomblob", "SELECT hex(randomblob(4))"],
      ["random", "CREATE TABLE copy AS SELECT random()"],
      ["total_changes", "SELECT total_changes()"],
      ["current_timestamp", "UPDATE t SET v = CURRENT_TIMESTAMP"],
      ["datetime", "SELECT datetime('NOW', '+1 day')"],
      ["strftime", "SELECT strftime('%s')"],
      ["'now'", "SELECT unixepoch(?)", "now"],
      ["'now'", "SELECT unixepoch(ifnull(NULL, 'now'))"],
      ["current_timestamp", "INSERT INTO random (k, since) VALUES (1, 0)"],
      ["unixepoch", "INSERT INTO random (k, at) VALUES (unixepoch('2020-01-01'), 0)"],
      ["random", "DELETE FROM watched"],
      ["date", "SELECT * FROM today"],
      ["ctx.storage.kv", "kv"],
      ["ctx.storage.put", "put"],
      ["fetch", "fetch"],
      ["crypto.subtle.digest", "digest"],
      ["setTimeout", "timeout"],
      ["random", "own sql"],
    ];
    for (const [cause, ...command] of refused) {
      await expect(propose(scene, JSON.stringify(command))).rejects.toMatchObject({
        code: "command_failed",
        message: expect.stringContaining(cause) as string,
      });
    }
    await expect(scene.run((caller) => caller.propose('["secret"]'))).rejects.toThrow("raftGroup().propose()");
    await scene.pass(3000);
    for (const id of ids) expect(scene.node(id).sql.exec("SELECT * FROM watched").toArray()).toEqual([]);
  }));

test("a write that arrives after `apply` has returned fails its command, and is logged", () =>
  inScene(new Crashing(1, Runner as unknown as typeof KeyValueNode), async (scene) => {
    await expect(propose(scene, '["late"]')).rejects.toThrow(/after it had returned.*INSERT INTO t/);
    expect(scene.logs.join()).toMatch(/"write_refused".*after apply\(\) has returned.*INSERT INTO t/);
    await scene.pass(3000);
    const select = "SELECT k FROM t UNION SELECT k FROM watched";
    for (const id of ids) expect(scene.node(id).sql.exec(select).toArray()).toEqual([]);
  }));

test.each([1, 2, 3, 4, 5, 6])(
  "of many commands, exactly those fail whose helper writes behind an await (seed %i)",
  (seed) => {
    const create = (sql: Sql): StateMachine => {
      const inner = journal(sql);
      const helper = async (kind: string, steps: number): Promise<void> => {
        for (let step = 0; step < steps; step += 1) await Promise.resolve();
        sql.exec(kind === "writes" ? "DELETE FROM journal" : "SELECT * FROM journal").toArray();
      };
      const apply: StateMachine["apply"] = (commands) => {
        for (const [kind = "", steps] of commands.map(({ command }) => decode(command).split(" "))) {
          helper(kind, Number(steps)).catch(() => {});
        }
        return inner.apply(commands);
      };
      const query = (): Uint8Array => {
        helper("writes", 1).catch(() => {});
        return encode("");
      };
      return exactlyOnce(sql, { apply, query });
    };
    return inScene(new Crashing(seed, nodeClassOf(create)), async (scene) => {
      const [random, caller] = [new Random(seed), scene.caller()];
      const bad = Array.from({ length: seed ** 2 }, () => random.below(12));
      const texts = Array.from(
        { length: 12 },
        (_, at) => `${bad.includes(at) ? "writes" : "reads"} ${1 + random.below(90)} ${at}`,
      );
      const calls = texts.map((text) => scene.begin(caller, () => caller.group("own", 20_000).propose(text)));
      const outcomes = await scene.finish(Promise.allSettled(calls));
      const failed = { reason: { code: "command_failed", message: expect.stringContaining("await") as string } };
      expect(outcomes).toMatchObject(texts.map((_, at) => (bad.includes(at) ? failed : { status: "fulfilled" })));
      // The late write of a read is refused too, and is no fault of a command.
      const aborts = (): number => scene.logs.filter((line) => line.includes('"abort"')).length;
      await scene.pass(10_000);
      const before = aborts();
      await scene.run(() => Promise.all([caller.group().query(""), caller.group().propose("reads 1")]), caller);
      await scene.pass(3000);
      expect(aborts()).toBe(before);
      const kept = [...texts.filter((_, at) => !bad.includes(at)), "reads 1"].toSorted();
      const textsOf = (id: string): string[] => scene.rows(id).map(([, text]) => String(text));
      for (const id of ids) expect(textsOf(id).toSorted()).toEqual(kept);
    });
  },
);

test("other code keeps its globals, also those that it replaces between two commands", () =>
  inScene(
    new Scene(
      1,
      nodeClassOf((sql) => seeing(sql, ({ timeMs }) => Date.now() - timeMs)),
    ),
    async (scene) => {
      const read = (): unknown[] => [Date, Date.prototype.constructor, fetch, setTimeout, crypto.subtle, Math.random];
      const before = read();
      const { now } = Date;
      const later = (): number => now() + 7;
      for (const replace of [
        () => (Date.now = later),
        () => Object.defineProperty(Date, "now", { value: later, writable: true }),
      ]) {
        expect(await scene.run((caller) => caller.propose(""))).toBe("0");
        replace();
        expect(await scene.run((caller) => caller.propose(""))).toBe("0");
        expect([Date.now, ...read()]).toEqual([later, ...before]);
      }
      const heir = Object.assign(Object.create(Date.prototype) as object, { constructor: Scene });
      expect([heir.constructor, new Date().constructor]).toEqual([Scene, Date]);
    },
  ));

const insert = "INSERT INTO later (k) VALUES (1)";

test.each([
  ["default", insert, ["DROP TABLE later", "CREATE TABLE later (k, v DEFAULT (randomblob(4)))"]],
  ["trigger", insert, ["CREATE TRIGGER marks AFTER INSERT ON later BEGIN UPDATE later SET k = randomblob(4); END"]],
  ["view", "SELECT k FROM later", ["DROP TABLE later", "CREATE VIEW later AS SELECT randomblob(4) AS k"]],
])("a %s that a command has made is guarded too, also in a statement that was harmless before", (_, use, changes) =>
  inScene(runner(), async (scene) => {
    const run = (text: string): Promise<string> => propose(scene, JSON.stringify([text]));
    for (const text of ["CREATE TABLE later (k)", use, ...changes]) expect(await run(text)).toBe("[]");
    await expect(run(use)).rejects.toThrow("randomblob");
  }),
);

test("SQL that only looks as if it varied has SQLite's own result", () =>
  inScene(runner(), async (scene) => {
    const allowed: readonly (readonly [unknown, string, ...string[]])[] = [
      [[], "INSERT INTO random (k, at, since) VALUES ('now', 'current_date', unixepoch('2020-01-01'))"],
      [[], "UPDATE random SET k = 'random()' -- random()"],
      [[{ "date(since, 'unixepoch')": "2020-01-01" }], "SELECT date(since, 'unixepoch') FROM random"],
      [[{ day: "2020-01-01", note: "now" }], "SELECT date(?) AS day, ? AS note", "2020-01-01 10:00", "now"],
      [[{ n: 1 }], "SELECT changes() AS n"],
      [[{ name: "t" }], "SELECT name FROM sqlite_schema WHERE name = 't'"],
      [[{ k: 1 }], "INSERT OR ROLLBACK INTO t VALUES (1, 2) RETURNING k"],
    ];
    for (const [rows, ...command] of allowed) {
      expect(JSON.parse(await propose(scene, JSON.stringify(command)))).toEqual(rows);
    }
    expect(await propose(scene, '["SELECT * FROM missing"]')).toBe("caught");
  }));

test("a query may read the clock, and may not write", () =>
  inScene(runner(), async (scene) => {
    const ask = (text: string) =>
      scene.run(async (caller) => decode(await caller.group().query(JSON.stringify([text]))));
    expect(await ask("SELECT count(*) AS n FROM today WHERE random() NOT NULL")).toBe('[{"n":1}]');
    const writes = [
      "INSERT INTO t VALUES (1, 1)",
      "WITH x AS (SELECT 1) DELETE FROM t",
      "DROP TABLE t",
      "PRAGMA foreign_keys = OFF",
    ];
    for (const text of writes) {
      await expect(ask(text)).rejects.toMatchObject({
        code: "read_failed",
        message: expect.stringContaining("may write") as string,
      });
    }
  }));

const seeds = "CREATE TABLE IF NOT EXISTS seeds (k PRIMARY KEY, v, at DEFAULT CURRENT_TIMESTAMP)";
const seeding = (seed: (sql: Sql) => unknown) => (sql: Sql) => {
  sql.exec(seeds);
  seed(sql);
  return journal(sql);
};
const first = (sql: Sql, value: SqlValue) => sql.exec("INSERT OR IGNORE INTO seeds VALUES (0, ?, 0)", value);
const varyingSeeds: Record<string, (sql: Sql) => unknown> = {
  "Date.now()": (sql) => first(sql, Date.now()),
  "the year": (sql) => first(sql, new Date().getUTCFullYear()),
  "a UUID": (sql) => first(sql, crypto.randomUUID()),
  "a kept Math.random": (sql) => first(sql, keptRandom()),
  "random()": (sql) => sql.exec("INSERT OR IGNORE INTO seeds VALUES (0, random(), 0)"),
  "a bound 'now'": (sql) => sql.exec("INSERT OR IGNORE INTO seeds VALUES (0, date(?), 0)", "now"),
  "a default": (sql) => sql.exec("INSERT OR IGNORE INTO seeds (k) VALUES (0)"),
};

test.each(Object.entries(varyingSeeds))("a start that stores %s is refused, and undone", (_, seed) =>
  inScene(new Scene(1, nodeClassOf(seeding(seed))), async (scene) => {
    await expect(scene.run((caller) => caller.propose("a"))).rejects.toMatchObject({
      code: "misconfigured",
      facts: { reason: expect.stringContaining("Send a command") as string },
    });
    expect(() => scene.rows("n1", "seeds")).toThrow("no such table");
  }),
);

test.each(Object.entries(varyingSeeds))("a group of 0.9.0 that has stored %s still opens", (_, seed) =>
  inScene(new Scene(1, release090.wrapping(seeding((sql) => first(sql, 1)))), async (scene) => {
    await propose(scene, "a");
    await scene.pass(3000);
    for (const number of ["2", "3"]) {
      scene.deploy(nodeClassOf((sql) => exactlyOnce(sql, seeding(seed)(sql))));
      expect(await propose(scene, "b")).toBe(number);
    }
  }),
);

test("a start may read the clock and chance beside its first rows", () => {
  const seen: number[] = [];
  const create = seeding((sql) => [seen.push(Date.now() + Math.random()), first(sql, "fixed")]);
  return inScene(new Scene(1, nodeClassOf(create)), async (scene) => {
    await scene.run((caller) => caller.propose("a"));
    await scene.pass(3000);
    for (const id of ids) expect(scene.rows(id, "seeds")).toEqual([[0, "fixed", 0]]);
    expect(seen.at(-1)).toBeLessThan(epochMs + 60_000);
  });
});

test.each([
  ["nextTimerMs", "timerCommand"],
  ["timerCommand", "nextTimerMs"],
])("a state machine with %s and without %s does not start", (present, missing) => {
  const create = (sql: Sql) => exactlyOnce(sql, { ...journal(sql), [present]: () => null });
  return inScene(new Scene(1, nodeClassOf(create)), (scene) =>
    expect(propose(scene, "a")).rejects.toMatchObject({
      code: "misconfigured",
      facts: { reason: expect.stringContaining(`no ${missing}()`) as string },
    }),
  );
});

const unusable: Readonly<Record<string, (sql: Sql) => unknown>> = {
  "must return the state machine": (sql) => void journal(sql),
  "can't be async": (sql) => Promise.resolve(exactlyOnce(sql, journal(sql))),
  "or wrap a promise": (sql) => exactlyOnce(sql, Promise.resolve(journal(sql)) as never),
  'from 0 to 255, not "1"': (sql) => exactlyOnce(sql, { ...journal(sql), rules: "1" as never }),
  "from 0 to 255, not 1.1": (sql) => exactlyOnce(sql, { ...journal(sql), rules: 1.1 }),
};

test.each(Object.entries(unusable))("an unusable state machine is undone, and callers read: %s", (text, create) =>
  inScene(new Scene(1, nodeClassOf(create as (sql: Sql) => StateMachine)), async (scene) => {
    const facts = { reason: expect.stringContaining(text) as string };
    await expect(propose(scene, "a")).rejects.toMatchObject({ code: "misconfigured", facts });
    expect(() => scene.rows("n1")).toThrow("no such table");
  }),
);

test.each([
  "CREATE TABLE added (id)",
  "CREATE INDEX added ON journal (text)",
  "ALTER TABLE journal ADD COLUMN added",
  "CREATE TABLE IF NOT EXISTS added (id PRIMARY KEY); INSERT INTO added VALUES (1)",
])("a start that would fail after an eviction is refused at once, in a new group and in a deploy: %s", (statement) => {
  const good = nodeClassOf((sql) => exactlyOnce(sql, journal(sql)));
  const bad = nodeClassOf((sql) => {
    const machine = journal(sql);
    for (const part of statement.split("; ")) sql.exec(part);
    return exactlyOnce(sql, machine);
  });
  return inScene(new Scene(1, bad), async (scene) => {
    const refusal = { code: "misconfigured", facts: { reason: expect.stringContaining("at each start") as string } };
    for (const number of ["1", "2"]) {
      await expect(propose(scene, "a")).rejects.toMatchObject(refusal);
      expect(JSON.stringify(scene.rows("n1", "sqlite_schema"))).not.toContain("added");
      scene.deploy(good);
      expect(await propose(scene, "a")).toBe(number);
      await scene.pass(3000);
      scene.deploy(bad);
    }
  });
});

test("an async apply fails its command", () => {
  const create = (sql: Sql) =>
    ({ ...journal(sql), apply: () => Promise.resolve([encode("")]) }) as unknown as StateMachine;
  return inScene(new Scene(1, nodeClassOf(create)), (scene) =>
    expect(scene.run((caller) => caller.propose("a"))).rejects.toThrow("can't be async"),
  );
});

test.each([
  ["can't be async", () => Promise.resolve(encode("é"))],
  ["must be a string or bytes", () => ({ total: 1 })],
  ["must be a string or bytes", () => 1],
  ["must be a string or bytes", () => undefined],
])("a query that returns no bytes fails, and its caller reads: %s (%#)", (text, query) => {
  const create = (sql: Sql) => exactlyOnce(sql, { ...journal(sql), query: query as never });
  return inScene(new Scene(1, nodeClassOf(create)), (scene) =>
    expect(scene.run((caller) => caller.group().query())).rejects.toMatchObject({
      code: "read_failed",
      message: expect.stringContaining(text) as string,
    }),
  );
});

test.each(["é", encode("é").slice().buffer])("a query that returns text or a buffer is answered (%#)", (result) => {
  const create = (sql: Sql) => exactlyOnce(sql, { ...journal(sql), query: () => result as never });
  return inScene(new Scene(1, nodeClassOf(create)), async (scene) =>
    expect(decode(await scene.run((caller) => caller.group().query()))).toBe("é"),
  );
});

test.each([1, 5, 6])("a node stops before the rules %i if its code does not know them", (rules) => {
  const knowing = nodeClassOf((sql) => exactlyOnce(sql, { ...seeing(sql, (command) => command.rules), rules }));
  return inScene(new Scene(1, knowing), async (scene) => {
    while ((await propose(scene, "")) !== String(rules)) await scene.pass(1000);
    await scene.pass(3000);
    const [away = ""] = ids.filter((id) => id !== scene.leader());
    const before = scene.rows(away);
    scene.deploy(
      nodeClassOf((sql) =>
        exactlyOnce(
          sql,
          seeing(sql, () => "old"),
        ),
      ),
      [away],
    );
    await propose(scene, "");
    await scene.pass(3000);
    expect(scene.rows(away)).toEqual(before);
  });
});

test("a new member gets what the earlier code has made of the earlier commands", () => {
  const pricing = (price: number) =>
    nodeClassOf((sql) =>
      exactlyOnce(
        sql,
        seeing(sql, () => price),
      ),
    );
  return inScene(new Scene(1, pricing(10)), async (scene) => {
    await propose(scene, "order");
    await scene.pass(3000);
    scene.deploy(pricing(12), [...ids, "n4"]);
    await scene.run((caller) => caller.group("own", 60_000).$admin.replaceNode("n3", { id: "n4" }));
    expect(scene.rows("n4")).toEqual([[1, "10"]]);
  });
});
