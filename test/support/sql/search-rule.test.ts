/** Tests that a search finds what it finds in one plain SQLite, on every node and in every copy. */

import { expect, test } from "vitest";
import { TableCopy } from "../../../src/classes/transfer/table-copy.ts";
import { importMethod } from "../../../src/classes/transfer/table-import.ts";
import { MachineSnapshots } from "../../../src/machines/snapshot/machine-snapshots.ts";
import { simpleConfiguration } from "../../../src/raft/configuration.ts";
import { withQuietTrigger } from "../../../src/classes/tables/fence.ts";
import { IndexedRows } from "../../../src/support/sql/indexed-rows.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { readStatements } from "../../../src/support/sql/statement.ts";
import { ClassNode, TestClass, write } from "../../classes/class-node.ts";
import { bySnapshot } from "../../classes/copies.ts";
import { Random } from "../../simulation/core/random.ts";
import { extent } from "../../harness/extent.ts";
import { drawIndexingProgram, drawPostWrite, postSearches } from "../../harness/indexing-programs.ts";
import { NodeSql } from "../../harness/node-sql.ts";

const perform = (sql: Sql, statements: readonly string[]): unknown[] =>
  statements.map((one) => sql.exec(one).toArray());
const found = (sql: Sql): unknown[] => perform(sql, postSearches);
const drawWrites = (random: Random, length: number): string[] => Array.from({ length }, () => drawPostWrite(random));
const seeds = Array.from({ length: extent({ share: 25, all: 200 }) }, (_, at) => at + 1);

class Blog extends TestClass {
  private readonly program: readonly string[];

  constructor(program: readonly string[]) {
    super();
    this.program = program;
  }

  create(): void {
    perform(this.sql, this.program);
  }

  override migrate(): void {
    this.sql.exec("CREATE TABLE later (id)");
  }

  run(statements: readonly string[]): unknown[] {
    return perform(this.sql, statements);
  }
}

function plainWith(statements: readonly string[]): NodeSql {
  const sql = new NodeSql();
  perform(sql, statements);
  return sql;
}

/** Returns the database of a state machine that has received a snapshot of this one. */
function machineCopyOf(sql: NodeSql): NodeSql {
  const snapshot = { index: 7, term: 2, timeMs: 1000, configuration: simpleConfiguration(["n1", "n2"]) };
  const copy = new NodeSql();
  const storeOf = (one: NodeSql) => new MachineSnapshots(one, (work) => one.transaction(work), expect.unreachable);
  const [from, to] = [storeOf(sql), storeOf(copy)];
  from.openCut("cut", "n2", snapshot);
  to.beginStaging("cut", snapshot);
  for (let isDone = false; !isDone; from.advanceCut(0)) {
    const page = from.readCut(300);
    to.stage(page, 0);
    isDone = page.done;
  }
  to.installStaging();
  from.closeCut();
  return copy;
}

test.each(seeds)(
  "the nodes of a class have its index after a move, a snapshot and a migration: seed %i",
  async (seed) => {
    const random = new Random(seed);
    const program = drawIndexingProgram(random);
    const plain = plainWith([...program, ...drawWrites(random, 12)]);
    let nodes = [new ClassNode(new Blog(program)), new ClassNode(new Blog(program))];
    const copy = new TableCopy(plain, 1, (page) => {
      expect(nodes[0]!.apply(write(importMethod, page), {}, nodes.slice(1))).toMatchObject({ value: 1 });
      return Promise.resolve();
    });
    await copy.update();
    for (let call = 0; call < 12; call += 1) {
      if (call === 4) nodes = [bySnapshot(nodes[0]!, new Blog(program)), nodes[0]!];
      if (call === 8) {
        nodes = nodes.map(({ sql, index }) =>
          Object.assign(new ClassNode(new Blog(program), { sql, version: 2 }), { index }),
        );
      }
      for (const { sql } of nodes) expect(found(sql)).toEqual(found(plain));
      const statements = [...drawWrites(random, 3), ...postSearches];
      expect(nodes[0]!.apply(write("run", statements), {}, nodes.slice(1))).toMatchObject({
        value: perform(plain, statements),
      });
    }
  },
);

test.each(seeds)("a snapshot and a dump of a state machine have its index: seed %i", (seed) => {
  const random = new Random(seed);
  const plain = plainWith([...drawIndexingProgram(random), ...drawWrites(random, 20)]);
  const copy = machineCopyOf(plain);
  for (const statement of ["SELECT 1", ...drawWrites(random, 10)]) {
    for (const sql of [plain, copy]) sql.exec(statement).toArray();
    expect(found(copy)).toEqual(found(plain));
  }
  perform(
    copy,
    IndexedRows.of(copy).flatMap(({ script }) => script),
  );
  expect(found(copy)).toEqual(found(plain));
});

