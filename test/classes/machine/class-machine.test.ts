/** Tests the state machine that runs the methods of a class. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { callIdBytes, decodeResult, encodeWrite } from "../../../src/classes/codec/call-codec.ts";
import { StorageFailure } from "../../../src/classes/base/replicated-class.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";

/** A shop's stock with what ordinary classes do: it draws names, reads the time, and throws. */
class Stock extends TestClass {
  create(): void {
    this.sql.exec("CREATE TABLE items (id TEXT PRIMARY KEY, count INTEGER NOT NULL, at INTEGER NOT NULL)");
  }

  override migrate(from: number): void {
    this.sql.exec(`ALTER TABLE items ADD COLUMN v${from + 1} TEXT NOT NULL DEFAULT 'new'`);
  }

  add(id: string, count: number): number {
    const insert = `INSERT INTO items (id, count, at) VALUES (?1, ?2, ?3)
      ON CONFLICT DO UPDATE SET count = count + ?2, at = ?3`;
    this.sql.exec(insert, id, count, Date.now());
    if (this.count(id) < 0) throw new RangeError(`no ${id} left`);
    return this.count(id);
  }

  draw(): string {
    const id = crypto.randomUUID();
    this.add(id, Math.floor(Math.random() * 100));
    return id;
  }

  count(id: string): number {
    const [row] = this.sql.exec<{ count: number }>("SELECT count FROM items WHERE id = ?", id).toArray();
    return row?.count ?? 0;
  }

  fail(): void {
    this.add("half", 1);
    throw new StorageFailure("disk I/O error");
  }
}

class Node extends ClassNode {
  constructor(version = 1) {
    super(new Stock(), { version, reads: ["count"] });
  }
}

test("two nodes have the same state after the same random calls, and it is that of a plain object", async () => {
  const call = fc.oneof(
    fc.tuple(fc.constant("add"), fc.constantFrom("a", "b", "c"), fc.integer({ min: -5, max: 5 })),
    fc.tuple(fc.constant("draw")),
    fc.tuple(fc.constant("unknown")),
  );
  await fc.assert(
    fc.property(fc.array(call, { maxLength: 30 }), (given) => {
      const [one, other] = [new Node(), new Node()];
      const model = new Map<unknown, number>();
      for (const [method, ...args] of given) {
        const result = one.apply(write(method, ...args), {}, [other]);
        if (method !== "add") continue;
        const [id, count] = args as [string, number];
        const sum = (model.get(id) ?? 0) + count;
        if (sum >= 0) model.set(id, sum);
        expect(result.kind).toBe(sum < 0 ? "threw" : "returned");
      }
      expect(other.state).toEqual(one.state);
      for (const [id, count] of model) expect(one.read("count", id)).toEqual({ kind: "returned", value: count });
    }),
    { seed: 19, numRuns: 60 },
  );
});

test("a repeated call takes effect once, and gets the first result", () => {
  const node = new Node();
  const command = write("draw");
  const first = node.apply(command);
  expect(node.apply(command)).toEqual(first);
  expect(node.sql.exec("SELECT id FROM items").toArray()).toHaveLength(1);
});

test("the result of a call is kept for as long as an effect can repeat it", () => {
  const dayMs = 86_400_000;
  const node = new Node();
  const add = (id: string): Uint8Array => {
    const call = { id: new Uint8Array(callIdBytes).fill(id.length), keptMs: 7 * dayMs + 3_600_000 };
    return encodeWrite({ ...call, method: "add", args: [id, 1] });
  };
  node.apply(add("a"));
  node.nowMs = 7 * dayMs + 1;
  for (const other of ["bb", "ccc"]) node.apply(add(other));
  expect(node.apply(add("a"))).toEqual({ kind: "returned", value: 1 });
});

test("a call that throws leaves nothing behind", () => {
  const node = new Node();
  expect(node.apply(write("add", "a", -1))).toMatchObject({ kind: "threw", error: new RangeError("no a left") });
  expect(node.sql.exec("SELECT id FROM items").toArray()).toEqual([]);
});

test("a query reads, and changes nothing whatever its method does", () => {
  const node = new Node();
  node.apply(write("add", "a", 2));
  expect(node.read("count", "a")).toEqual({ kind: "returned", value: 2 });
  expect(node.read("add", "a", 2)).toEqual({ kind: "notARead" });
});

