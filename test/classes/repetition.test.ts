/** Tests that every node can repeat what a leader has done, whatever code it has, or stops. */

import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { isStorageFailure } from "../../src/classes/base/replicated-class.ts";
import { ClassNode, TestClass, write } from "./class-node.ts";

class Notes extends TestClass {
  migrations = 0;

  create(): void {
    this.sql.exec("CREATE TABLE notes (id INTEGER PRIMARY KEY, text UNIQUE)");
  }

  override migrate(): void {
    this.migrations += 1;
    this.sql.exec("ALTER TABLE notes ADD COLUMN author TEXT");
  }

  add(text: unknown): void {
    this.sql.exec("INSERT INTO notes VALUES (NULL, ?)", text as string);
  }

  addHalves(): void {
    const { Float16Array } = globalThis as unknown as { readonly Float16Array: Float32ArrayConstructor };
    this.add(new Float16Array([1]));
  }

  addOnce(text: string): string {
    try {
      this.add(text);
      return "added";
    } catch {
      return "known";
    }
  }

  sendLong(isCaught: boolean): void {
    try {
      this.scope.parts.messages.send("topic", "a".repeat(60_000), this.scope.command!);
    } catch (error) {
      if (!isCaught) throw error;
    }
  }

  count(): number {
    return this.sql.exec("SELECT id FROM notes").toArray().length;
  }
}

/** Its code for the second version is wrong. */
class WrongNotes extends Notes {
  override migrate(): void {
    throw new Error("no such column");
  }
}

const inserts = ["INSERT", "INSERT OR REPLACE", "INSERT OR IGNORE", "INSERT OR FAIL"];
const values = ["1", "2", "'a'", "'b'", "NULL", "last_insert_rowid()", "changes()", "total_changes()", "json('no')"];
const value = fc.constantFrom(...values);
const statement = fc.oneof(
  fc
    .tuple(fc.constantFrom(...inserts), value, value, value, fc.constantFrom("", " RETURNING *, changes()"))
    .map(([insert, one, two, three, end]) => `${insert} INTO pairs VALUES (${one}, ${two}), (${three}, ${one})${end}`),
  fc.tuple(value, value).map(([one, two]) => `UPDATE pairs SET name = ${one} WHERE id >= ${two}`),
  fc.tuple(value, value).map(([one, two]) => `INSERT INTO pairs (name) SELECT ${one} WHERE ${two} = changes()`),
  value.map((one) => `DELETE FROM pairs WHERE name = ${one} RETURNING id`),
  value.map((one) => `SELECT name, ${one} FROM pairs`),
);
const text = fc.array(statement, { minLength: 1, maxLength: 3 }).map((statements) => statements.join("; "));
const part = fc.record({ texts: fc.array(text, { maxLength: 4 }), isUndone: fc.boolean() });

class Pairs extends TestClass {
  create(): void {
    this.sql.exec("CREATE TABLE pairs (id INTEGER PRIMARY KEY, name UNIQUE CHECK (name <> 2))");
  }

  /** Goes on after each error. */
  run(parts: readonly { readonly texts: readonly string[]; readonly isUndone: boolean }[]): void {
    for (const { texts, isUndone } of parts) {
      caught(() => {
        this.scope.attempt(() => {
          for (const one of texts) caught(() => this.sql.exec(one));
          if (isUndone) throw new Error("undo");
        });
      });
    }
  }
}

function caught(work: () => unknown): void {
  try {
    work();
  } catch {
    // The next statement meets what this one has left.
  }
}

/** The same node with code of the second version. */
function deployed(node: ClassNode, notes: Notes): ClassNode {
  return new ClassNode(notes, { version: 2, sql: node.sql });
}

/** A node that has repeated all that another one has applied. */
function followerOf(node: ClassNode, version = 1): ClassNode {
  const follower = new ClassNode(new Notes(), { version, isEmpty: true });
  for (const committed of node.log) follower.commit(committed);
  return follower;
}

test("a node that joins with newer code repeats the log from its first entry on", () => {
  const old = new ClassNode(new Notes());
  old.apply(write("add", "a"));
  expect(followerOf(old, 2).state).toEqual(old.state);
});

test("an object that begins during a deploy has the same tables on all nodes", () => {
  const old = new ClassNode(new Notes(), { isEmpty: true });
  const renewed = new ClassNode(new Notes(), { version: 2, isEmpty: true });
  expect(old.apply(write("add", "a"), {}, [renewed])).toMatchObject({ kind: "returned" });
  expect(renewed.state).toEqual(old.state);
});

test("the first read of an object creates its tables", () => {
  const node = new ClassNode(new Notes(), { reads: ["count"], isEmpty: true });
  expect(node.read("count")).toEqual({ kind: "returned", value: 0 });
  expect(node.machine.tables).toContain("notes");
  node.apply(write("add", "a"));
  expect(node.read("count")).toEqual({ kind: "returned", value: 1 });
});

