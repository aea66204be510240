/** Tests what the SQL of a class sees of its node. */

import * as fc from "fast-check";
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

class Binding extends TestClass {
  value: unknown;

  create(): void {
    this.sql.exec("CREATE TABLE t (v)");
  }

  add(): void {
    try {
      this.sql.exec("INSERT INTO t VALUES (?)", this.value as string);
    } catch {
      // The call fails anyway.
    }
  }
}

test("a parameter that would lose its content is refused, unless the class is wrapped", async () => {
  const lost = fc.constantFrom<unknown>({ a: 1 }, Promise.resolve(1), new Map(), new Blob([]), new Binding());
  const named = { toString: () => "named" };
  const kept = fc.constantFrom<unknown>("[object Object]", 1, null, true, new Date(0), new Uint8Array(1), named);
  const cases = fc.oneof(fc.tuple(lost, fc.constant(true)), fc.tuple(kept, fc.constant(false)));
  const property = fc.property(cases, fc.nat(2), fc.boolean(), ([value, isLost], depth, isWrapped) => {
    const instance = Object.assign(new Binding(), { value: [value, [value], [1, [value]]][depth] });
    const node = new ClassNode(instance);
    Object.assign(node.object, { isWrapped });
    const result = node.apply(write("add"));
    const isRefused = result.kind === "threw" && String(result.error).includes("Parameter 1");
    const rows = node.sql.exec("SELECT 1 FROM t").toArray().length;
    expect([isRefused, rows]).toEqual(isLost && !isWrapped ? [true, 0] : [false, 1]);
  });
  await fc.assert(property, { seed: 1, numRuns: 60 });
});