test("a read that writes past all guards has no effect, also after reads that did not", () => {
  const sql = new NodeSql();
  class Careless extends Stock {
    clear(): void {
      sql.exec("DELETE FROM items");
    }
  }
  const node = new ClassNode(new Careless(), { sql, reads: ["count", "clear"] });
  node.apply(write("add", "a", 2));
  for (const method of ["count", "count", "clear", "clear", "count", "clear"]) {
    expect(node.read(method, "a")).toHaveProperty("kind", "returned");
    expect(sql.exec("SELECT count FROM items").toArray()).toEqual([{ count: 2 }]);
  }
});

test.each([0, 1.5, 256, 20_261_222])("the log has no room for the version %d", (version) => {
  expect(() => new Node(version)).toThrow("from 1 to 255");
});

test("a full object runs any call, unless expired results may free space first or its arguments are too long", () => {
  const node = new ClassNode(new Stock());
  const commands = [write("add"), node.machine.timerCommand(), write("add", "x".repeat(9000))];
  const refused = (isNearlyFull: boolean) => commands.map((one) => node.machine.grows(one, isNearlyFull) !== false);
  node.apply(write("add", "a", 1));
  expect(refused(false)).toEqual([false, false, false]);
  expect(refused(true)).toEqual([false, false, true]);
  node.nowMs += 3_600_000;
  expect(refused(false)).toEqual([true, false, true]);
});

test("an object that is short of room deletes old results and messages, which only further calls would", () => {
  class Speaker extends Stock {
    say(): void {
      this.scope.parts.messages.send("news", "hello", { timeMs: 0 });
    }
  }
  const node = new ClassNode(new Speaker());
  for (let count = 0; count < 250; count += 1) node.apply(write("say"));
  const rows = (table: string): number => node.sql.exec(`SELECT 1 FROM ${table}`).toArray().length;
  expect(node.machine.spaceCommand()).toBeNull();
  node.nowMs = 3 * 3_600_000;
  let commands = 0;
  for (let next = node.machine.spaceCommand(); next !== null; next = node.machine.spaceCommand()) {
    commands += 1;
    node.apply(next);
  }
  // The newest message stays, because the next number follows from it.
  expect([commands, rows("replicated_calls"), rows("replicated_messages")]).toEqual([3, 0, 1]);
});

test("a failure of one node's storage is no result", () => {
  const node = new Node();
  expect(() => node.apply(write("fail"))).toThrow(StorageFailure);
});

test("tables migrate at one place of the log, and are like those of a new node", () => {
  const old = new Node(1);
  old.apply(write("add", "a", 1));
  const renewed = new ClassNode(new Stock(), { version: 3, sql: old.sql });
  expect(renewed.machine.nextTimerMs()).not.toBeNull();
  expect(columnsOf(old.sql)).toEqual(["id", "count", "at"]);
  renewed.apply(renewed.machine.timerCommand(), { rules: 8, timeMs: 1000 });
  expect(columnsOf(old.sql)).toEqual(columnsOf(new Node(3).sql));
  expect(renewed.machine.nextTimerMs()).toBeNull();
});

test("the first call of an object that has slept through a deploy meets the new tables", () => {
  const renewed = new ClassNode(new Stock(), { version: 2, sql: new Node().sql, reads: ["count"] });
  expect(renewed.machine.needsRules).toBe(true);
  expect(renewed.read("count", "a")).toEqual({ kind: "returned", value: 0 });
  expect([columnsOf(renewed.sql).at(-1), renewed.machine.needsRules]).toEqual(["v2", false]);
});

test("the first tables come with a timer if their entry was lost, because a call would take as long again", () => {
  const node = new ClassNode(new Stock(), { isEmpty: true });
  const { machine } = node;
  const timerAfter = (index: number) => {
    machine.prepare([write("add", "a", 1)], { index, timeMs: 0, most: 1, rules: machine.rules });
    return machine.nextTimerMs();
  };
  expect([2, 2, 4].map(timerAfter)).toEqual([null, null, 0]);
  node.apply(machine.timerCommand());
  expect([columnsOf(node.sql), machine.nextTimerMs()]).toEqual([["id", "count", "at"], null]);
});

test("calls say why their tables can't be migrated", () => {
  class Wrong extends Stock {
    override migrate(): void {
      throw new Error("no such column");
    }
  }
  const [old, earlier] = [new Node(), write("add", "b", 5)];
  old.apply(earlier);
  const node = new ClassNode(new Wrong(), { version: 2, sql: old.sql, reads: ["count"] });
  node.apply(node.machine.timerCommand(), { rules: 7 });
  expect(node.read("count", "b")).toMatchObject({ error: { needsDeploy: true } });
  expect(node.apply(earlier)).toEqual({ kind: "returned", value: 5 });
  expect(node.apply(write("add", "a", 1))).toMatchObject({
    error: { message: "onMigrate(1) failed: Error: no such column", needsDeploy: true },
  });
  expect(node.machine.nextTimerMs()).toBeNull();
});

