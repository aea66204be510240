/** Tests the check for methods that differ from node to node. */

import { expect, test } from "vitest";
import { ClassNode, TestClass, write } from "../class-node.ts";

let outside = 0;

/** Makes the usual mistakes, and some things that look like one. */
class Sloppy extends TestClass {
  private count = 0;
  private readonly known = new Map<string, number>();

  create(): void {
    this.sql.exec("CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL)");
  }

  field(): void {
    this.count += 1;
    this.note(`call ${this.count}`);
  }

  variable(): number {
    outside += 1;
    return outside;
  }

  memory(): void {
    if (!this.known.has("a")) this.note("a");
    this.known.set("a", 1);
  }

  chance(list: string[]): string {
    list.push("x");
    this.note(`${Math.random()} ${crypto.randomUUID()} ${Date.now()} ${list.join()}`);
    const { parts, command } = this.scope;
    if (command === undefined) throw new Error("no command");
    parts.schedules.add(1000, "note", [new Map([["a", 1]])], command);
    return parts.effects.add({ queue: "Q", message: "a" }, command);
  }

  dated(): void {
    const start = new Date();
    while (new Date() <= start);
    this.note(start.toISOString());
  }

  fail(): void {
    this.note("half");
    throw new RangeError("no");
  }

  note(text: string): void {
    this.sql.exec("INSERT INTO notes (text) VALUES (?)", text);
  }
}

const node = (): ClassNode => new ClassNode(new Sloppy(), { checksMethods: true });
const notesOf = ({ sql }: ClassNode): unknown[] => sql.exec("SELECT text FROM notes").toArray();

test.each(["field", "variable", "memory"])("%s() differs, is named, and has no effect", (method) => {
  const one = node();
  const result = one.apply(write(method));
  expect(result).toMatchObject({
    error: { message: expect.stringContaining(`${method}() is not deterministic`) as string },
  });
  expect(notesOf(one)).toEqual([]);
});

test("the message shows what differed", () => {
  const { error } = node().apply(write("field")) as { readonly error: Error };
  expect(error.message).toContain('1. INSERT INTO notes (text) VALUES (?) with "call 1" 2. INSERT');
});

test("ordinary methods do what they do without the check", () => {
  const one = node();
  const other = new ClassNode(new Sloppy());
  const commands = [write("chance", ["a"]), write("fail"), write("note", "b"), write("unknown")];
  for (const command of commands) expect(one.apply(command)).toEqual(other.apply(command));
  expect(one.state).toEqual(other.state);
  expect(notesOf(one)).toHaveLength(2);
});

test("a clock that advances between the runs is not a difference", () => {
  expect(node().apply(write("dated"))).toMatchObject({ kind: "returned" });
});
