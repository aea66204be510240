/** Tests that an FTS5 table with its own rows does on all nodes what it does in one plain SQLite. */

import { expect, test } from "vitest";
import { TableCopy } from "../../../src/classes/transfer/table-copy.ts";
import { importMethod } from "../../../src/classes/transfer/table-import.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { Random } from "../../simulation/core/random.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";
import { bySnapshot } from "../copies.ts";
import { drawSearchWrite, searchMigrations, searchQueries, searchSchema } from "../search-sql.ts";

function perform(sql: Sql, statements: readonly string[]): readonly unknown[] {
  return statements.map((statement) => {
    try {
      return sql.exec(statement).toArray();
    } catch (error) {
      if (!String(error).includes("constraint failed")) throw error;
      return "refused";
    }
  });
}

class Searched extends TestClass {
  private readonly migration: readonly string[];

  constructor(migration: readonly string[] = []) {
    super();
    this.migration = migration;
  }

  create(): void {
    perform(this.sql, searchSchema);
  }

  override migrate(): void {
    perform(this.sql, this.migration);
  }

  run(statements: readonly string[]): readonly unknown[] {
    return perform(this.sql, statements);
  }
}

const newNode = (): ClassNode => new ClassNode(new Searched());

function newPlain(): NodeSql {
  const plain = new NodeSql();
  perform(plain, searchSchema);
  return plain;
}

/** Makes one call on the first node. Compares what it sees, and then what each node has. */
function expectSame(plain: Sql, nodes: readonly ClassNode[], writes: readonly string[]): void {
  const statements = [...writes, ...searchQueries];
  const result = nodes[0]!.apply(write("run", statements), {}, nodes.slice(1));
  expect(result).toMatchObject({ value: perform(plain, statements) });
  for (const { sql } of nodes) {
    expect(perform(sql, searchQueries)).toEqual(perform(plain, searchQueries));
    sql.exec("INSERT INTO docs (docs, rank) VALUES ('integrity-check', 1)");
  }
}

test.each([1, 2, 3])(
  "all nodes find what a plain SQLite finds, through snapshots and changes of leader: seed %i",
  (seed) => {
    const [random, plain, nodes] = [new Random(seed), newPlain(), [newNode(), newNode()]];
    for (let call = 1; call <= 75; call += 1) {
      expectSame(
        plain,
        nodes,
        Array.from({ length: 1 + random.below(4) }, () => drawSearchWrite(random)),
      );
      if (call % 25 === 0) nodes[1] = bySnapshot(nodes[0]!, new Searched(), undefined, newNode());
      if (random.chance(0.3)) nodes.reverse();
    }
    expect(nodes[1]!.state).toEqual(nodes[0]!.state);
  },
);

test("digests are equal after a snapshot, and differ if one node has another row", () => {
  const digestOf = ({ machine }: ClassNode): string => machine.digest("", 1_000_000).value;
  const leader = newNode();
  leader.apply(write("run", ["INSERT INTO docs (body) VALUES ('tea')", "DELETE FROM docs WHERE rowid = 1"]));
  const follower = bySnapshot(leader, new Searched(), undefined, newNode());
  expect(digestOf(follower)).toBe(digestOf(leader));
  follower.sql.exec("UPDATE docs_raft_rows SET body = 'fox'");
  expect(digestOf(follower)).not.toBe(digestOf(leader));
});

test("last_insert_rowid() and changes() are those of the FTS5 table", () => {
  const counts = "SELECT last_insert_rowid(), changes()";
  const writes = [
    "INSERT INTO docs (body) VALUES ('a'), ('b')",
    "REPLACE INTO docs (rowid) VALUES (2)",
    "DELETE FROM docs",
  ];
  const statements = writes.flatMap((one) => [one, counts]);
  expect(newNode().apply(write("run", statements))).toMatchObject({ value: perform(newPlain(), statements) });
});

test.each(Object.entries(searchMigrations))("a table and its triggers work after it was %s", (_, migration) => {
  const [random, plain] = [new Random(1), newPlain()];
  const nodes = [newNode(), newNode()].map(({ sql }) => new ClassNode(new Searched(migration), { sql, version: 2 }));
  perform(plain, migration);
  for (let call = 0; call < 40; call += 1) expectSame(plain, nodes, [drawSearchWrite(random)]);
  expect(nodes[1]!.machine.tables.filter((name) => name.endsWith("_raft_rows"))).toEqual(["docs_raft_rows"]);
});

test("a migration fills a table with more rows than the log could take", () => {
  const migration = [
    `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 12000)
      INSERT INTO docs SELECT 'n' || i, '', zeroblob(700) FROM n`,
  ];
  const { sql } = newNode();
  const node = new ClassNode(new Searched(migration), { sql, version: 2 });
  expect(node.apply(write("run", ["SELECT rowid FROM docs('n11999')"]))).toMatchObject({
    value: [[{ rowid: 12_000 }]],
  });
});

test("a move brings the rows of a plain table in pages, and then their changes", async () => {
  const [plain, nodes] = [newPlain(), [newNode(), newNode()]];
  for (let row = 0; row < 50; row += 1) plain.exec("INSERT INTO docs VALUES ('tea', ?, ?)", row, "x".repeat(10_000));
  const copy = new TableCopy(plain, 1, (page) => {
    expect(nodes[0]!.apply(write(importMethod, page), {}, nodes.slice(1))).toMatchObject({ value: 1 });
    return Promise.resolve();
  });
  expect(await copy.update()).toBeGreaterThan(3);
  plain.exec("DELETE FROM docs WHERE rowid = 30");
  expect(await copy.update()).toBe(1);
  expectSame(plain, nodes, []);
});