test("while old and new code run side by side, all nodes have what the leader's code has done", () => {
  class Old extends TestClass {
    private calls = 0;
    create(): void {
      this.sql.exec("CREATE TABLE orders (id INTEGER PRIMARY KEY, cents INTEGER NOT NULL, call INTEGER NOT NULL)");
    }
    order(cents: number): void {
      this.calls += 1;
      this.sql.exec("INSERT INTO orders (cents, call) VALUES (?, ?)", cents, this.calls);
    }
  }
  class New extends Old {
    override order(cents: number): void {
      super.order(2 * cents);
    }
    refund(): void {
      this.sql.exec("DELETE FROM orders WHERE id = (SELECT max(id) FROM orders)");
    }
  }
  const [old, renewed] = [new ClassNode(new Old()), new ClassNode(new New())];
  renewed.apply(write("order", 5), {}, [old]);
  old.apply(write("order", 5), {}, [renewed]);
  old.apply(write("order", 6), {}, [renewed]);
  renewed.apply(write("refund"), {}, [old]);
  expect(old.sql.exec("SELECT cents FROM orders").toArray()).toEqual([{ cents: 10 }, { cents: 5 }]);
  expect(renewed.state).toEqual(old.state);
});

test("each command of a batch meets the effects of those before it", () => {
  const [one, other] = [new Node(), new Node()];
  const commands = [write("add", "a", 2), write("add", "a", -5), write("add", "a", 1)];
  const prepared = one.machine.prepare([...commands, ...commands], { index: 1, timeMs: 0, most: 100, rules: 6 });
  expect(one.state).toEqual(other.state);
  for (const node of [one, other]) {
    const results = node.machine.apply(
      prepared.flat().map((command, at) => ({ index: at + 1, term: 1, timeMs: 0, command })),
    );
    const values = results
      .map((bytes) => decodeResult(bytes))
      .map((result) => (result.kind === "returned" ? result.value : result.kind));
    expect(values).toEqual([2, "threw", 3, 2, "threw", 3]);
  }
  expect(other.state).toEqual(one.state);
});

test("a call can change more than one entry of the log holds, and takes effect with the last one", () => {
  class Images extends TestClass {
    create(): void {
      this.sql.exec("CREATE TABLE images (id INTEGER PRIMARY KEY, bytes BLOB NOT NULL)");
    }
    fill(count: number): number {
      const bytes = new Uint8Array(1_000_000);
      for (let id = 1; id <= count; id += 1) {
        bytes.fill(id);
        this.sql.exec("INSERT INTO images VALUES (?, ?)", id, bytes);
      }
      return count;
    }
  }
  const [one, other] = [new ClassNode(new Images()), new ClassNode(new Images())];
  const [lost = []] = one.machine.prepare([write("fill", 4)], { index: 1, timeMs: 0, most: 100, rules: 6 });
  expect(lost.length).toBe(3);
  // The leader is lost with the last entry.
  for (const node of [one, other]) {
    const committed = lost.slice(0, 2).map((command, at) => ({ index: at + 1, term: 1, timeMs: 0, command }));
    node.machine.apply(committed);
    expect(node.sql.exec("SELECT id FROM images").toArray()).toEqual([]);
  }
  expect(other.apply(write("fill", 5), {}, [one])).toEqual({ kind: "returned", value: 5 });
  const sizes = "SELECT id, length(bytes) AS size, hex(substr(bytes, 1, 1)) AS first FROM images";
  expect(one.sql.exec(sizes).toArray()).toEqual(
    [1, 2, 3, 4, 5].map((id) => ({ id, size: 1_000_000, first: `0${id}` })),
  );
  expect(one.state).toEqual(other.state);
  expect(new ClassNode(new Images()).apply(write("fill", 9))).toMatchObject({ error: { name: "RangeError" } });
});

test("what a method undoes, or fails to write, is the same on all nodes", () => {
  class Names extends TestClass {
    create(): void {
      this.sql.exec("CREATE TABLE names (id INTEGER PRIMARY KEY, name TEXT UNIQUE)");
    }
    rename(): unknown {
      const add = (): unknown => this.sql.exec("INSERT INTO names (name) VALUES ('a')");
      const undone = (): unknown =>
        this.scope.attempt(() => {
          add();
          throw new Error("undo");
        });
      expect(undone).toThrow("undo");
      add();
      expect(() => this.sql.exec("INSERT OR FAIL INTO names (name) VALUES ('b'), ('a')")).toThrow("UNIQUE");
      return this.sql.exec("SELECT * FROM names").toArray();
    }
  }
  const [one, other] = [new ClassNode(new Names()), new ClassNode(new Names())];
  const value = [
    { id: 1, name: "a" },
    { id: 2, name: "b" },
  ];
  expect(one.apply(write("rename"), {}, [other])).toEqual({ kind: "returned", value });
  expect(other.sql.exec("SELECT * FROM names").toArray()).toEqual(value);
});

