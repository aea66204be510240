/** Tests changed rows that become statements while they are read. */

import { expect, test } from "vitest";
import { ClassNode, TestClass, write } from "../class-node.ts";

const values = ["random()", "randomblob(3)", "CAST(randomblob(2) AS TEXT)", "random() / 7.0", "NULL"];

test.each([5, 100])("a follower stores the same 30,000 values in %i columns", (width) => {
  const columns = Array.from({ length: width }, (_, at) => `c${at}`);
  class Wide extends TestClass {
    create() {
      this.sql.exec(`CREATE TABLE wide (${columns.join()})`);
    }

    fill() {
      this.sql.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${30_000 / width})
        INSERT INTO wide SELECT ${columns.map((_, at) => values[at % values.length]).join()} FROM n`);
      return this.all();
    }

    rotate() {
      this.sql.exec("UPDATE wide SET c1 = randomblob(4), c4 = iif(rowid % 2, random(), c4)");
      return this.all();
    }

    all() {
      const list = columns.map((name) => `typeof(${name}) || hex(${name}) AS ${name}`);
      return Array.from(this.sql.exec(`SELECT ${list.join()} FROM wide ORDER BY rowid`), (row) => Object.values(row));
    }
  }
  const [leader, follower] = [new ClassNode(new Wide()), new ClassNode(new Wide())];
  for (const method of ["fill", "rotate"]) {
    const seen = leader.apply(write(method), {}, [follower]);
    expect(seen.kind === "returned" && seen.value).toHaveLength(30_000 / width);
    expect(follower.apply(write("all"), {}, [leader])).toEqual(seen);
  }
});

test("a migration that fills one table after another is stopped when they exceed the limit together", () => {
  let filled = 0;
  class Tables extends TestClass {
    create() {
      for (filled = 0; filled < 100; filled += 1) {
        this.sql.exec(`CREATE TABLE t${filled} (bytes); INSERT INTO t${filled} VALUES (randomblob(1000000))`);
      }
    }
  }
  const result = new ClassNode(new Tables()).apply(write("any"));
  expect(result.kind === "threw" && String(result.error)).toContain("It wrote more than 8000000 bytes");
  expect(filled).toBe(9);
});