test("a node with wrong code for a migration gets the tables of a leader with mended code", () => {
  const old = new ClassNode(new Notes());
  old.apply(write("add", "a"));
  const [mended, wrong] = [deployed(followerOf(old), new Notes()), deployed(old, new WrongNotes())];
  wrong.apply(wrong.machine.timerCommand(), {}, [mended]);
  expect(wrong.apply(write("add", "b"), {}, [mended])).toMatchObject({ kind: "threw" });
  // A follower would wake its group forever, so the timer for the retry begins when it leads.
  expect(mended.machine.nextTimerMs()).toBeNull();
  Object.assign(mended.object, { leads: () => true });
  expect(mended.machine.nextTimerMs()).not.toBeNull();
  mended.apply(mended.machine.timerCommand(), { timeMs: 1000 }, [wrong]);
  expect(wrong.state).toEqual(mended.state);
  expect(wrong.sql.exec("SELECT author FROM notes").toArray()).toEqual([{ author: null }]);
});

test("a leader that was replaced during a long migration need not make it again", () => {
  const [notes, old] = [new Notes(), new ClassNode(new Notes())];
  const node = deployed(followerOf(old), notes);
  const prepare = (): unknown =>
    node.machine.prepare([node.machine.timerCommand()], { index: 9, timeMs: 0, most: 1, rules: 7 });
  expect(prepare()).toEqual(prepare());
  expect(notes.migrations).toBe(1);
  // Another leader has taken a call in between, whose row the migration could change.
  old.apply(write("count"), {}, [node]);
  prepare();
  expect(notes.migrations).toBe(2);
});

test("all nodes store the bytes of any array", () => {
  const leader = new ClassNode(new Notes());
  leader.apply(write("addHalves"));
  expect(followerOf(leader).state).toEqual(leader.state);
});

test("a node whose disk is full stops at an entry, and goes on with it when there is room", () => {
  const leader = new ClassNode(new Notes());
  const full = followerOf(leader);
  full.sql.maxBytes = full.sql.databaseSize;
  leader.apply(write("add", "a".repeat(100_000)));
  const committed = leader.log.slice(full.log.length);
  const commit = (): void => {
    for (const entry of committed) full.commit(entry);
  };
  expect(commit).toThrow("disk is full");
  full.sql.maxBytes = 1_000_000;
  commit();
  expect(full.state).toEqual(leader.state);
});

test.each([false, true])(
  "a full disk under a statement of the library is no result of the method; caught: %s",
  (isCaught) => {
    const leader = new ClassNode(new Notes());
    leader.apply(write("sendLong", isCaught));
    const exec = leader.sql.exec.bind(leader.sql);
    // SQLite sometimes undoes only the statement, and the transaction goes on.
    vi.spyOn(leader.sql, "exec").mockImplementation((executed, ...bindings) => {
      if (executed.includes("INTO replicated_messages")) throw new Error("database or disk is full: SQLITE_FULL");
      return exec(executed, ...bindings);
    });
    expect(() => leader.apply(write("sendLong", isCaught))).toThrow("disk is full");
  },
);

test("a node stops where it can't store the rows of the leader", () => {
  const leader = new ClassNode(new Notes());
  const [same, other] = [followerOf(leader), followerOf(leader)];
  other.sql.exec("INSERT INTO notes VALUES (7, 'a')");
  expect(leader.apply(write("addOnce", "a"), {}, [same])).toEqual({ kind: "returned", value: "added" });
  expect(same.state).toEqual(leader.state);
  const [last] = leader.log.slice(-1);
  expect(() => last && other.commit(last)).toThrow("SQLITE_CONSTRAINT, and on the leader with success");
});

test.each([
  ["CHECK constraint failed: text <> 'disk is full': SQLITE_CONSTRAINT (extended: SQLITE_CONSTRAINT_CHECK)", false],
  ["no such column: SQLITE_FULL: SQLITE_ERROR", false],
  ["Wrong number of parameter bindings for SQL query.", false],
  ["database or disk is full: SQLITE_FULL", true],
  ["database table is locked: SQLITE_LOCKED", true],
  ["Exceeded the account's spending cap for Durable Objects.", true],
  ["Exceeded allowed rows read in Durable Objects free tier.", true],
  ["Exceeded your spending cap: SQLITE_CONSTRAINT", false],
  ["Exceeded your spending cap.", false],
  ["disk I/O error: SQLITE_IOERR (extended: SQLITE_IOERR_WRITE)", true],
])("%s: only this node fails: %s", (message, expected) => {
  expect(isStorageFailure(new Error(message))).toBe(expected);
});

test("whatever statements a method runs, undoes and survives, all nodes can repeat them", async () => {
  await fc.assert(
    fc.property(fc.array(fc.array(part, { maxLength: 4 }), { maxLength: 4 }), (calls) => {
      const [leader, other] = [new ClassNode(new Pairs()), new ClassNode(new Pairs())];
      // What SQLite remembers of earlier statements differs from node to node.
      other.sql.exec("INSERT INTO pairs VALUES (77, 'x')");
      other.sql.exec("DELETE FROM pairs");
      for (const parts of calls) {
        expect(leader.apply(write("run", parts), {}, [other])).toEqual({ kind: "returned", value: undefined });
      }
      expect(other.state).toEqual(leader.state);
    }),
    { seed: 19, numRuns: 60 },
  );
});
