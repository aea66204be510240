/** Tests what the code of a replicated class can reach: chance, time, the storage and the outside. */

import { abortAllDurableObjects, runInDurableObject } from "cloudflare:test";
import { env as bindings } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { groupOf } from "../../../src/classes/calls/object-names.ts";
import { type Kept, LAB, type Lab, lab } from "./lab.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { GATE, D1 } = bindings as unknown as { readonly GATE: DurableObjectNamespace; readonly D1: D1Database };

/** A function that a module takes at its top is the real one, so a method can wait for the outside with it. */
const realPause = scheduler.wait.bind(scheduler);

afterEach(() => reset());

test("onCreate and reads draw real random values, and see the real time", async () => {
  const beganMs = Date.now();
  const create = ({ sql }: Kept): void => {
    sql.exec("CREATE TABLE meta (id INTEGER PRIMARY KEY, secret TEXT, created INTEGER)");
    sql.exec("INSERT INTO meta VALUES (1, ?, ?)", crypto.randomUUID(), Date.now());
  };
  const look = ({ sql }: Kept): unknown => ({
    ...sql.exec("SELECT secret, created FROM meta").one(),
    drawn: crypto.randomUUID(),
    now: Date.now(),
  });
  const [one, other] = [lab("chance1", create), lab("chance2", create)];
  type Seen = { secret: string; created: number; drawn: string; now: number };
  const seen = [await one.read(look), await one.read(look), await one.run(look), await other.read(look)] as Seen[];
  // The secret that the first read has seen is the one that is stored.
  expect(seen.map(({ secret }) => secret === seen[0]?.secret)).toEqual([true, true, true, false]);
  expect(new Set(seen.map(({ drawn }) => drawn)).size).toBe(4);
  expect(Math.min(...seen.flatMap(({ created, now }) => [created, now]))).toBeGreaterThanOrEqual(beganMs);
});

test("an onCreate whose promise fails stores no version, so mended code creates the tables", async () => {
  const wrong = lab("rejected", async ({ sql }) => {
    sql.exec("CREATE TABLE a (id INTEGER PRIMARY KEY)");
    await Promise.reject(new Error("no such migration"));
  });
  await expect(wrong.exec("SELECT * FROM a")).rejects.toThrow("onCreate() failed");
  await abortAllDurableObjects();
  expect(await lab("rejected", "CREATE TABLE a (id INTEGER PRIMARY KEY)").exec("SELECT * FROM a")).toEqual([]);
});

test("SQL that the platform refuses is an error of its call, also in a scheduled method", async () => {
  const object = lab("denied", "CREATE TABLE t (id INTEGER PRIMARY KEY)");
  for (const statement of ["SELECT * FROM pragma_page_count", "SELECT sqlite_version()"]) {
    await expect(object.exec(statement)).rejects.toThrow("not authorized");
  }
  await object.later(({ sql }) => sql.exec("SELECT * FROM pragma_page_count").toArray());
  await object.later(({ sql }) => void sql.exec("INSERT INTO t VALUES (1)"));
  await expect.poll(() => object.exec("SELECT * FROM t")).toEqual([[1]]);
});

test("a class can't change the tables of its node, however it spells them", async () => {
  const object = lab("fence", "CREATE TABLE t (id INTEGER PRIMARY KEY, text TEXT)");
  for (const statement of [
    "DELETE FROM raft_log",
    'delete from main."RAFT_STATE"',
    "UPDATE OR IGNORE 'replicated_state' SET version = 0",
    "SELECT 1; WITH x AS (SELECT 1) REPLACE INTO/**/[replicated_calls] VALUES (1, 1, '', '')",
  ]) {
    await expect(object.exec(statement)).rejects.toThrow("belongs to the node");
  }
  expect(await object.exec("INSERT INTO t VALUES (1, 'raft_log') RETURNING text")).toEqual([["raft_log"]]);
});

test("what a constructor keeps of its context is replicated or refused", async () => {
  const object = lab("kept", "CREATE TABLE t (id INTEGER PRIMARY KEY)");
  for (const id of [1, 2]) expect(await object.exec("INSERT INTO t VALUES (NULL) RETURNING id")).toEqual([[id]]);
  const ways: ((kept: Kept) => unknown)[] = [
    ({ storage }) => storage.getCurrentBookmark(),
    ({ storage }) => storage.onNextSessionRestoreBookmark(""),
    ({ ctx }) => ctx.getWebSockets(),
    ({ ctx }) => ctx.facets.delete("a"),
  ];
  for (const way of ways) await expect(object.run(way)).rejects.toThrow("can't be used in a replicated object");
  for (const node of ["n1", "n2", "n3"]) {
    const onNode = (statement: string): Promise<unknown> =>
      runInDurableObject(LAB.getByName(`kept/${node}`), (_, { storage }) => [...storage.sql.exec(statement).raw()]);
    await expect(onNode("DELETE FROM t")).rejects.toThrow("through replicas()");
    await expect.poll(() => onNode("SELECT id FROM t")).toEqual([[1], [2]]);
  }
});

