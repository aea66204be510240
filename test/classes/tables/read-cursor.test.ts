/** Tests statements that write, and return more than fits into memory. */

import { expect, test } from "vitest";
import { ClassNode, TestClass, write } from "../class-node.ts";
import { ReadCursor } from "../../../src/support/sql/read-cursor.ts";

class Files extends TestClass {
  create() {
    this.sql.exec("CREATE TABLE files (id INTEGER PRIMARY KEY)");
    for (let id = 1; id <= 40; id += 1) this.sql.exec("INSERT INTO files VALUES (?)", id);
  }

  twice(readsBetween: boolean) {
    const update = "UPDATE files SET id = id RETURNING '€' || hex(zeroblob(150000))";
    const first = this.sql.exec(update);
    if (readsBetween) first.toArray();
    return this.sql.exec(update).toArray().length;
  }

  drain(most: number) {
    const rows = this.sql.exec("DELETE FROM files RETURNING zeroblob(1000000)")[Symbol.iterator]();
    let read = 0;
    while (read < most && rows.next().done !== true) read += 1;
    return [read, this.sql.exec("SELECT 1 FROM files").toArray().length];
  }
}

test("a row beyond the limit throws, and a method that reads fewer has its whole effect", () => {
  const node = new ClassNode(new Files());
  const refused = node.apply(write("drain", 33));
  expect(refused.kind === "threw" && String(refused.error)).toContain("can return at most 32000000 bytes");
  expect(node.apply(write("drain", 32))).toEqual({ kind: "returned", value: [32, 0] });
});

test("the statements of a call share the limit until their rows are read", () => {
  const node = new ClassNode(new Files());
  expect([false, true].map((reads) => node.apply(write("twice", reads)).kind)).toEqual(["threw", "returned"]);
});

test("close() frees the unread rows, and leaves a cursor of an older runtime to the end of the call", () => {
  const older = { columnNames: ["id"], rowsWritten: 0, raw: () => [[1], [2], [3]].values() };
  const unread = { bytes: 0 };
  const cursor = new ReadCursor(older as never, unread, 1);
  cursor.onEnd = () => expect.unreachable("the statement is still open");
  expect(unread.bytes).toBeGreaterThan(0);
  cursor.close();
  expect([cursor.toArray(), unread.bytes]).toEqual([[], 0]);
});
