/** Tests what the SQL of a class sees of its node. */

import { expect, test } from "vitest";
import { ClassNode, TestClass, write } from "../class-node.ts";
import { bySnapshot, exactRows } from "../copies.ts";

class Seen extends TestClass {
  create(): void {
    this.sql.exec("CREATE TABLE seen (id INTEGER PRIMARY KEY, text)");
    for (let id = 1; id <= 5; id += 1) this.add(id);
  }

  add(id: number): number {
    return this.sql.exec("INSERT OR IGNORE INTO seen VALUES (?, zeroblob(300))", id).rowsWritten;
  }
}

test("rowsWritten is the same while the leader sends a snapshot", () => {
  const follower = new ClassNode(new Seen(), { isEmpty: true });
  new ClassNode(new Seen(), { isEmpty: true }).apply(write("add", 1), {}, [follower]);
  // It has led no call when it begins the snapshot.
  const node = Object.assign(new ClassNode(new Seen(), { sql: follower.sql }), { index: follower.index });
  const counts: unknown[] = [];
  const copy = bySnapshot(node, new Seen(), () => {
    if (counts.length === 0) counts.push(...[5, 6].map((id) => node.apply(write("add", id))));
  });
  expect(counts).toEqual([0, 1].map((value) => ({ kind: "returned", value })));
  expect(exactRows(copy.sql)).toEqual(exactRows(node.sql));
});

class Looping extends TestClass {
  runs = 0;

  create(): void {
    this.sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, name)");
  }

  overflow(): void {
    this.runs += 1;
    for (let id = 0; id < 9; id += 1) this.sql.exec("INSERT INTO t VALUES (?, ?)", id, "x".repeat(1_000_000));
  }
}

test("the check of methods runs one that writes too much only once", () => {
  const instance = new Looping();
  const node = new ClassNode(instance);
  expect(node.apply(write("overflow"))).toMatchObject({
    error: { message: expect.stringContaining("overflow() wrote more than") as unknown },
  });
  expect([instance.runs, exactRows(node.sql)]).toEqual([1, []]);
});