const tables = [
  "CREATE TABLE banned (title)",
  "CREATE TABLE posts (id INTEGER PRIMARY KEY, title, body, hidden)",
  "CREATE VIRTUAL TABLE search USING fts5(title, body, content = posts, content_rowid = id)",
];
const add = "INSERT INTO search (rowid, title, body) VALUES (new.id, new.title, new.body);";
const remove = "INSERT INTO search (search, rowid, title, body) VALUES ('delete', old.id, old.title, old.body);";
const posts = "INSERT INTO posts VALUES (1, 'red', 'tea', 0), (2, 'fox', 'tea', 0)";
const triggers = (...all: string[]): string[] => all.map((one, at) => `CREATE TRIGGER keeps_${at} ${one}`);

test.each(
  [
    triggers(
      `AFTER INSERT ON posts BEGIN ${add} END`,
      `AFTER UPDATE OF hidden ON posts WHEN new.hidden BEGIN ${remove} END`,
    ),
    triggers(`AFTER UPDATE ON posts WHEN new.hidden AND NOT old.hidden BEGIN ${add} END`),
    triggers(
      "AFTER INSERT ON posts BEGIN INSERT INTO search (rowid, body) SELECT id, p.body FROM posts p WHERE id = new.id AND title <> 'fox'; END",
    ),
  ].map((one) => [one]),
)("a class has the index of %j", (own) => {
  const writes = [posts, "UPDATE posts SET hidden = 1 WHERE id = 2"];
  const node = new ClassNode(new Blog([...tables, ...own]));
  for (const one of writes) node.apply(write("run", [one]));
  expect(found(node.sql)).toEqual(found(plainWith([...tables, ...own, ...writes])));
});

const inexact = [
  `AFTER INSERT ON posts WHEN new.title NOT IN banned BEGIN ${add} END`,
  `AFTER INSERT ON posts WHEN new.id < unixepoch() % 2 BEGIN ${add} END`,
  `AFTER INSERT ON posts BEGIN SELECT RAISE(IGNORE) WHERE new.id = 2; ${add} END`,
  `AFTER UPDATE OF hidden ON posts BEGIN ${remove} END`,
  "AFTER INSERT ON banned BEGIN DELETE FROM search WHERE title = new.title; END",
];

test.each(inexact)("a class can't define a trigger %s, but one that has it goes on", (trigger) => {
  const [text = "", adding = ""] = triggers(trigger, `AFTER INSERT ON posts BEGIN ${add} END`);
  const refused = new ClassNode(new Blog([...tables, text, adding])).apply(write("run", [])) as {
    readonly error?: unknown;
  };
  expect(String(refused.error)).toMatch(/trigger keeps_0 .* Leave out the option content/);
  const { sql } = new ClassNode(new Blog([...tables, adding]));
  sql.exec(withQuietTrigger(readStatements(text)[0]!));
  const stored = new ClassNode(new Blog(tables), { sql, version: 2 });
  expect(stored.apply(write("run", [posts, "SELECT id FROM later"]))).toMatchObject({ value: [[], []] });
});

test("a class that was stored with all rows in its index opens with its own, even if a trigger fails for one", () => {
  const node = new ClassNode(new Blog(tables));
  node.apply(write("run", [`INSERT INTO posts VALUES (1, '1', 'tea', 0), (2, '0', 'tea', 0), (3, '{', 'tea', 0)`]));
  node.sql.exec(
    withQuietTrigger(readStatements(triggers(`AFTER INSERT ON posts WHEN new.title ->> '$' BEGIN ${add} END`)[0]!)[0]!),
  );
  const { sql } = new ClassNode(new Blog(tables), { sql: node.sql });
  expect(sql.exec("SELECT rowid FROM search('tea')").toArray()).toEqual([{ rowid: 1 }]);
});

test.each([
  ["code", ["INSERT INTO search (rowid, title, body) VALUES (1, 'red', 'tea')"], [posts]],
  ["another table", [posts, "DELETE FROM banned"], ["INSERT INTO banned VALUES ('fox')", ...triggers(inexact[0]!)]],
  [
    "a text that has become invalid",
    [posts.replace("'red'", "'1'").replace("'fox'", "'2'"), "UPDATE posts SET title = '{'"],
    triggers(`AFTER INSERT ON posts BEGIN ${add.replace("new.title", "json(new.title)")} END`),
  ],
])("a snapshot of a state machine has the rows of an index that depends on %s", (_, writes, before) => {
  const plain = plainWith([...tables, ...before, ...writes]);
  expect(found(machineCopyOf(plain))).toEqual(found(plain));
});