test("a method that waits for the outside is refused, and nothing has left", async () => {
  const [object, other] = [lab("waits", ""), lab("waited-for", "CREATE TABLE t (a)")];
  const ways: ((kept: Kept) => unknown)[] = [
    () => fetch("http://localhost/"),
    () => scheduler.wait(1),
    () => new Promise(() => undefined),
    () => other.exec("INSERT INTO t VALUES (1)"),
    ({ env }) => (env["LAB"] as typeof LAB).getByName("waited-for/n1").run(0),
  ];
  for (const way of ways) {
    const called = object.wait(async (kept) => {
      await kept.storage.put("half", 1);
      await way(kept);
    });
    await expect(called).rejects.toThrow("replicated method");
  }
  expect([await object.read(({ storage }) => storage.get("half")), await other.exec("SELECT * FROM t")]).toEqual([
    undefined,
    [],
  ]);
});

test("code that goes on after its call has failed reaches neither the outside nor the call that wakes it", async () => {
  const [object, other] = [lab("late", "CREATE TABLE t (a)"), lab("after-late", "CREATE TABLE t (a)")];
  const ways: ((kept: Kept) => unknown)[] = [
    () => fetch("data:,"),
    () => other.exec("INSERT INTO t VALUES (1)"),
    ({ stub }) => stub.fetch("http://node/"),
    ({ env }) => (env["LAB"] as typeof LAB).getByName("other/n1"),
  ];
  const outcomes: string[] = [];
  const goOn = async (kept: Kept, outside: Promise<unknown>): Promise<void> => {
    await outside;
    for (const way of ways) {
      try {
        void way(kept);
        outcomes.push("has left");
      } catch (error) {
        outcomes.push(String(error));
      }
    }
  };
  const read = (): Promise<void> => realPause(1);
  await expect(object.wait((kept) => goOn(kept, read()))).rejects.toThrow("can only await");
  const fail = (kept: Kept): never => {
    void goOn(kept, read());
    throw new Error("no");
  };
  await expect(object.wait(fail)).rejects.toThrow("no");
  await expect.poll(() => outcomes.length).toBe(2 * ways.length);
  expect(outcomes.filter((outcome) => !outcome.includes("has failed"))).toEqual([]);
  let wake = (): void => undefined;
  const asleep = async ({ sql }: Kept): Promise<void> => {
    await new Promise<void>((resolve) => void (wake = resolve));
    sql.exec("INSERT INTO t VALUES (1)");
  };
  await expect(object.wait(asleep)).rejects.toThrow("can only await");
  await object.wait(() => wake());
  expect([await object.exec("SELECT * FROM t"), await other.exec("SELECT * FROM t")]).toEqual([[], []]);
});

test("a call that fails while it waits for a binding leaves no lock behind, and what handles the error reaches nothing", async () => {
  const [object, other] = [lab("locked", "CREATE TABLE t (a)"), lab("after-lock", "CREATE TABLE t (a)")];
  let lock = Promise.resolve();
  const locked = (work: () => unknown): Promise<unknown> => {
    const result = lock.then(work);
    lock = Promise.allSettled([result]).then(() => undefined);
    return result;
  };
  const tell = (): Promise<unknown> => other.exec("INSERT INTO t VALUES (1)");
  const ways: ((kept: Kept) => unknown)[] = [
    ({ stub }) => locked(() => stub.fetch("http://node/")),
    ({ stub }) => locked(() => stub.fetch("http://node/").catch(tell)),
    ({ sql }) => locked(() => tell().finally(() => sql.exec("INSERT INTO t VALUES (0)"))),
    () => Promise.all([locked(tell), Promise.reject(new Error("no"))]),
  ];
  for (const way of ways) {
    await expect(object.wait(way)).rejects.toThrow(/can only await|^no$/);
    await object.wait(({ sql }) => locked(() => void sql.exec("INSERT INTO t VALUES (1)")));
  }
  expect(await object.exec("SELECT a FROM t")).toEqual(ways.map(() => [1]));
  expect(await other.exec("SELECT a FROM t")).toEqual([]);
});

test("a lock that a failed call keeps for good does not stop later calls", async () => {
  const object = lab("stuck", "CREATE TABLE t (a)");
  const locks = new WeakMap<Lab, Promise<unknown>>();
  const locked = (kept: Kept, work: () => unknown): Promise<unknown> => {
    const result = Promise.resolve(locks.get(kept.object)).then(work);
    locks.set(kept.object, result);
    return result;
  };
  await expect(object.wait((kept) => locked(kept, () => Promise.race([])))).rejects.toThrow("can only await");
  await object.wait((kept) => locked(kept, () => void kept.sql.exec("INSERT INTO t VALUES (1)")));
  expect(await object.exec("SELECT a FROM t")).toEqual([[1]]);
});