test("statements that look back on earlier ones store the same on a node that has just started", () => {
  class Links extends TestClass {
    create(): void {
      this.sql.exec("CREATE TABLE links (id INTEGER PRIMARY KEY, earlier INTEGER, changed INTEGER)");
    }
    add(): void {
      const insert = (id: number): string => `INSERT INTO links VALUES (${id}, last_insert_rowid(), changes())`;
      this.sql.exec(`${insert(1)}; ${insert(2)}`);
      this.sql.exec(insert(3));
    }
  }
  const [one, other] = [new ClassNode(new Links()), new ClassNode(new Links())];
  one.sql.exec("INSERT INTO links VALUES (7, 0, 0)");
  one.sql.exec("DELETE FROM links");
  one.apply(write("add"), {}, [other]);
  const earlier = one.sql.exec<{ earlier: number }>("SELECT earlier FROM links").toArray();
  expect(earlier.map((row) => row.earlier).slice(1)).toEqual([1, 2]);
  expect(other.state).toEqual(one.state);
});

test("an object whose first tables were wrong starts with mended code", () => {
  class Wrong extends Stock {
    override create(): void {
      super.create();
      throw new Error("no such column");
    }
  }
  const sql = new NodeSql();
  const wrong = new ClassNode(new Wrong(), { sql, reads: ["count"] });
  const threw = { kind: "threw", error: { message: "onCreate() failed: Error: no such column" } };
  expect([wrong.apply(write("add", "a", 1)), wrong.read("count", "a")]).toMatchObject([threw, threw]);
  expect(new ClassNode(new Stock(), { sql }).apply(write("add", "a", 1))).toEqual({ kind: "returned", value: 1 });
});

function columnsOf(sql: NodeSql): string[] {
  return sql
    .exec<{ name: string }>("SELECT name FROM pragma_table_xinfo('items')")
    .toArray()
    .map(({ name }) => name);
}

test.each<readonly [string, unknown]>([
  ["no prototype", Object.assign(Object.create(null), { retry: () => {} })],
  ["a field toString", { toString: "text", retry: () => {} }],
  ["a symbol as its name", Object.assign(new Error("no"), { name: Symbol("name") })],
])("a thrown value with %s fails its call, and not the node", (_, thrown) => {
  class Throwing extends Stock {
    override fail(): void {
      throw thrown;
    }
  }
  class Unborn extends Throwing {
    override create(): void {
      this.fail();
    }
  }
  for (const instance of [new Throwing(), new Unborn()]) {
    expect(new ClassNode(instance).apply(write("fail"))).toMatchObject({ kind: "threw" });
  }
});

test("digests follow the tables that migrations change and that calls create", () => {
  class Keeping extends Stock {
    keep(): void {
      this.scope.parts.values.put([["key", 1]]);
    }
  }
  const [leader, other] = [new ClassNode(new Keeping()), new ClassNode(new Keeping())];
  const expectFresh = (): void =>
    expect(other.machine.digest("", 100)).toEqual(
      new ClassNode(new Keeping(), { sql: other.sql }).machine.digest("", 100),
    );
  expectFresh();
  leader.apply(write("keep"), {}, [other]);
  expectFresh();
  const deployed = new ClassNode(new Keeping(), { version: 2, sql: leader.sql });
  deployed.index = leader.index;
  deployed.apply(write("add", "a", 1), {}, [other]);
  expect(other.sql.exec("SELECT v2 FROM items").toArray()).toHaveLength(1);
  expectFresh();
});

test("a node counts as gone back only if it has had the code together with the tables", () => {
  const { sql } = new Node();
  // A deploy reaches it and is taken back before any migration.
  expect(new ClassNode(new Stock(), { version: 2, sql }).machine.needsEveryVoter).toBe(false);
  const follower = new ClassNode(new Stock(), { sql });
  const leader = new ClassNode(new Stock(), { version: 2, sql: new Node().sql });
  leader.apply(write("add", "a", 1), {}, [follower]);
  const returned = new ClassNode(new Stock(), { sql: leader.sql });
  expect([follower.machine.needsEveryVoter, returned.machine.needsEveryVoter]).toEqual([true, false]);
});