test.each(["a timer", "an error"])(
  "a method that turns out to await works if its first run meets %s under a lock",
  async (kind) => {
    const object = lab(`cut-off-${kind.length}`, "CREATE TABLE t (a)");
    await object.exec("INSERT INTO t VALUES (1)");
    const locks = new WeakMap<Lab, Promise<unknown>>();
    const read = async (kept: Kept): Promise<unknown> => {
      const [before, { promise, resolve }] = [locks.get(kept.object), Promise.withResolvers<void>()];
      locks.set(kept.object, promise);
      await before;
      for (let turn = 0; turn < 20; turn += 1) await sleep(0);
      try {
        return kept.storage.transactionSync(() => kept.sql.exec("SELECT a FROM t").one());
      } catch {
        return kind === "an error" && (await Promise.race([]));
      } finally {
        resolve();
      }
    };
    expect([await object.read(read), await object.read(read)]).toEqual([{ a: 1 }, { a: 1 }]);
  },
);

test("transactions can be nested by code that keeps their callbacks open", async () => {
  const object = lab("parked", "CREATE TABLE t (a)");
  await object.wait(async ({ storage, sql }) => {
    const within = async (work: () => unknown): Promise<void> => {
      const [begun, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const transaction = storage.transaction(() => {
        begun.resolve();
        return ended.promise;
      });
      await begun.promise;
      await work();
      ended.resolve();
      await transaction;
    };
    await within(async () => {
      await within(() => within(() => sql.exec("INSERT INTO t VALUES (1)")));
      await within(() => sql.exec("INSERT INTO t VALUES (2)"));
    });
  });
  expect(await object.exec("SELECT a FROM t")).toEqual([[1], [2]]);
});

test("a query that begins when it is awaited can't reach the outside after its call has failed", async () => {
  const outcomes: string[] = [];
  const begin = (): unknown =>
    realPause(1)
      .then(() => fetch("data:,"))
      .catch((error: unknown) => error)
      .then((outcome) => outcomes.push(String(outcome)));
  // oxlint-disable-next-line unicorn/no-thenable
  await expect(lab("lazy", "").run(() => ({ then: begin }))).rejects.toThrow("can only await");
  await expect.poll(() => outcomes.length).toBeGreaterThan(0);
  expect(outcomes.filter((outcome) => !outcome.includes("has failed"))).toEqual([]);
});

test("writes that a method starts and does not await belong to its call", async () => {
  const object = lab("floating", "CREATE TABLE t (a)");
  const count = async ({ storage }: Kept): Promise<void> => {
    for (let wait = 0; wait < 20; wait += 1) await storage.get("other");
    await storage.put("n", ((await storage.get<number>("n")) ?? 0) + 1);
  };
  const insert = async ({ sql }: Kept): Promise<void> => {
    for (let wait = 0; wait < 100; wait += 1) await Promise.resolve();
    sql.exec("INSERT INTO t VALUES (1)");
  };
  const start = (kept: Kept): void => kept.ctx.waitUntil(Promise.all([count(kept), insert(kept)]));
  const fail = (kept: Kept): never => {
    start(kept);
    throw new Error("no");
  };
  const calls = [object.run(start), object.run(fail), object.wait(fail), object.wait(start), object.run(start)];
  const outcomes = (await Promise.allSettled(calls)).map(({ status }) => status === "fulfilled");
  expect(outcomes).toEqual([true, false, false, true, true]);
  expect(
    await object.read(({ storage, sql }) => [storage.kv.get("n"), sql.exec("SELECT * FROM t").toArray().length]),
  ).toEqual([3, 3]);
});

test("the code that creates the tables can set the alarm", async () => {
  const object = lab("first-alarm", ({ storage }) => storage.setAlarm(Date.now() + 50));
  const rings = (): Promise<unknown> => object.read(({ storage }) => storage.kv.get("rings"));
  await expect.poll(rings).toEqual([0]);
});

test("a call of a binding happens once, and only if its method has taken effect", async () => {
  const object = lab("bindings", "");
  await D1.exec("CREATE TABLE made (name)");
  const call = (name: string): Promise<unknown> =>
    object.run((kept) => {
      void (kept.env["D1"] as D1Database).prepare("INSERT INTO made VALUES (?)").bind(name).run();
      if (name === "throws") throw new Error("no");
    });
  await expect(call("throws")).rejects.toThrow("no");
  for (const name of ["one", "two"]) await call(name);
  await expect.poll(() => D1.prepare("SELECT name FROM made ORDER BY name").raw()).toEqual([["one"], ["two"]]);
});

test("a method can't wait for the call of a stub, whether it has made or kept that stub", async () => {
  const object = lab("stubs", "");
  for (const isKept of [false, true]) {
    const call = object.run(({ env: own, stub }) => {
      void (isKept ? stub : (own["LAB"] as typeof LAB).getByName("other/n1")).fetch("http://node/").then(String);
    });
    await expect(call).rejects.toThrow("Make the call without await or then()");
  }
});

test("values are stored and listed as in a plain object", async () => {
  const use = async ({ storage }: Pick<Kept, "storage">): Promise<unknown> => {
    await storage.put({ a: 1, "b:1": new Date(0), "b:2": [2], "b:😀": "x", c: null });
    storage.kv.put("b;", 3);
    const lists = [
      {},
      { prefix: "b:" },
      { start: "b:2", limit: 2 },
      { startAfter: "a", end: "b:2" },
      { reverse: true, limit: 1 },
    ];
    const listed = lists.map((options) => [...storage.kv.list(options)]);
    return [
      listed,
      await storage.get(["c", "x", "a"]),
      await storage.delete(["a", "x"]),
      await storage.get("a"),
      await storage.list(),
    ];
  };
  const plain = await runInDurableObject(GATE.getByName("values"), (_, state) => use(state));
  expect(await lab("values", "").wait(use)).toEqual(plain);
});

test("keys and options of other types are converted or refused as in a plain object", async () => {
  type Untyped = Record<"get" | "put" | "delete" | "list", (...args: unknown[]) => unknown>;
  const use = async ({ storage }: Pick<Kept, "storage">): Promise<unknown> => {
    const [loose, kv] = [storage, storage.kv] as unknown as [Untyped, Untyped];
    const steps = [
      ...[42, 10n, null, true, ["a", "b"], new Date(0), Symbol("key")].map((key) => () => loose.put(key, "paid")),
      () => loose.put(5),
      () => loose.put("instance", Object.assign(Object.create({ inherited: 1 }) as object, { own: 2 })),
      () => loose.put({ half: 1, bad: () => 1 }),
      () => loose.put({ "😀": 1, "\uFFFF": 2 }),
      () => kv.put(7, "seven"),
      () => loose.get(42),
      () => loose.get([42, 7, "😀", "\uFFFF"]),
      ...[{ prefix: 4 }, { start: 4, end: 8 }, { limit: 1.5 }, { limit: 0 }, { start: "a", startAfter: "b" }].map(
        (options) => () => loose.list(options),
      ),
      () => loose.delete(10),
      () => loose.delete([true, 8]),
      ...["4", 4, true, null].flatMap((given) => [
        () => loose.list(given),
        () => [...(kv.list(given) as Iterable<unknown>)],
        () => loose.get("42", given),
        () => loose.put("other", 1, given),
        () => loose.put({ another: 1 }, given),
        () => loose.delete("42", given),
        () => loose.delete(["7"], given),
      ]),
      () => loose.list(null),
    ];
    const outcomes: unknown[] = [];
    for (const step of steps) {
      try {
        const outcome = await step();
        outcomes.push(outcome instanceof Map ? [...outcome] : outcome);
      } catch {
        outcomes.push("refused");
      }
    }
    return outcomes;
  };
  const plain = await runInDurableObject(GATE.getByName("keys"), (_, state) => use(state));
  expect(await lab("keys", "").wait(use)).toEqual(plain);
});

test("there is one alarm, which moves, and is tried again if it throws", async () => {
  const object = lab("alarm", "");
  const atMs = Date.now() + 3_600_000;
  await object.run(({ storage }) => void storage.setAlarm(Date.now() + 100_000));
  await object.run(({ storage }) => void storage.setAlarm(atMs));
  expect(await object.read(({ storage }) => storage.getAlarm())).toBe(atMs);
  await object.wait(({ storage }) => Promise.all([storage.put("fails", 0), storage.setAlarm(0)]));
  const look = (): Promise<unknown> =>
    object.wait(({ storage }) => Promise.all([storage.get("rings"), storage.getAlarm()]));
  await expect.poll(look, { interval: 300 }).toEqual([[1], null]);
  expect(await object.exec("SELECT count(*) FROM replicated_schedules")).toEqual([[0]]);
});

test("any text is the name of an object of its own", async () => {
  const names = ["ann@example.com", "", "a/n1", "\ud800", "\ud801"];
  const objects = [...names, await groupOf("")].map((name) => lab(name, ""));
  // One at a time: all nodes share one thread here, and eighteen that start at once outlast their election timeouts.
  for (const [at, object] of objects.entries()) await object.run(({ storage }) => storage.kv.put("at", at));
  const found = await Promise.all(objects.map((object) => object.read(({ storage }) => storage.kv.get("at"))));
  expect(found).toEqual([0, 1, 2, 3, 4, 5]);
});

test("a transaction that awaits takes effect, or fails with its whole call", async () => {
  const object = lab("transaction", "");
  const put = (value: number, isUndone: boolean): Promise<unknown> =>
    object.wait(({ storage }) =>
      storage.transaction(async (transaction) => {
        await transaction.put("n", value);
        if (isUndone) transaction.rollback();
      }),
    );
  await put(1, false);
  await expect(put(2, true)).rejects.toThrow("only with the whole call");
  const late = object.wait(({ storage }) =>
    storage.transaction(async (transaction) => {
      transaction.rollback();
      await transaction.put("n", 3);
    }),
  );
  await expect(late).rejects.toThrow("was rolled back");
  expect(await object.read(({ storage }) => storage.kv.get("n"))).toBe(1);
});

test("a table that has run out of rowids fails the call, and not the node", async () => {
  const object = lab("rowids", "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT)");
  await object.exec("INSERT INTO t VALUES (9223372036854775807)");
  await expect(object.exec("INSERT INTO t VALUES (NULL)")).rejects.toThrow("SQLITE_FULL");
  expect(await object.exec("INSERT INTO t VALUES (1) RETURNING id")).toEqual([[1]]);
  const other = lab(
    "rowids-at-once",
    `CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO t VALUES (1);
      CREATE TABLE u (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE); INSERT INTO u VALUES (1, 1);
      CREATE TABLE w (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE); INSERT INTO w VALUES (1, 1);
      CREATE TRIGGER moves BEFORE INSERT ON u WHEN new.v = 3 BEGIN UPDATE u SET id = 9223372036854775807; END`,
  );
  for (const statement of [
    "INSERT INTO t VALUES (9223372036854775807), (NULL)",
    "UPDATE t SET id = 9223372036854775807; INSERT INTO t VALUES (NULL)",
    "INSERT OR IGNORE INTO w VALUES (9223372036854775807, 1), (NULL, 2)",
    "INSERT OR IGNORE INTO u VALUES (9223372036854775807, 1), (NULL, 2)",
    "INSERT OR IGNORE INTO u VALUES (9223372036854775806, 1), (NULL, 1), (NULL, 2)",
    "INSERT INTO u VALUES (NULL, 3)",
  ]) {
    await expect(other.exec(statement)).rejects.toThrow("SQLITE_FULL");
  }
});

test("an effect reaches an object whose name was cut inside an emoji", async () => {
  const call = (object: Lab): unknown => object["after"]({ object: "LAB", name: "cut\uD83D", call: "run", args: [-1] });
  await lab("effect-name", "").run(({ object }) => call(object));
  const waiting = ({ sql }: Kept): unknown => sql.exec("SELECT 1 FROM replicated_effects").toArray();
  await expect.poll(() => lab("effect-name", "").read(waiting)).toEqual([]);
});

test("a field that would take the alarm of the node is refused, and one that wraps its handler is not", async () => {
  await expect(lab("alarm-field", "").exec("SELECT 1")).rejects.toThrow("Define alarm() as a method");
  expect(await lab("alarm-bound", "").exec("SELECT 1")).toEqual([[1]]);
});

test("a storage that a constructor has taken before it called super is replicated, too", async () => {
  const object = lab("early", "CREATE TABLE t (a)");
  await object.wait(async ({ early }) => {
    early.sql.exec("INSERT INTO t VALUES (1)");
    early.storage.sql.exec("INSERT INTO t VALUES (2)");
    early.kv.put("a", 1);
    await early.storage.put("b", 2);
  });
  expect(await object.exec("SELECT a FROM t")).toEqual([[1], [2]]);
  expect(await object.read(({ storage }) => Object.fromEntries(storage.kv.list()))).toEqual({ a: 1, b: 2 });
  await expect(object.run(({ early }) => early.storage.getCurrentBookmark())).rejects.toThrow("can't be used");
});

test("a method that calls alarm() reaches that of its class, and no handler of the node", async () => {
  const object = lab("own-alarm", "");
  await object.wait((kept) => kept.object.alarm({ retryCount: 7, isRetry: true, scheduledTime: 0 }));
  expect(await object.read(({ storage }) => storage.kv.get("rings"))).toEqual([7]);
  await expect(object.wait((kept) => kept.object.fetch(new Request("http://node/")))).rejects.toThrow(
    "belongs to the node",
  );
});

test("work that a method does not await belongs to its call, however long it computes before it writes", async () => {
  const object = lab("patient", "CREATE TABLE t (a)");
  const insert = async ({ sql }: Kept): Promise<void> => {
    for (let wait = 0; wait < 5000; wait += 1) await Promise.resolve();
    sql.exec("INSERT INTO t VALUES (1)");
  };
  await object.wait((kept) => kept.ctx.waitUntil(insert(kept)));
  expect(await object.exec("SELECT a FROM t")).toEqual([[1]]);
});

const sleep = (ms: number): Promise<void> => new Promise((resolve) => void setTimeout(resolve, ms));

test("a timer without a delay belongs to its call, unless it is canceled or polls without end", async () => {
  const object = lab("instant", "CREATE TABLE t (a)");
  await object.wait(async ({ sql }) => {
    const insert = (a: number): void => void sql.exec("INSERT INTO t VALUES (?)", a);
    await sleep(0);
    clearTimeout(setTimeout(insert, 0, 1));
    const buffer: number[] = [];
    setTimeout(() => buffer.map(insert), 0);
    for (let wait = 0; wait < 100; wait += 1) await Promise.resolve();
    buffer.push(2);
  });
  const poll = async (): Promise<never> => {
    for (;;) await sleep(0);
  };
  await expect(object.wait(poll)).rejects.toThrow("setTimeout()");
  expect(await object.exec("SELECT a FROM t")).toEqual([[2]]);
});

test("the work of waitUntil ends within the call of an async method, or fails it", async () => {
  const object = lab("until", "CREATE TABLE t (a)");
  const insert = async ({ sql }: Kept): Promise<void> => {
    for (let wait = 0; wait < 5000; wait += 1) await Promise.resolve();
    for (let wait = 0; wait < 5; wait += 1) await sleep(0);
    sql.exec("INSERT INTO t VALUES (1)");
  };
  await object.wait((kept) => kept.ctx.waitUntil(insert(kept)));
  const hang = (kept: Kept): void => kept.ctx.waitUntil(insert(kept).then(() => Promise.race([])));
  await expect(object.wait(hang)).rejects.toThrow("ctx.waitUntil()");
  expect(await object.exec("SELECT a FROM t")).toEqual([[1]]);
});

async function computeLong(): Promise<void> {
  for (let wait = 0; wait < 30_000; wait += 1) await Promise.resolve();
}

test("work that an error has left behind ends before the next call, however long it computes", async () => {
  const object = lab("left-behind", "CREATE TABLE t (a)");
  let open = 0;
  const job = async ({ sql }: Kept): Promise<void> => {
    open += 1;
    for (let turn = 0; turn < 3; turn += 1) await computeLong().then(() => sleep(0));
    open -= 1;
    sql.exec("INSERT INTO t VALUES (1)");
  };
  const fail = (kept: Kept) => Promise.all([Promise.reject(new Error(`${open} open`)), job(kept)]);
  const errors = await Promise.all([1, 2, 3].map(() => object.wait(fail).catch(String)));
  expect(new Set(errors)).toEqual(new Set(["Error: 0 open"]));
  expect(await object.exec("SELECT a FROM t")).toEqual([]);
});

test("work that is not awaited has the timers of its call, however long it computes", async () => {
  const object = lab("long-work", "CREATE TABLE t (a)");
  const job = async ({ sql }: Kept, lastMs: number): Promise<void> => {
    for (let turn = 0; turn < 3; turn += 1) await computeLong().then(() => sleep(0));
    clearInterval(setTimeout(() => sql.exec("INSERT INTO t VALUES (2)"), 0));
    await sleep(lastMs).catch(String);
    sql.exec("INSERT INTO t VALUES (1)");
  };
  await expect(object.wait((kept) => Promise.resolve(void job(kept, 5)))).rejects.toThrow("setTimeout() can't be used");
  await object.wait((kept) => Promise.resolve(void job(kept, 0)));
  expect(await object.exec("SELECT a FROM t")).toEqual([[1]]);
});

test("a call that work makes after it has computed for long is dropped with its method", async () => {
  const [object, other] = [lab("late-caller", ""), lab("late-callee", "CREATE TABLE t (a)")];
  const start = (value: number): void =>
    void computeLong().then(() => void other.exec("INSERT INTO t VALUES (?)", value).catch(String));
  await expect(object.wait(() => [start(1), start])).rejects.toThrow("function");
  await object.wait(() => start(2));
  await expect.poll(() => other.exec("SELECT a FROM t")).toEqual([[2]]);
});

test("nested transactions end with their call if nothing awaits them, also beside an error", async () => {
  const object = lab("unawaited-nested", "CREATE TABLE t (a)");
  let open = 0;
  const nest = async ({ storage, sql }: Kept): Promise<void> => {
    const { promise, resolve } = Promise.withResolvers<void>();
    open += 1;
    void storage.transaction(() => promise);
    await storage.transaction(() => Promise.resolve(sql.exec("INSERT INTO t VALUES (1)"))).catch(String);
    open -= 1;
    resolve();
  };
  await object.wait((kept) => void nest(kept));
  await expect(object.wait((kept) => Promise.all([nest(kept), Promise.reject(new Error("no"))]))).rejects.toThrow("no");
  expect([open, await object.exec("SELECT a FROM t")]).toEqual([0, [[1]]]);
});

test("a method reads the id and name of a stub, and no part of a result that is held back", async () => {
  const object = lab("stub-names", "");
  const stubIn = ({ env }: Kept) => (env["LAB"] as DurableObjectNamespace).getByName("named/n1");
  const names = await object.run((kept) => [stubIn(kept).name, stubIn(kept).id.toString()]);
  expect(names).toEqual(["named/n1", LAB.idFromName("named/n1").toString()]);
  const status = (kept: Kept) => String(Reflect.get(stubIn(kept).fetch("https://node/"), "status"));
  await expect(object.run(status)).rejects.toThrow("held back");
});

test("objects of the class are no bindings, whatever their name or place", async () => {
  const object = lab("own-objects", "CREATE TABLE t (a)");
  await object.run(({ object: own, env, sql }) => {
    class Fetcher {
      readonly add = (value: number): unknown => sql.exec("INSERT INTO t VALUES (?)", value);
    }
    Object.assign(own, { fetcher: new Fetcher(), env: { ...env, LAB: new Fetcher() } });
  });
  await object.run(({ object: own }) => {
    type Adder = { add(value: number): void };
    const { fetcher, env } = own as unknown as { fetcher: Adder; env: { LAB: Adder } };
    fetcher.add(1);
    env.LAB.add(2);
  });
  expect(await object.exec("SELECT a FROM t")).toEqual([[1], [2]]);
});

test("a call that fails after its method has returned rejects the calls that it held", async () => {
  const [object, other] = [lab("late-failure", ""), lab("never-called", "")];
  const errors: string[] = [];
  const call = (): symbol => {
    other.exec("SELECT 1").catch((error: unknown) => errors.push(String(error)));
    return Symbol("can't be copied");
  };
  await expect(object.wait(call)).rejects.toThrow("symbol");
  expect(errors).toEqual([expect.stringContaining("this call was not made")]);
});

test("only a migration that takes effect makes its calls", async () => {
  const index = lab("index", "CREATE TABLE t (a)");
  const create = (name: string, statement: string) =>
    lab(name, ({ sql }) => {
      void index.exec("INSERT INTO t VALUES (?)", name);
      sql.exec(statement);
    }).exec("SELECT 1");
  await expect(create("refused", "CREATE VIRTUAL TABLE f USING fts5(a, content = '')")).rejects.toThrow("onCreate");
  await create("created", "CREATE TABLE t (a)");
  await expect.poll(() => index.exec("SELECT a FROM t")).toEqual([["created"]]);
});

test("a setup that a read has begun, and that writes, fails no later write", async () => {
  const object = lab("lazy-seed", "CREATE TABLE t (a)");
  const memos = new WeakMap<Lab, Promise<unknown>>();
  await object.read(() => Promise.resolve());
  const seed = ({ object: own, storage }: Kept): unknown => {
    const setup = memos.get(own) ?? Promise.resolve().then(() => storage.put("seed", 1));
    setup.catch(() => memos.set(own, setup));
    return setup;
  };
  await expect(object.read(seed)).rejects.toThrow("may not write");
  await object.wait(seed);
  expect(await object.wait(({ storage }) => storage.get("seed"))).toBe(1);
});

test("a field that has kept the error of a first run fails no call", async () => {
  const object = lab("spoiled", "CREATE TABLE t (a)");
  await object.exec("INSERT INTO t VALUES (1)");
  const memos = new WeakMap<Lab, Promise<unknown>>();
  const read = ({ object: own, sql, storage }: Kept): unknown =>
    memos
      .set(
        own,
        memos.get(own) ??
          Promise.resolve()
            .then(() => storage.transactionSync(() => sql.exec("SELECT a FROM t").one()))
            .catch(String),
      )
      .get(own);
  expect([await object.read(read), await object.wait(read)]).toEqual([{ a: 1 }, { a: 1 }]);
});

test.each([sleep, (ms: number) => scheduler.wait(ms)])(
  "a loop that catches each refused timer lets its call end (%#)",
  async (wait) => {
    const state = { isOver: false, turns: 0 };
    const loop = async (): Promise<void> => {
      for (; !state.isOver && state.turns < 10_000; state.turns += 1) {
        await Promise.resolve(500).then(wait).catch(String);
      }
    };
    await expect(lab("loop", "").wait(() => void loop())).rejects.toThrow("can't be used");
    state.isOver = true;
    expect(state.turns).toBeLessThan(10_000);
  },
);

test("a refusal in work that is not awaited fails its call, even if the class catches it", async () => {
  const object = lab("cut-short", "CREATE TABLE t (a)");
  const work = async ({ sql }: Kept, wait: () => unknown): Promise<void> => {
    sql.exec("INSERT INTO t VALUES (1)");
    await wait();
    sql.exec("INSERT INTO t VALUES (2)");
  };
  const [timer, cache] = [() => sleep(5), () => caches.open("a")];
  await expect(object.run((kept) => kept.ctx.waitUntil(work(kept, timer)))).rejects.toThrow("setTimeout()");
  await expect(object.wait((kept) => kept.ctx.waitUntil(work(kept, cache)))).rejects.toThrow("caches");
  await expect(object.wait((kept) => kept.ctx.waitUntil(work(kept, timer).catch(String)))).rejects.toThrow(
    "setTimeout()",
  );
  expect(await object.exec("SELECT a FROM t")).toEqual([]);
});

test("fields that throw when they are read keep no call from running", async () => {
  const object = lab("fields", "CREATE TABLE t (a)");
  await object.run((kept) => {
    const { proxy, revoke } = Proxy.revocable({}, {});
    const count = (): unknown => kept.sql.exec("SELECT count(*) FROM later").one();
    Object.defineProperties(kept.object, {
      draft: { value: proxy, enumerable: true, configurable: true },
      count: { get: count, enumerable: true, configurable: true },
    });
    revoke();
  });
  expect(await object.exec("INSERT INTO t VALUES (1) RETURNING a")).toEqual([[1]]);
});

test("the transactions of a call follow each other, whenever they begin", async () => {
  const count = lab("turns", "").wait(async ({ ctx, storage }) => {
    const increment = async (): Promise<void> => await storage.put("n", ((await storage.get<number>("n")) ?? 0) + 1);
    const twice = (): Promise<unknown> => Promise.all([storage.transaction(increment), storage.transaction(increment)]);
    const late = async (): Promise<void> => {
      await storage.get("n");
      await ctx.blockConcurrencyWhile(increment);
      await storage.transaction(increment);
    };
    await Promise.all([twice(), storage.transaction(twice), late()]);
    return await storage.get("n");
  });
  expect(await count).toBe(6);
});

test("a function that a constructor has bound before it called super is replicated, too", async () => {
  const object = lab("bound", "CREATE TABLE t (a)");
  await object.run(({ bound }) => [bound.put("a", 1), void bound.exec("INSERT INTO t VALUES (1)")]);
  expect([await object.read(({ storage }) => storage.kv.get("a")), await object.exec("SELECT a FROM t")]).toEqual([
    1,
    [[1]],
  ]);
});

test("a statement of D1 from the constructor or a failed call is held back", async () => {
  await D1.exec("CREATE TABLE sent (text)");
  const object = lab("statement", ({ insert }) => void insert.bind("created").run());
  const kept: D1PreparedStatement[] = [];
  const failing = object.run(({ env, insert }) => {
    kept.push((env["D1"] as D1Database).prepare("INSERT INTO sent VALUES ('kept')"));
    void insert.bind("undone").run();
    throw new Error("no");
  });
  await expect(failing).rejects.toThrow("no");
  await object.run(({ env, insert }) => void (env["D1"] as D1Database).batch([insert.bind("done"), kept[0]!]));
  const sent = (): Promise<unknown> => D1.prepare("SELECT text FROM sent ORDER BY text").raw();
  await expect.poll(sent).toEqual([["created"], ["done"], ["kept"]]);
});

test("an object that a class has put into env does not become a binding when other nodes start", async () => {
  class Writer {
    add({ sql }: Kept): void {
      sql.exec("INSERT INTO t VALUES (1)");
    }
  }
  const [first, second] = [lab("sharing1", ""), lab("sharing2", "CREATE TABLE t (a)")];
  await first.run(({ env }) => Reflect.set(env, "writer", new Writer()));
  await second.run((kept) => (kept.env["writer"] as Writer).add(kept));
  await first.run(({ env }) => Reflect.deleteProperty(env, "writer"));
  expect(await second.exec("SELECT a FROM t")).toEqual([[1]]);
});

test("the id and the name of a stub are not taken for text", () => {
  const { stub } = lab("nameless", "");
  for (const name of ["id", "name"]) expect(() => String(Reflect.get(stub, name))).toThrow("no id or name");
});

test("a scheduled method that has waited for the outside runs again", async () => {
  const object = lab("loading", "CREATE TABLE t (a)");
  const state = { runs: 0, isLoaded: false };
  const work = async ({ sql, stub }: Kept): Promise<void> => {
    state.runs += 1;
    if (!state.isLoaded) await stub.fetch("https://module.example.com");
    sql.exec("INSERT INTO t VALUES (1)");
  };
  await object.later(work);
  await expect.poll(() => state.runs).toBeGreaterThan(0);
  expect(await object.exec("SELECT a FROM t")).toEqual([]);
  state.isLoaded = true;
  await expect.poll(() => object.exec("SELECT a FROM t")).toEqual([[1]]);
});

test("a caller learns that the stub has taken the name connect", async () => {
  await expect(lab("connecting", "").stub.connect("ann" as never, { topics: [] })).rejects.toThrow(
    "belongs to the stub",
  );
});
