/** Tests that all nodes get the rows that one plain SQLite would have. */

import { expect, test, vi } from "vitest";
import { DefinedSnapshots } from "../../../src/node/snapshot/defined-snapshots.ts";
import { simpleConfiguration } from "../../../src/raft/configuration.ts";
import { shareRowids } from "../../../src/classes/earlier-releases/common-rowids.ts";
import { readWatchedSchema } from "../../../src/classes/tables/watched-schema.ts";
import { exportRanges } from "../../../src/classes/transfer/table-export.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { Random } from "../../simulation/core/random.ts";
import { extent } from "../../harness/extent.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";
import { bySnapshot, exactRows } from "../copies.ts";
import { drawStatement, ordinarySchema } from "../ordinary-sql.ts";

/** Runs the statements, and goes on after each error. A list is a transaction that is undone. */
function perform(
  sql: Sql,
  attempt: (work: () => void) => void,
  steps: readonly (string | readonly string[])[],
): readonly string[] {
  return steps.map((step) => {
    try {
      if (typeof step === "string") sql.exec(step).toArray();
      else {
        attempt(() => {
          perform(sql, attempt, step);
          throw new Error("undo");
        });
      }
      return "done";
    } catch (error) {
      return String(error);
    }
  });
}

class Any extends TestClass {
  private readonly versions: readonly (readonly string[])[];

  constructor(...versions: readonly (readonly string[])[]) {
    super();
    this.versions = versions;
  }

  create(): void {
    this.migrate(0);
  }

  override migrate(from: number): void {
    for (const statement of this.versions[from] ?? []) this.sql.exec(statement);
  }

  run(...steps: readonly (string | readonly string[])[]): readonly string[] {
    return perform(this.sql, this.scope.attempt, steps);
  }

  select(statement: string): unknown {
    return this.sql.exec(statement).toArray();
  }
}

const failureOf = (...statements: readonly string[]): string =>
  String((new ClassNode(new Any(statements)).apply(write("run")) as { readonly error?: unknown }).error);

const seeds = Array.from({ length: extent({ share: 4, all: 16 }) }, (_, at) => at + 1);

test.each(seeds)(
  "nodes have the rows of a plain SQLite, also through snapshots and changes of leader: seed %i",
  (seed) => {
    const random = new Random(seed);
    const draw = (): string => drawStatement((count) => random.below(count));
    const plain = new NodeSql();
    for (const statement of ordinarySchema) plain.exec(statement);
    let [leader, other] = [new ClassNode(new Any(ordinarySchema)), new ClassNode(new Any(ordinarySchema))];
    const call = (others: readonly ClassNode[]): void => {
      const steps = Array.from({ length: 1 + random.below(5) }, () => (random.chance(0.1) ? [draw(), draw()] : draw()));
      const value = plain.transaction(() => perform(plain, (work) => plain.transaction(work), steps));
      expect([steps, leader.apply(write("run", ...steps), {}, others)]).toEqual([steps, { kind: "returned", value }]);
    };
    for (let round = 0; round < 2; round += 1) {
      for (let count = 0; count < 25; count += 1) call([other]);
      for (const node of [leader, other]) expect(exactRows(node.sql)).toEqual(exactRows(plain));
      let left = 10;
      const meanwhile = (): void => void ((left -= 1) > 0 && call([]));
      [leader, other] = [bySnapshot(leader, new Any(ordinarySchema), meanwhile, other), leader];
      for (const node of [leader, other]) {
        expect(exactRows(node.sql)).toEqual(exactRows(plain));
        node.sql.exec("INSERT INTO search (search, rank) VALUES ('integrity-check', 1)");
      }
    }
  },
);

test("what SQL draws or reads from the clock is stored as the caller has seen it", () => {
  const schema = [
    "CREATE TABLE t (id DEFAULT (hex(randomblob(8))) PRIMARY KEY, n, at DEFAULT (strftime('%f')))",
    "CREATE TABLE log (n)",
    "CREATE TRIGGER logs AFTER INSERT ON t BEGIN INSERT INTO log VALUES (random()); END",
    "INSERT INTO t (n) VALUES (random() % 1000000)",
  ];
  const [leader, other] = [
    new ClassNode(new Any(schema), { isEmpty: true }),
    new ClassNode(new Any(schema), { isEmpty: true }),
  ];
  const { value } = leader.apply(write("select", "INSERT INTO t (n) VALUES (random() % 1000000) RETURNING *"), {}, [
    other,
  ]) as { value: unknown };
  expect(other.sql.exec("SELECT * FROM t WHERE rowid = 2").toArray()).toEqual(value);
  expect(exactRows(other.sql)).toEqual(exactRows(leader.sql));
  expect(exactRows(other.sql)).toHaveLength(4);
});

test.each([
  ["(id INTEGER PRIMARY KEY, v)", "abs(random()) % 3"],
  ["(id INTEGER PRIMARY KEY, v UNIQUE)", "abs(random()) % 3"],
  ["(id REAL PRIMARY KEY DEFAULT 9007199254740993, v) WITHOUT ROWID", "NULL"],
])("all nodes replace a row of %s by the key %s, which a trigger sees differently", (definition, key) => {
  const [leader, other] = [0, 1].map(() => new ClassNode(new Any([`CREATE TABLE t ${definition}`]))) as [
    ClassNode,
    ClassNode,
  ];
  for (let v = 0; v < 40; v += 1) {
    const replace = write("select", `REPLACE INTO t VALUES (${key}, ${v}) RETURNING v`);
    expect(leader.apply(replace, {}, [other])).toEqual({ kind: "returned", value: [{ v }] });
    expect(other.sql.exec("SELECT max(v) AS v FROM t").toArray()).toEqual([{ v }]);
  }
});

test("a key with another collation than its column and an index finds only its own row", () => {
  const schema = [
    "CREATE TABLE t (a TEXT COLLATE NOCASE, PRIMARY KEY (a COLLATE BINARY)) WITHOUT ROWID",
    "CREATE INDEX t_a ON t (a)",
  ];
  const [leader, other] = [new ClassNode(new Any(schema)), new ClassNode(new Any(schema))];
  for (const key of ["b", "B"]) leader.apply(write("select", `INSERT INTO t VALUES ('${key}')`), {}, [other]);
  expect(exactRows(other.sql)).toHaveLength(2);
});

test("a deferred foreign key fails the call that leaves it violated", () => {
  const schema = [
    "CREATE TABLE a (id INTEGER PRIMARY KEY)",
    "CREATE TABLE b (a REFERENCES a DEFERRABLE INITIALLY DEFERRED)",
  ];
  const node = new ClassNode(new Any(schema));
  expect(node.apply(write("run", "INSERT INTO b VALUES (1)", "INSERT INTO a VALUES (1)"))).toEqual({
    kind: "returned",
    value: ["done", "done"],
  });
  expect(node.apply(write("run", "DELETE FROM a"))).toMatchObject({
    error: { message: expect.stringContaining("FOREIGN KEY") as string },
  });
  expect(exactRows(node.sql)).toHaveLength(2);
});

test("a row that has long lacked its parent holds up no call or migration", () => {
  const first = [
    "CREATE TABLE a (id INTEGER PRIMARY KEY)",
    "CREATE TABLE b (a REFERENCES a DEFERRABLE INITIALLY DEFERRED)",
    "PRAGMA foreign_keys = OFF",
    "INSERT INTO b VALUES (99)",
  ];
  const { sql } = new ClassNode(new Any(first));
  const failure = { error: { message: expect.stringContaining("FOREIGN KEY") as string } };
  const deployed = (statement: string): ClassNode => new ClassNode(new Any(first, [statement]), { version: 2, sql });
  expect(deployed("INSERT INTO b VALUES (2)").apply(write("run"))).toMatchObject(failure);
  const node = deployed("INSERT INTO a VALUES (1)");
  node.index = 9;
  expect(node.apply(write("run", "INSERT INTO b VALUES (1)"))).toMatchObject({ value: ["done"] });
  expect(node.apply(write("run", "INSERT INTO b VALUES (2)"))).toMatchObject(failure);
});

test("a migration rebuilds a table that is larger than the log takes, and a call can change all its rows", () => {
  const first = ["CREATE TABLE t (id INTEGER PRIMARY KEY, text, at DEFAULT CURRENT_TIMESTAMP)"];
  const second = [
    "CREATE TABLE next (id INTEGER PRIMARY KEY, text, at DEFAULT CURRENT_TIMESTAMP, note)",
    "INSERT INTO next (id, text, at) SELECT id, text, at FROM t",
    "DROP TABLE t",
    "ALTER TABLE next RENAME TO t",
    "UPDATE t SET note = random() % 1000",
  ];
  const [one, two] = [new ClassNode(new Any(first)), new ClassNode(new Any(first))];
  for (let count = 0; count < 9; count += 1) {
    one.apply(write("run", "INSERT INTO t (text) VALUES (hex(zeroblob(480000)))"), {}, [two]);
  }
  const deployed = ({ sql }: ClassNode): ClassNode => new ClassNode(new Any(first, second), { version: 2, sql });
  const [leader, other] = [deployed(one), deployed(two)];
  leader.index = one.index;
  expect(leader.apply(write("run", "UPDATE t SET text = text || length(strftime('%w', at))"), {}, [other])).toEqual({
    kind: "returned",
    value: ["done"],
  });
  for (const value of [
    "random()",
    "date()",
    "date('NOW')",
    "strftime('%s')",
    "(SELECT count(*) FROM t JOIN raft_watch_last)",
  ]) {
    expect(leader.apply(write("run", `UPDATE t SET text = text || ${value}`), {}, [other])).toMatchObject({
      error: { name: "RangeError" },
    });
  }
  const rows = ({ sql }: ClassNode): unknown[] =>
    sql.exec("SELECT id, length(text) AS length, at, note FROM t").toArray();
  expect(rows(other)).toEqual(rows(leader));
  expect(rows(other)).toMatchObject(Array.from({ length: 9 }, () => ({ length: 960_001 })));
});

test.each([
  ["date(at)", "'Now'"],
  ["strftime('%f', at, '+1 day')", "'subsec'"],
  ["timediff(?, date(at))", "x'6e6f77'"],
  ["unixepoch(ifnull(at, 'n' || 'ow'))", "NULL"],
])("more rows than the log takes can be computed from %s, unless that reads the clock", (value, now) => {
  class Dated extends Any {
    update(): void {
      const bindings = value.includes("?") ? ["2030-01-01", 0] : [0];
      this.sql.exec(`UPDATE t SET seen = ${value}, text = text || 'x' WHERE rowid > ?`, ...bindings);
    }
  }
  const schema = ["CREATE TABLE t (at, seen, text)"];
  const [leader, other] = [new ClassNode(new Dated(schema)), new ClassNode(new Dated(schema))];
  const fill = `${series(5)} INSERT INTO t SELECT '2020-02-02', 0, hex(zeroblob(900000)) FROM s`;
  leader.apply(write("run", fill), {}, [other]);
  expect(leader.apply(write("update"), {}, [other])).toMatchObject({ kind: "returned" });
  const wrong = `SELECT 1 FROM t WHERE seen IS NOT ${value.replace("?", "'2030-01-01'")}`;
  expect(other.sql.exec(wrong).toArray()).toEqual([]);
  leader.apply(write("run", `UPDATE t SET at = ${now} WHERE rowid = 5`), {}, [other]);
  const rows = exactRows(leader.sql);
  expect(leader.apply(write("update"), {}, [other])).toMatchObject({
    error: { name: "RangeError", message: expect.stringContaining("8000000 bytes") as string },
  });
  expect(exactRows(other.sql)).toEqual(rows);
});

test("a class can drop a column while its node sends a snapshot", () => {
  const first = ["CREATE TABLE t (id INTEGER PRIMARY KEY, old)", "INSERT INTO t VALUES (1, 1)"];
  const node = new ClassNode(new Any(first, ["ALTER TABLE t DROP COLUMN old"]), {
    version: 2,
    sql: new ClassNode(new Any(first)).sql,
  });
  new DefinedSnapshots(node.sql).openCut("cut", "n2", {} as never, node.machine.tables);
  const [entries = []] = node.machine.prepare([write("run")], {
    index: 9,
    timeMs: 0,
    most: 1,
    rules: node.machine.rules,
  });
  expect(node.machine.changesTables(entries.map((command) => ({ index: 9, term: 1, timeMs: 0, command })))).toBe(true);
  expect(node.sql.exec("SELECT 1 FROM sqlite_schema WHERE name = 'raft_cut_t_before_update'").toArray()).toHaveLength(
    1,
  );
});

test("a class finds only its own tables in the schema", () => {
  const node = new ClassNode(new Any(["CREATE TABLE t (a)"]));
  for (const select of [
    "SELECT sqlite_master.name FROM sqlite_master ORDER BY rowid",
    "SELECT name FROM sqlite_master ORDER BY _rowid_, oid",
    'SELECT name FROM"main".sqlite_schema',
    "SELECT main.sqlite_master.name FROM main . sqlite_master",
    "WITH s AS (SELECT name FROM sqlite_master) SELECT * FROM s",
    "WITH RECURSIVE s AS (SELECT name FROM sqlite_schema UNION SELECT name FROM s) SELECT * FROM s",
    "INSERT INTO t SELECT name FROM sqlite_master RETURNING a AS name",
  ]) {
    expect(node.apply(write("select", select))).toEqual({ kind: "returned", value: [{ name: "t" }] });
  }
  for (const list of [
    "PRAGMA main.table_list",
    "SELECT name FROM pragma_table_list() WHERE schema = 'main'",
    "SELECT l.name FROM pragma_table_list l WHERE schema = 'main'",
    "SELECT pragma_table_list.name FROM pragma_table_list WHERE schema = 'main'",
  ]) {
    const { value } = node.apply(write("select", list)) as { value: { name: string }[] };
    expect(value.map(({ name }) => name).toSorted()).toEqual(["sqlite_schema", "t"]);
  }
});

test.each([
  ["CREATE TABLE raft_log (a)", "belongs to the node"],
  ["PRAGMA case_sensitive_like = ON", "would reach one node only"],
  ["CREATE TABLE t (a UNIQUE ON CONFLICT ROLLBACK)", "would undo other calls"],
  ["CREATE TABLE t (a CHECK (a < CURRENT_TIMESTAMP))", "could fail on another node"],
  ["CREATE TABLE t AS SELECT random()", "could compute other rows"],
  ["CREATE TABLE t AS SELECT CAST(1 AS REAL) AS a UNION ALL SELECT 2", "would be integers on other nodes"],
  ["CREATE TABLE t (a REFERENCES missing)", "can't be copied to other nodes"],
  ["CREATE TABLE t (a, PRIMARY KEY (a, a COLLATE NOCASE)) WITHOUT ROWID", "has a column twice"],
  ["CREATE TABLE t (rowid, oid, _rowid_)", "all three names"],
])("a class learns at once that it can't have %s", (statement, reason) => {
  expect(failureOf(statement)).toMatch(new RegExp(`onCreate\\(\\) failed: .*${reason}`));
});

test.each([
  ["CREATE TABLE t (a CHECK (a < CURRENT_TIMESTAMP))", "could fail on another node"],
  ['CREATE TABLE main."T" (a CHECK (a < "current_timestamp"()))', "could fail on another node"],
  ["CREATE TABLE t (a); ALTER TABLE t ADD b CHECK (random() > 0)", "could fail on another node"],
  ["CREATE TABLE t (a, PRIMARY KEY (a, a COLLATE NOCASE)) WITHOUT ROWID", "has a column twice"],
  ["CREATE TABLE t AS SELECT 1 id, 2 id, 3 id, 4 id, 5 id, 6 ID", "more than five columns id"],
  ["CREATE VIEW v AS SELECT 0, 0, 0, 0, 0, 0; CREATE TABLE t AS SELECT * FROM v", "more than five columns 0"],
])("a migration can't even have for a moment: %s", (statement, reason) => {
  expect(failureOf(statement, "DROP TABLE t")).toContain(reason);
});

test("a table can be created from five columns of one name", () => {
  expect(failureOf("CREATE TABLE t AS SELECT 1 id, 2 id, 3 id, 4 id, 5 id")).toBe("undefined");
});

test.each([
  "UPDATE keyed SET v = 7.0",
  "UPDATE keyed SET rowid = 5",
  "UPDATE loose SET v = 8",
  "UPDATE loose SET rowid = 5",
])("a digest shows that a node differs by %s", (change) => {
  const tables = ["CREATE TABLE keyed (k TEXT PRIMARY KEY, v)", "CREATE TABLE loose (v)"];
  const rows = ["INSERT INTO keyed VALUES ('a', 7)", "INSERT INTO loose VALUES (7)"];
  const { machine, sql } = new ClassNode(new Any([...tables, ...rows]));
  const before = machine.digest("", 100);
  sql.exec(change);
  expect(machine.digest("", 100).value).not.toBe(before.value);
});

test("a digest comes to its end in a table whose keys no number can tell apart", () => {
  const fill =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300) INSERT INTO t SELECT (1 << 62) + i FROM n";
  const { machine } = new ClassNode(new Any(["CREATE TABLE t (id INTEGER PRIMARY KEY)", fill]));
  let part = machine.digest("", 20);
  for (let left = 100; left > 0 && part.next !== ""; left -= 1) part = machine.digest(part.next, 20);
  expect(part.next).toBe("");
});

const series = (count: number): string =>
  `WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < ${count})`;
const family = (action: string): readonly string[] => [
  `CREATE TABLE users (id INTEGER PRIMARY KEY, name, boss REFERENCES users ${action})`,
  `CREATE TABLE posts (author REFERENCES users ${action})`,
  "CREATE TABLE log (what)",
  "CREATE TRIGGER logs AFTER DELETE ON posts BEGIN INSERT INTO log VALUES (OLD.author); END",
  "INSERT INTO users VALUES (1, 'ann', NULL), (2, 'bob', 1)",
  "INSERT INTO posts VALUES (1), (2)",
];
const rebuild = [
  "CREATE TABLE next (id INTEGER PRIMARY KEY, name NOT NULL)",
  "INSERT INTO next SELECT id, name FROM users",
  "DROP TABLE users",
  "ALTER TABLE next RENAME TO users",
];
const legacy = (...statements: readonly string[]): readonly string[] => [
  "CREATE TABLE t (a)",
  "CREATE VIEW v AS SELECT * FROM t",
  "CREATE TRIGGER adds INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (NEW.a); END",
  "PRAGMA legacy_alter_table = ON",
  ...statements,
];

test.each<[string, readonly string[], readonly string[]]>([
  ...["", "ON DELETE CASCADE", "ON DELETE SET NULL", "ON DELETE RESTRICT"].map(
    (action): [string, string[], string[]] => [
      `a table that is rebuilt without foreign keys ${action}`,
      [...family(action), "PRAGMA foreign_keys=OFF", ...rebuild, "PRAGMA foreign_keys=ON"],
      ["INSERT INTO posts VALUES (3)", "DELETE FROM users WHERE id = 2"],
    ],
  ),
  [
    "writes without foreign keys",
    [
      ...family("ON DELETE CASCADE ON UPDATE CASCADE"),
      "PRAGMA main.foreign_keys(0)",
      "INSERT INTO posts VALUES (7)",
      "UPDATE users SET name = 'x' WHERE id = 1",
    ],
    [],
  ],
  ["a dropped table whose children have triggers", [...family("ON DELETE CASCADE"), ...rebuild], []],
  ["a legacy rename", legacy("ALTER TABLE t RENAME TO old", "CREATE TABLE t (a)"), ["INSERT INTO v VALUES (1)"]],
  [
    "a table that is rebuilt under a view",
    legacy("CREATE TABLE n (a)", "DROP TABLE t", "ALTER TABLE n RENAME TO t", "PRAGMA legacy_alter_table = 0"),
    ["INSERT INTO v VALUES (1)"],
  ],
  [
    "rows that are replaced by way of their rowids",
    [
      "CREATE TABLE t (id INTEGER PRIMARY KEY, v)",
      "CREATE UNIQUE INDEX ring ON t (id % 3)",
      "CREATE TABLE u (id INTEGER PRIMARY KEY, v, a AS (id % 2), b AS (a + 1) UNIQUE ON CONFLICT REPLACE)",
    ],
    [1, 2, 3, 4].flatMap((v) => [`REPLACE INTO t (v) VALUES (${v}), (0)`, `INSERT INTO u (v) VALUES (${v})`]),
  ],
  [
    "rows that are replaced by way of their defaults",
    [
      "CREATE TABLE t (a, b NOT NULL DEFAULT (abs(1)), v, UNIQUE (a, b))",
      "CREATE TABLE u (a NOT NULL DEFAULT 1, b AS (a + 1) UNIQUE, v)",
    ],
    [1, 2].flatMap((v) => [`REPLACE INTO t VALUES (1, NULL, ${v})`, `REPLACE INTO u VALUES (NULL, ${v})`]),
  ],
  [
    "a row that is replaced by way of a trigger before an update",
    [
      "CREATE TABLE t (id INTEGER PRIMARY KEY, a, b, UNIQUE (a, b))",
      "CREATE TRIGGER early BEFORE UPDATE OF a ON t BEGIN UPDATE t SET b = 9 WHERE id = NEW.id; END",
      "INSERT INTO t VALUES (1, 1, 1), (2, 2, 9)",
    ],
    ["UPDATE OR REPLACE t SET a = 2 WHERE id = 1; UPDATE t SET b = 0 WHERE id = 1"],
  ],
  [
    "a row that is replaced in an index whose condition has a number like .5",
    ["CREATE TABLE t (a, b)", "CREATE UNIQUE INDEX i ON t (a) WHERE t.b IS NOT .5", "INSERT INTO t VALUES (1, 1)"],
    ["REPLACE INTO t VALUES (1, 2); UPDATE t SET a = 3"],
  ],
  [
    "a swap of unique values in a column named desc",
    ["CREATE TABLE t (desc)", "CREATE UNIQUE INDEX i ON t (desc + 0 DESC)", "INSERT INTO t VALUES (1), (2)"],
    ["UPDATE t SET desc = desc + 10; UPDATE t SET desc = 13 - desc"],
  ],
  [
    "rows that are replaced by way of a comparison",
    ["CREATE TABLE t (k PRIMARY KEY, u, active TEXT) WITHOUT ROWID", "CREATE UNIQUE INDEX i ON t (u, active = 1)"],
    ["REPLACE INTO t VALUES (1, 1, 1)", "REPLACE INTO t VALUES (2, 1, 1)"],
  ],
  [
    "rows for which the expression of a partial index would fail",
    [
      "CREATE TABLE t (data, v)",
      "CREATE UNIQUE INDEX i ON t (data ->> 'id') WHERE json_valid(data)",
      "CREATE TABLE u (kind TEXT, data, v)",
      "CREATE UNIQUE INDEX j ON u (data ->> 'id') WHERE kind = 1",
    ],
    [1, 2].flatMap((v) => [
      `REPLACE INTO t VALUES ('text', ${v}), ('{"id":1}', ${v})`,
      `REPLACE INTO u VALUES (0, 'text', ${v}), (1, '{"id":1}', ${v})`,
      `UPDATE t SET data = 'other' WHERE data = 'text'`,
    ]),
  ],
  [
    "many cascades that run triggers",
    [
      ...family("ON DELETE CASCADE"),
      "CREATE TABLE likes (author REFERENCES users ON DELETE CASCADE)",
      "CREATE TRIGGER counts AFTER DELETE ON likes BEGIN INSERT INTO log VALUES ('like'); END",
    ],
    [`${series(5100)} INSERT INTO likes SELECT 1 FROM s`, "DELETE FROM users", "DELETE FROM log WHERE rowid > 5"],
  ],
  [
    "many cascades whose order decides about a constraint",
    [
      "CREATE TABLE users (id INTEGER PRIMARY KEY)",
      ...["topics", "posts"].map(
        (name) => `CREATE TABLE ${name} (id INTEGER PRIMARY KEY REFERENCES users ON DELETE CASCADE)`,
      ),
      "CREATE TABLE links (post REFERENCES posts ON DELETE CASCADE, topic NOT NULL REFERENCES topics ON DELETE SET NULL)",
      ...["users", "topics", "posts"].map((name) => `INSERT INTO ${name} VALUES (1)`),
    ],
    [`${series(10_001)} INSERT INTO links SELECT 1, 1 FROM s`, "DELETE FROM users"],
  ],
  [
    "a large migration with a new full-text index",
    [
      "CREATE TABLE t (a)",
      `${series(10_001)} INSERT INTO t SELECT 'word' FROM s`,
      "CREATE VIRTUAL TABLE f USING fts5(a, content = 't')",
      "INSERT INTO f (f) VALUES ('rebuild')",
      "CREATE TABLE found (id)",
      "INSERT INTO found SELECT rowid FROM f('word')",
      "CREATE TRIGGER u AFTER UPDATE ON t BEGIN INSERT INTO f (f, rowid, a) VALUES ('delete', OLD.rowid, OLD.a); END",
      "UPDATE t SET a = 'other'",
      "CREATE TABLE counted AS SELECT count(*) FROM found",
      "DROP TABLE found",
      "DELETE FROM t WHERE rowid > 3",
    ],
    [],
  ],
])("all nodes have the rows of a plain SQLite after %s", (_, schema, calls) => {
  const plain = new NodeSql();
  for (const statement of schema) plain.exec(statement);
  const nodes = [0, 1].map(() => new ClassNode(new Any(schema), { isEmpty: true })) as [ClassNode, ClassNode];
  const [leader, other] = nodes;
  expect(leader.apply(write("run"), {}, [other])).toEqual({ kind: "returned", value: [] });
  const others = [other, bySnapshot(leader, new Any(schema))];
  for (const call of calls) {
    const steps = call.split("; ");
    const value = perform(plain, (work) => plain.transaction(work), steps);
    expect(leader.apply(write("run", ...steps), {}, others)).toEqual({ kind: "returned", value });
  }
  const rows = exactRows(plain);
  for (const { sql } of [leader, ...others]) {
    expect(exactRows(sql)).toEqual(rows);
    expect(sql.exec("PRAGMA legacy_alter_table").toArray()).toEqual([{ legacy_alter_table: 0 }]);
  }
});

test.each([
  "DELETE FROM users",
  "INSERT OR REPLACE INTO users (id) VALUES (1)",
  "UPDATE users SET name = 'x', (id) = (id + 5)",
  "INSERT INTO log VALUES (1)",
])("without foreign keys, %s is refused before it runs their actions", (statement) => {
  const trigger = "CREATE TRIGGER clears AFTER INSERT ON log BEGIN SELECT 1; DELETE FROM users; END";
  const node = new ClassNode(new Any([...family("ON DELETE CASCADE ON UPDATE CASCADE"), trigger]));
  const before = exactRows(node.sql);
  expect(node.apply(write("run", "PRAGMA foreign_keys = OFF", statement))).toMatchObject({
    error: { message: expect.stringContaining("the rows that refer to users") as string },
  });
  expect(exactRows(node.sql)).toEqual(before);
  expect(node.apply(write("select", "PRAGMA foreign_keys"))).toMatchObject({ value: [{ foreign_keys: 1 }] });
});

test("a full-text index follows a generated column", () => {
  const node = new ClassNode(
    new Any([
      "CREATE TABLE t (data, title AS (data ->> 'title'))",
      "CREATE VIRTUAL TABLE f USING fts5(title, content = 't')",
      `INSERT INTO t VALUES ('{"title":"apple"}')`,
    ]),
  );
  node.apply(write("run", `UPDATE t SET data = '{"title":"pear"}'`));
  const select = "SELECT (SELECT count(*) FROM f('apple')) AS apples, (SELECT count(*) FROM f('pear')) AS pears";
  expect(node.sql.exec(select).toArray()).toEqual([{ apples: 0, pears: 1 }]);
});

test.each([
  ["n INTEGER PRIMARY KEY", true],
  ["n INTEGER NOT NULL UNIQUE", true],
  ["n INTEGER UNIQUE", false],
  ["n TEXT NOT NULL UNIQUE", false],
  ["n NOT NULL UNIQUE", false],
  ["n INTEGER NOT NULL, UNIQUE (n, a)", false],
])("whether a full-text index can number its rows by %s: %s", (column, isAllowed) => {
  const search = "CREATE VIRTUAL TABLE f USING fts5(a, content = 't', content_rowid = 'n')";
  expect(failureOf(`CREATE TABLE t (a, ${column})`, search)).toMatch(isAllowed ? /^undefined$/ : /NOT NULL and UNIQUE/);
});

test("a migration can't add a column that fails for a row, however far back that is", () => {
  const rows = [
    "CREATE TABLE t (data)",
    `${series(4)} INSERT INTO t SELECT json_quote(hex(zeroblob(200000))) FROM s`,
    "INSERT INTO t VALUES ('')",
  ];
  expect(failureOf(...rows, "ALTER TABLE t ADD kind AS (data ->> 'kind')")).toContain("for every row of t");
});

test("a migration can't add a column by which a check refuses the rows of its table", () => {
  const table = ["CREATE TABLE t (a CHECK (a = true))", "INSERT INTO t VALUES (1)"];
  expect(failureOf(...table, "ALTER TABLE t ADD COLUMN [true] DEFAULT 0")).toContain("would now mean the new column");
  expect(failureOf(...table, "ALTER TABLE t ADD t")).toBe("undefined");
});

test("a row that passes its check only as it was inserted fails its call, and no node", () => {
  const node = new ClassNode(new Any(["CREATE TABLE t (a CHECK (json_type(json_quote(a)) = 'object'))"]));
  expect(node.apply(write("run", "INSERT INTO t VALUES (json('{}'))")).kind).toBe("threw");
  expect(exactRows(node.sql)).toEqual([]);
});

test.each([
  ["(k TEXT, n, v, PRIMARY KEY (k COLLATE NOCASE, n DESC))", "k"],
  ["(k TEXT, n, v, PRIMARY KEY (k COLLATE NOCASE, n DESC)) WITHOUT ROWID", "v"],
  ["(k TEXT UNIQUE, n REFERENCES t (k), v)", "v"],
])("the largest row that a call can store in t %s fits into a digest and a snapshot", (definition, column) => {
  const create = () =>
    new Any([`CREATE TABLE t ${definition}`, "INSERT INTO t VALUES ('a', 'a', 'a'), ('b', 'a', 'b')"]);
  const node = new ClassNode(create());
  const grow = (bytes: number) =>
    `UPDATE t SET ${column} = substr(hex(zeroblob(${bytes} / 2 + 1)), 1, ${bytes}) WHERE ${column} <> 'a'`;
  let bytes = 0;
  for (let step = 2 ** 20; step >= 1; step /= 2) {
    const result = node.apply(write("run", grow(bytes + step)));
    if (!JSON.stringify(result).includes("SQLITE_TOOBIG")) bytes += step;
  }
  expect(bytes).toBeGreaterThan(990_000);
  for (let at = node.machine.digest("", 1000).next; at !== "";) at = node.machine.digest(at, 1000).next;
  const sizes = `SELECT length(${column}) AS bytes FROM t ORDER BY 1`;
  expect(bySnapshot(node, create()).sql.exec(sizes).toArray()).toEqual([{ bytes: 1 }, { bytes }]);
});

test("a migration is refused if a new default makes a row too large for a snapshot, also a row behind the rehearsed ones", () => {
  const fill = "INSERT INTO t VALUES (zeroblob(600000)), (zeroblob(600000)), (zeroblob(600000)), (zeroblob(1990000))";
  const adding = (bytes: number) =>
    failureOf("CREATE TABLE t (a)", fill, `ALTER TABLE t ADD b DEFAULT '${"x".repeat(bytes)}'`);
  expect(adding(7000)).toBe("undefined");
  expect(adding(11_000)).toContain("With the defaults of its new columns, a row of t is too large");
});

test("a call fails if it catches the refusal to create a table, as a library does that only reports its errors", () => {
  const node = new ClassNode(new Any(["CREATE TABLE t (a)"]));
  const result = node.apply(write("run", "CREATE TABLE IF NOT EXISTS saved (a)", "INSERT INTO saved VALUES (1)"));
  expect(result.kind === "threw" && String(result.error)).toContain("Create the table saved in onCreate()");
  const harmless = ["CREATE TABLE main.T (a)", "ALTER TABLE t ADD a", "INSERT INTO t VALUES (1)"];
  expect(node.apply(write("run", ...harmless)).kind).toBe("returned");
});

test("a cascade that fails deletes nothing, so that a method can delete its rows one by one", () => {
  const table = "CREATE TABLE t (id INTEGER PRIMARY KEY, parent REFERENCES t ON DELETE CASCADE)";
  const node = new ClassNode(new Any([table, `${series(15)} INSERT INTO t SELECT i, nullif(i - 1, 0) FROM s`]));
  const deletions = [1, 13, 7, 1].map((id) => `DELETE FROM t WHERE id = ${id}`);
  expect(node.apply(write("run", ...deletions))).toMatchObject({
    value: [expect.stringContaining("triggers nested too deep") as string, "done", "done", "done"],
  });
  expect(exactRows(node.sql)).toEqual([]);
});

test("a counter of something that is not a table is refused, because no node would keep it", () => {
  const table = "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT)";
  expect(failureOf(table, "INSERT INTO sqlite_sequence VALUES ('invoices', 7)")).toContain("a row for invoices");
  expect(failureOf(table, "INSERT INTO sqlite_sequence VALUES ('t', 7)")).toBe("undefined");
});

test("a migration can create a trigger again from its text in the schema", () => {
  const tables = ["CREATE TABLE t (a)", "CREATE TABLE log (a)"];
  const trigger = "CREATE TRIGGER logs AFTER INSERT ON t BEGIN INSERT INTO log VALUES (NEW.a); END";
  const { sql } = new ClassNode(new Any([...tables, trigger]));
  const stored = sql.exec<{ sql: string }>("SELECT sql FROM sqlite_schema WHERE name = 'logs'").toArray();
  const node = new ClassNode(new Any([...tables, ...stored.map((row) => row.sql)]));
  node.apply(write("run", "INSERT INTO t VALUES (5)"));
  expect(exactRows(node.sql)).toEqual(["log: 1 5", "t: 1 5"]);
  expect(failureOf("DELETE FROM raft_watch_mode")).toContain("belongs to the node");
});

test("an export has parents before their children, so that a restore deletes the children first", () => {
  const { sql } = new ClassNode(new Any(family("")));
  const { read } = exportRanges(sql, { ranges: [], isAll: true, version: 1 });
  expect(read.map(({ bounds }) => bounds.table)).toEqual(["log", "users", "posts"]);
});

test("a table can't be created from views that draw values", () => {
  const views = ["CREATE VIEW a AS SELECT random() AS n", "CREATE VIEW b AS SELECT * FROM a"];
  expect(failureOf(...views, "CREATE TABLE t AS SELECT * FROM b")).toContain("could compute other rows");
});

test("all nodes have the rowids that SQLite has drawn for many rows", () => {
  const schema = ["CREATE TABLE t (id INTEGER PRIMARY KEY, v)", "INSERT INTO t VALUES (9223372036854775807, 0)"];
  const [leader, other] = [new ClassNode(new Any(schema)), new ClassNode(new Any(schema))];
  leader.apply(write("run", `${series(10_001)} INSERT INTO t (v) SELECT i FROM s`), {}, [other]);
  const select = "SELECT quote(id) FROM t WHERE v = 1";
  expect(leader.sql.exec(select).toArray()).toHaveLength(1);
  expect(other.sql.exec(select).toArray()).toEqual(leader.sql.exec(select).toArray());
});

test("the last rowid and the count of changes are those of the class, whatever the library writes", () => {
  class Sending extends Any {
    add(): unknown {
      const { sql, parts } = this.scope;
      const last = "SELECT last_insert_rowid() AS id, changes() AS count";
      return ["INSERT INTO t VALUES (41), (42)", "UPDATE t SET id = 0 WHERE 0"].flatMap((statement) => {
        sql.exec(statement);
        parts.values.put([["key", statement]]);
        return sql.exec(last).toArray();
      });
    }
  }
  const node = new ClassNode(new Sending(["CREATE TABLE t (id INTEGER PRIMARY KEY)"]));
  expect(node.apply(write("add"))).toMatchObject({
    value: [
      { id: 42, count: 2 },
      { id: 42, count: 0 },
    ],
  });
});

test("a write behind any space that SQLite knows, and a change of the sign of zero, reach all nodes", () => {
  const [leader, other] = [1, 2].map(() => new ClassNode(new Any(["CREATE TABLE t (v)"]))) as [ClassNode, ClassNode];
  leader.apply(write("run", "WITH x AS (SELECT 0.0) \vINSERT INTO t SELECT * FROM x"), {}, [other]);
  leader.apply(write("run", "UPDATE t SET v = -0.0"), {}, [other]);
  expect(other.sql.exec("SELECT v FROM t").toArray()).toEqual([{ v: -0 }]);
});

test.each([
  "BEFORE DELETE ON c BEGIN SELECT RAISE(FAIL, 'kept'); END",
  "AFTER DELETE ON c BEGIN INSERT OR FAIL INTO c (rowid) VALUES (7), (7); END",
  "AFTER DELETE ON c BEGIN INSERT INTO gone VALUES (NULL); END; CREATE TABLE gone (v NOT NULL ON CONFLICT FAIL)",
])("a call fails as a whole if it catches a FAIL within the action of a foreign key: %s", (trigger) => {
  const node = new ClassNode(
    new Any([
      "CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (p REFERENCES p ON DELETE CASCADE)",
      `CREATE TRIGGER x ${trigger}`,
      "INSERT INTO p VALUES (1); INSERT INTO c VALUES (1)",
    ]),
  );
  expect(String((node.apply(write("run", "DELETE FROM p")) as { readonly error?: unknown }).error)).toContain(
    "half done",
  );
});

test("a table with a name that SQLite reserves for a full-text index is refused", () => {
  const search = "CREATE VIRTUAL TABLE s USING fts5(body, content = 'd')";
  expect(failureOf("CREATE TABLE d (body)", "CREATE TABLE s_content (v)", search)).toContain(
    "reserves the name s_content",
  );
});

test.each(["DELETE FROM t", "REPLACE INTO t VALUES (2, 'new')", "UPDATE OR IGNORE t SET id = 2"])(
  "a statement whose RETURNING fails changes no row, even if the method goes on: %s",
  (statement) => {
    const schema = ["CREATE TABLE t (id INTEGER PRIMARY KEY, v)", "INSERT INTO t VALUES (1, 'old')"];
    const [leader, other] = [new ClassNode(new Any(schema)), new ClassNode(new Any(schema))];
    const overflow = "(SELECT sum(column1) FROM (VALUES (9223372036854775807), (1)))";
    const inserts = [1, 2].map((id) => `INSERT INTO t VALUES (${id}, 'later')`);
    expect(leader.apply(write("run", `${statement} RETURNING ${overflow}`, ...inserts), {}, [other])).toMatchObject({
      value: [expect.stringContaining("overflow"), expect.stringContaining("UNIQUE"), "done"],
    });
    expect(other.sql.exec("SELECT v FROM t").toArray()).toEqual([{ v: "old" }, { v: "later" }]);
  },
);

test("a node that joins by a snapshot has sqlite_sequence, although the last table that counted is gone", () => {
  const schema = [
    "CREATE TABLE old (id INTEGER PRIMARY KEY AUTOINCREMENT); CREATE TABLE t (v); INSERT INTO t VALUES (1)",
    "CREATE TRIGGER resets AFTER DELETE ON t BEGIN DELETE FROM sqlite_sequence; END",
    "DROP TABLE old",
  ];
  const leader = new ClassNode(new Any(schema));
  const other = bySnapshot(leader, new Any(schema));
  expect(leader.apply(write("run", "DELETE FROM t"), {}, [other])).toMatchObject({ value: ["done"] });
  expect(exactRows(other.sql)).toEqual([]);
  expect(leader.apply(write("run", "INSERT INTO sqlite_sequence VALUES ('old', 1)")).kind).toBe("threw");
});

test("tables that are too large to rehearse whole get the same answer about the names of a full-text index", () => {
  const search = "CREATE VIRTUAL TABLE s USING fts5(body, content = 'd')";
  const large = `CREATE TABLE d (body); ${series(1100)} INSERT INTO d SELECT 'word' FROM s`;
  expect(failureOf(large, search, "CREATE TABLE c (id REFERENCES s_docsize)")).toContain("can't refer to s_docsize");
  const schema = [
    large,
    "CREATE VIEW s_content AS SELECT body FROM d",
    "CREATE TRIGGER s_data AFTER DELETE ON d BEGIN SELECT 1; END",
    search,
  ];
  const { sql } = bySnapshot(new ClassNode(new Any(schema)), new Any(schema));
  expect(sql.exec("SELECT count(*) AS found FROM s('word')").toArray()).toEqual([{ found: 1100 }]);
});

test("a trigger that reads a generated column before many updates writes the same on a node that sends a snapshot", () => {
  const schema = [
    "CREATE TABLE t (email TEXT UNIQUE, n, lowered AS (lower(email))); CREATE TABLE seen (email)",
    "CREATE TRIGGER early BEFORE UPDATE ON t BEGIN INSERT INTO seen VALUES (NEW.lowered); END",
    `${series(5001)} INSERT INTO t SELECT i, 0 FROM s`,
  ];
  const [leader, other] = [new ClassNode(new Any(schema)), new ClassNode(new Any(schema))];
  const snapshot = { index: 7, term: 2, timeMs: 1000, configuration: simpleConfiguration(["n1", "n2"]) };
  new DefinedSnapshots(leader.sql).openCut("cut", "n2", snapshot, leader.machine.tables);
  expect(leader.apply(write("run", "UPDATE t SET n = 1"), {}, [other])).toMatchObject({ value: ["done"] });
  const countOf = ({ sql }: ClassNode): unknown => sql.exec("SELECT count(email) FROM seen").toArray();
  expect(countOf(other)).toEqual(countOf(leader));
});

test.each([
  ["alone", ""],
  ["with a foreign key", "ALTER TABLE t ADD parent REFERENCES t"],
  ["with a trigger", "CREATE TRIGGER early BEFORE UPDATE ON t BEGIN SELECT 1; END"],
])("a generated column that would fail for nulls lets every node update its row: %s", (_, more) => {
  const schema = [
    "CREATE TABLE t (id INTEGER PRIMARY KEY, code UNIQUE, label NOT NULL, n, pair AS (json_object(label, n)))",
    `INSERT INTO t VALUES (1, 1, 'a', 0); ${more}`,
  ];
  const leader = new ClassNode(new Any(schema));
  const others = [bySnapshot(leader, new Any(schema)), bySnapshot(leader, new Any(schema))] as const;
  const snapshot = { index: 7, term: 2, timeMs: 1000, configuration: simpleConfiguration(["n1", "n2"]) };
  new DefinedSnapshots(others[0].sql).openCut("cut", "n2", snapshot, leader.machine.tables);
  for (const update of ["UPDATE t SET n = 1", "UPDATE t SET code = 2"]) {
    expect(leader.apply(write("run", update), {}, others)).toMatchObject({ value: ["done"] });
  }
  for (const { sql } of others) expect(sql.exec("SELECT pair FROM t").toArray()).toEqual([{ pair: '{"a":1}' }]);
});

test("a snapshot replaces rows that refer to each other, and whose generated column would fail for nulls", () => {
  const schema = [
    "CREATE TABLE t (id INTEGER PRIMARY KEY, up REFERENCES t ON DELETE SET NULL, label, pair AS (json_object(label, 1)))",
  ];
  const [leader, other] = [new ClassNode(new Any(schema)), new ClassNode(new Any(schema))];
  leader.apply(write("run", "INSERT INTO t VALUES (1, NULL, 'a'), (2, 1, 'b')"), {}, [other]);
  leader.apply(write("run", "INSERT INTO t VALUES (3, 2, 'c')"));
  const { sql } = bySnapshot(leader, new Any(schema), undefined, other);
  expect(sql.exec("SELECT group_concat(label) AS labels FROM t").toArray()).toEqual([{ labels: "a,b,c" }]);
});

test("a migration without foreign keys can drop the parent of rows whose generated column would fail for nulls", () => {
  const failure = failureOf(
    "CREATE TABLE p (id INTEGER PRIMARY KEY); INSERT INTO p VALUES (1)",
    "CREATE TABLE c (p REFERENCES p ON DELETE SET NULL, label, pair AS (json_object(label, 1))); INSERT INTO c VALUES (1, 'a')",
    "PRAGMA foreign_keys = OFF; DROP TABLE p; CREATE TABLE p (id INTEGER PRIMARY KEY); INSERT INTO p VALUES (1)",
  );
  expect(failure).toBe("undefined");
});

test("a method can make sure of definitions that exist, and of no others", () => {
  const node = new ClassNode(new Any(["CREATE TABLE t (v); CREATE INDEX i ON t (v)"]));
  const steps = [
    'TABLE IF NOT EXISTS "T" (v)',
    "UNIQUE INDEX IF NOT EXISTS main.i ON t (v)",
    "INDEX IF NOT EXISTS u ON t (v)",
  ];
  const run = (count: number) => node.apply(write("run", ...steps.slice(0, count).map((step) => `CREATE ${step}`)));
  expect(run(2)).toMatchObject({ value: ["done", "done"] });
  expect(run(3)).toMatchObject({ kind: "threw", error: { message: expect.stringContaining("onCreate()") as unknown } });
});

test("an alias does not pass for the column whose default an insert of many rows draws", () => {
  const schema = ["CREATE TABLE t (v, r DEFAULT (random()))"];
  const [leader, other] = [new ClassNode(new Any(schema)), new ClassNode(new Any(schema))];
  const numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10001)";
  const insert = write("run", `${numbers} INSERT INTO t AS r (v) SELECT i FROM n`);
  expect(leader.apply(insert, {}, [other])).toMatchObject({ value: ["done"] });
  const sumOf = ({ sql }: ClassNode): unknown => sql.exec("SELECT sum(r % 1000000) FROM t").toArray();
  expect(sumOf(other)).toEqual(sumOf(leader));
});

test("a foreign key draws the same defaults for many rows on all nodes, however its action is written", () => {
  const schema = [
    "CREATE TABLE p (id INTEGER PRIMARY KEY)",
    "CREATE TABLE c (p DEFAULT (abs(random()) % 2) REFERENCES p ON DELETE SET /* any other */ DEFAULT)",
    "INSERT INTO p VALUES (0), (1), (2)",
    `${series(10_001)} INSERT INTO c SELECT 2 FROM s`,
  ];
  const [leader, other] = [new ClassNode(new Any(schema)), new ClassNode(new Any(schema))];
  expect(leader.apply(write("run", "DELETE FROM p WHERE id = 2"), {}, [other])).toMatchObject({ value: ["done"] });
  const sumOf = ({ sql }: ClassNode): unknown => sql.exec("SELECT sum(p * rowid) FROM c").toArray();
  expect(sumOf(other)).toEqual(sumOf(leader));
});

test("a full-text index numbers its rows by an option whose name is abbreviated", () => {
  const node = new ClassNode(
    new Any([
      "CREATE TABLE t (n INTEGER NOT NULL UNIQUE, a)",
      "CREATE VIRTUAL TABLE f USING fts5(a, content = t, content_row = n)",
    ]),
  );
  node.apply(write("run", "INSERT INTO t VALUES (50, 'pear')"));
  expect(node.sql.exec("SELECT rowid FROM f('pear')").toArray()).toEqual([{ rowid: 50 }]);
});

test("a snapshot has the values of columns whose names a subquery changes or repeats", () => {
  const statements = ['CREATE TABLE t ("true", "False", raft_0, raft_value_0)', "INSERT INTO t VALUES (5, 6, 7, 8)"];
  const node = new ClassNode(new Any(statements));
  expect(exactRows(bySnapshot(node, new Any()).sql)).toEqual(exactRows(node.sql));
});

test("a table that no snapshot could copy is refused while it is still empty", () => {
  expect(failureOf("CREATE TABLE t (raft_absent)")).toContain("can't be copied to other nodes");
});

test("a step of a migration sets up only the tables to which it writes, however many there are", () => {
  const triggersFor = (steps: number): number => {
    const tables = Array.from({ length: 10 }, (_, at) => `CREATE TABLE t${at} (v)`);
    const history = Array.from(
      { length: steps },
      (_, at) => `ALTER TABLE t1 ADD c${at}; INSERT INTO t0 VALUES (${at})`,
    );
    const node = new ClassNode(new Any([...tables, ...history]), { isEmpty: true });
    const exec = vi.spyOn(node.sql, "exec");
    const counted = node.apply(write("select", "SELECT count(*) AS count FROM t0"));
    expect(counted).toEqual({ kind: "returned", value: [{ count: steps }] });
    return exec.mock.calls.filter(([text]) => /^CREATE TRIGGER raft_watch.* ON "t9"/.test(text)).length;
  };
  expect(triggersFor(5)).toBe(triggersFor(1));
});

test("a table that is named without keeps its rowids, and its rows whose key is null", () => {
  const statements = ["CREATE TABLE without (k TEXT PRIMARY KEY)", "INSERT INTO without VALUES ('z'), (NULL), ('a')"];
  const plain = new NodeSql();
  for (const statement of statements) plain.exec(statement);
  expect(exactRows(new ClassNode(new Any(statements)).sql)).toEqual(exactRows(plain));
});

test("a migration keeps what a trigger writes, even if its name, its table and a column are called begin", () => {
  const steps = [
    "CREATE TABLE begin (begin); CREATE TABLE log (v); INSERT INTO begin VALUES (1)",
    "CREATE TRIGGER begin AFTER UPDATE OF begin ON begin WHEN new.begin BEGIN INSERT INTO log VALUES (new.begin); END",
    "UPDATE begin SET begin = 2",
  ];
  const node = new ClassNode(new Any(steps), { isEmpty: true });
  expect(node.apply(write("select", "SELECT v FROM log"))).toEqual({ kind: "returned", value: [{ v: 2 }] });
});

test.each(["departments", "departments (code)"])(
  "a node installs snapshots over a cycle of foreign keys to %s",
  (key) => {
    const schema = [
      `CREATE TABLE staff (id INTEGER PRIMARY KEY, department REFERENCES ${key}, boss REFERENCES staff ON DELETE CASCADE)`,
      "CREATE TABLE departments (id INTEGER PRIMARY KEY, code UNIQUE, manager REFERENCES staff)",
      "INSERT INTO departments VALUES (1, 1, NULL)",
      "INSERT INTO staff VALUES (1, 1, NULL), (2, 1, 1)",
      "UPDATE departments SET manager = 1",
    ];
    const leader = new ClassNode(new Any(schema));
    const other = bySnapshot(leader, new Any(schema), undefined, bySnapshot(leader, new Any(schema)));
    expect(exactRows(other.sql)).toHaveLength(3);
    expect(exactRows(other.sql)).toEqual(exactRows(leader.sql));
  },
);

test("a table that refers to itself has an index while a snapshot drops and fills it, and none afterwards", () => {
  const schema = [
    "CREATE TABLE t (id INTEGER PRIMARY KEY, next INTEGER REFERENCES t)",
    "INSERT INTO t VALUES (1, 2), (2, 1)",
  ];
  const other = new ClassNode(new Any(schema));
  const exec = other.sql.exec.bind(other.sql);
  const count = (): unknown => exec("SELECT count(*) AS n FROM pragma_index_list('t')").toArray()[0]?.["n"];
  const indexes: unknown[] = [];
  vi.spyOn(other.sql, "exec").mockImplementation((text, ...values) => {
    if (/^(?:DROP TABLE|INSERT INTO) "t"/.test(text)) indexes.push(count());
    return exec(text, ...values);
  });
  bySnapshot(new ClassNode(new Any(schema)), new Any(schema), undefined, other);
  expect([...indexes, count()]).toEqual([1, 1, 0]);
});

test("many rows with a column that tells JSON from text are the same after a snapshot", () => {
  const schema = ["CREATE TABLE t (data, card AS (json_array(data)) STORED)", "CREATE TABLE many (i)"];
  const leader = new ClassNode(new Any(schema));
  const steps = [
    `${series(5100)} INSERT INTO many SELECT i FROM s`,
    "DELETE FROM many",
    "INSERT INTO t VALUES (json('{}'))",
  ];
  expect(leader.apply(write("run", ...steps))).toMatchObject({ value: ["done", "done", "done"] });
  expect(exactRows(bySnapshot(leader, new Any(schema)).sql)).toEqual(exactRows(leader.sql));
});

const cards = "CREATE TABLE t (data, card AS (json_array(data)) STORED)";
const sources = ["CREATE TABLE u (n, list AS (json_array(n)), price REAL AS (n * 2))", "INSERT INTO u VALUES (1)"];
const halves = "CREATE TABLE t (data, half AS (data / 4) STORED)";

test.each([
  [
    "a default",
    ["CREATE TABLE t (data DEFAULT ('[[1]]' -> 0), card AS (json_array(data)) STORED)"],
    "INSERT INTO t (rowid) VALUES (1)",
  ],
  ["a generated column with JSON", [cards, ...sources], "INSERT INTO t VALUES ((SELECT list FROM u))"],
  ["a generated real", [halves, ...sources], "INSERT INTO t VALUES ((SELECT price FROM u))"],
  [
    "the trigger of a cascade",
    [
      cards,
      "CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (p REFERENCES p ON DELETE CASCADE)",
      "CREATE TRIGGER gone AFTER DELETE ON c BEGIN INSERT INTO t VALUES (json_array(OLD.p)); END",
      "INSERT INTO p VALUES (1); INSERT INTO c VALUES (1)",
    ],
    "DELETE FROM p",
  ],
])("what a table computes from %s in a large call is the same after a snapshot", (_, tables, statement) => {
  const schema = [...tables, "CREATE TABLE many (i)"];
  const leader = new ClassNode(new Any(schema));
  const steps = [`${series(5100)} INSERT INTO many SELECT i FROM s`, "DELETE FROM many", statement];
  expect(leader.apply(write("run", ...steps))).toMatchObject({ value: ["done", "done", "done"] });
  expect(exactRows(bySnapshot(leader, new Any(schema)).sql)).toEqual(exactRows(leader.sql));
});

test("a row that is refused when its JSON has become text fails its call only", () => {
  const leader = new ClassNode(
    new Any([...sources, `CREATE TABLE t (data, card AS (nullif(json_array(data), '["[1]"]')) NOT NULL)`]),
  );
  expect(leader.apply(write("run", "INSERT INTO t VALUES ((SELECT list FROM u))"))).toMatchObject({ kind: "threw" });
  expect(leader.apply(write("run", "INSERT INTO t VALUES (8)"))).toMatchObject({ value: ["done"] });
});

test("a table can't be created from the tables of a full-text index", () => {
  const search = ["CREATE TABLE t (a)", "CREATE VIRTUAL TABLE f USING fts5(a, content = 't')"];
  expect(failureOf(...search, "CREATE TABLE c AS SELECT id FROM f_docsize")).toContain("could compute other rows");
});

test.each([
  [["CREATE TABLE t (a, b AS (a = true) STORED)"], "[true]"],
  [["CREATE TABLE t (a)", "CREATE UNIQUE INDEX i ON t (a) WHERE a = false"], "[false]"],
])("a migration can't add a column that changes what %s has computed", (table, column) => {
  const adding = (name: string): string => `ALTER TABLE t ADD ${name} DEFAULT 5`;
  expect(failureOf(...table, "INSERT INTO t VALUES (5), (5)", adding(column))).toContain(
    "would now mean the new column",
  );
  expect(failureOf(...table, "INSERT INTO t VALUES (5), (5)", adding("i"))).toBe("undefined");
  expect(failureOf(...table, adding(column))).toBe("undefined");
});

/** More than a dry run copies, in the table that it copies first. */
const ballast = ["CREATE TABLE a (b)", `${series(4)} INSERT INTO a SELECT zeroblob(400000) FROM s`];

test.each([
  ["a CHECK (a = true), b", "RENAME b TO [true]"],
  ["a, b, c AS (a = true) STORED", "RENAME b TO [true]"],
  ["a, [false], c AS (a = false) STORED", "DROP [false]"],
])("a migration can't change what a name in (%s) means by %s", (columns, change) => {
  const [table, altering] = [`CREATE TABLE t (${columns})`, `ALTER TABLE t ${change}`];
  expect(failureOf(...ballast, table, "INSERT INTO t VALUES (1, 5)", altering)).toContain("another name");
  expect(failureOf(table, altering)).toBe("undefined");
});

test("a migration can't leave nulls in a column that is NOT NULL, however far back they are", () => {
  const rows = [...ballast, "CREATE TABLE t (a)", "INSERT INTO t VALUES (1)"];
  const adding = "ALTER TABLE t ADD b NOT NULL DEFAULT (CAST(NULL AS TEXT))";
  expect(failureOf(...rows, adding)).toContain("The column b of t is NOT NULL");
  expect(failureOf(...rows, adding, "UPDATE t SET b = 'null'")).toBe("undefined");
});

test("a table of a full-text index can't have an index, which no snapshot would carry", () => {
  const search = ["CREATE TABLE t (a)", "CREATE VIRTUAL TABLE f USING fts5(a, content = 't')"];
  expect(failureOf(...search, "CREATE INDEX i ON f_docsize (sz)")).toContain("The index i can't be copied");
  expect(failureOf(...search, "CREATE INDEX i ON T (a)")).toBe("undefined");
});

test("the text of statements counts by its bytes, so that no record is too large for the log", () => {
  const node = new ClassNode(new Any(["CREATE TABLE t (a, b)"]));
  const steps = Array.from({ length: 100 }, (_, at) => `INSERT INTO t VALUES (${at}, '${"語".repeat(30_000)}')`);
  expect(node.apply(write("run", ...steps))).toMatchObject({ error: { name: "RangeError" } });
});

test("nodes insert parents before their children, or SQLite would read all children for each parent", () => {
  const node = new ClassNode(new Any(family("")));
  const exec = vi.spyOn(node.sql, "exec");
  node.apply(write("run", "REPLACE INTO users (id) VALUES (3)", "REPLACE INTO posts VALUES (3)"));
  const tables = exec.mock.calls.flatMap(([text]) => /^INSERT INTO "(\w+)"/.exec(text)?.[1] ?? []);
  expect(tables.slice(-2)).toEqual(["users", "posts"]);
});

test("the log has no statement that the leader has run with a lone surrogate", () => {
  const node = new ClassNode(new Any(["CREATE TABLE t (a)", "CREATE TABLE u (a DEFAULT 'cut \ud83d')"]), {
    isEmpty: true,
  });
  const exec = vi.spyOn(node.sql, "exec");
  node.apply(write("run", `${series(10_001)} INSERT INTO t SELECT i FROM s`, "INSERT INTO u VALUES ('cut \ud83d')"));
  const texts = exec.mock.calls.map(([text]) => text).filter((text) => text.includes("'cut "));
  expect(new Set(texts.filter((text) => /^(?:CREATE TABLE|INSERT INTO) u /.test(text)))).toEqual(
    new Set(["CREATE TABLE u (a DEFAULT 'cut \ufffd')", "INSERT INTO u VALUES ('cut \ud83d')"]),
  );
  expect(node.sql.exec("SELECT count(*) AS count FROM u").toArray()).toEqual([{ count: 1 }]);
});

test.each([
  "f (f, rank) VALUES ('rank', 'bm25(2)')",
  "f (rank, f) VALUES ('bm25(2)', 'rank')",
  "main.f (f, rank) SELECT 'pgsz', 99",
])("a setting of a full-text index is refused: %s", (insert) => {
  const tables = ["CREATE TABLE t (a)", "CREATE VIRTUAL TABLE f USING fts5(a, content = 't')"];
  expect(failureOf(...tables, `INSERT INTO ${insert}`)).toContain("would reach one node only");
});

test.each([
  "CREATE TABLE pragma_foreign_key_list (a)",
  "CREATE VIEW PRAGMA_foreign_key_check AS SELECT 1",
  "CREATE TABLE t (a); ALTER TABLE t RENAME TO pragma_quick_check",
])("a name that hides a function from the node is refused: %s", (statement) => {
  expect(failureOf(statement)).toContain("hides a function of SQLite");
});

test("the nodes of an earlier release get common rowids although a table is named json_each", () => {
  const sql = new NodeSql();
  sql.exec("CREATE TABLE json_each (k TEXT PRIMARY KEY)");
  sql.exec("INSERT INTO json_each VALUES ('z'), ('a')");
  shareRowids(sql, readWatchedSchema(sql));
  expect(sql.exec("SELECT k FROM json_each ORDER BY rowid").toArray()).toEqual([{ k: "a" }, { k: "z" }]);
});

test.each([
  [
    "a generated column",
    "CREATE TABLE t (id INTEGER PRIMARY KEY, up REFERENCES t ON DELETE SET NULL, g AS (json_object(up || '', 1)))",
  ],
  [
    "a strict type",
    "CREATE TABLE t (id INTEGER PRIMARY KEY, up INT DEFAULT 'none' REFERENCES t ON DELETE SET DEFAULT) STRICT",
  ],
  ["the rowid", "CREATE TABLE t (id UNIQUE, up INTEGER PRIMARY KEY REFERENCES t (id) ON DELETE SET NULL)"],
  [
    "a table with a key of two columns",
    `CREATE TABLE t (id INT, up INT DEFAULT 'none', k INT AS (1), PRIMARY KEY (up, id), UNIQUE (id, k),
      FOREIGN KEY (id, up) REFERENCES t ON DELETE SET DEFAULT, FOREIGN KEY (up, k) REFERENCES t (id, k)) STRICT, WITHOUT ROWID`,
  ],
  [
    "the rowids of two tables",
    `CREATE TABLE t (id INTEGER PRIMARY KEY REFERENCES u ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED, up);
    CREATE TABLE u (id INTEGER PRIMARY KEY REFERENCES t ON DELETE SET NULL);
    CREATE TRIGGER pairs AFTER INSERT ON t BEGIN INSERT INTO u VALUES (NEW.id); END`,
  ],
])("a snapshot replaces a cycle of rows, although %s can't take the action of their foreign key", (_, tables) => {
  const [leader, other] = [new ClassNode(new Any([tables])), new ClassNode(new Any([tables]))];
  const adding = (rows: string): Uint8Array => write("run", `INSERT INTO t (id, up) VALUES ${rows}`);
  expect(leader.apply(adding("(1, 2), (2, 1), (3, 3)"), {}, [other])).toMatchObject({ value: ["done"] });
  leader.apply(adding("(4, 4)"));
  const { sql } = bySnapshot(leader, new Any([tables]), undefined, other);
  expect(exactRows(sql)).toEqual(exactRows(leader.sql));
  expect(sql.exec("SELECT name FROM sqlite_schema WHERE name GLOB 'raft_staged_*'").toArray()).toEqual([]);
});

test("a migration rehearses the install of a snapshot, however many rows the tables have", () => {
  const install = vi.spyOn(DefinedSnapshots.prototype, "installStaging").mockImplementationOnce(() => {
    throw new Error("no install");
  });
  const schema = [...ballast, "CREATE TABLE rehearsed (v)", "INSERT INTO rehearsed VALUES (1)"];
  const failure = failureOf(...schema);
  install.mockRestore();
  expect(failure).toContain("can't be copied to other nodes: Error: no install");
  expect(exactRows(new ClassNode(new Any(schema)).sql)).toHaveLength(5);
});

test("a rehearsal deletes no rows of large tables, for each of which SQLite may read all that refer to them", () => {
  const sql = new NodeSql();
  const exec = sql.exec.bind(sql);
  const dropped: unknown[] = [];
  vi.spyOn(sql, "exec").mockImplementation((text, ...values) => {
    if (text === 'DROP TABLE "tree"') dropped.push(exec("SELECT count(*) AS count FROM tree").toArray());
    return exec(text, ...values);
  });
  const schema = [
    ...ordinarySchema,
    "CREATE TABLE tree (id INTEGER PRIMARY KEY, up REFERENCES tree)",
    `${series(1100)} INSERT INTO tree SELECT i, 1 FROM s`,
  ];
  expect(new ClassNode(new Any(schema), { sql }).apply(write("run"))).toEqual({ kind: "returned", value: [] });
  expect(dropped).toEqual([[{ count: 0 }]]);
});

/** Runs the statements while a follower sends a snapshot. Returns the rows of a plain SQLite, and those of the three nodes. */
function whileSending(schema: readonly string[], statements: readonly string[]): readonly (readonly string[])[] {
  const [leader, other, plain] = [new ClassNode(new Any(schema)), new ClassNode(new Any(schema)), new NodeSql()];
  for (const statement of [...schema, ...statements]) plain.exec(statement);
  const left = [...statements];
  const copy = bySnapshot(other, new Any(schema), () => {
    for (const statement of left.splice(0)) {
      expect(leader.apply(write("run", statement), {}, [other])).toMatchObject({ value: ["done"] });
    }
  });
  return [plain, leader.sql, other.sql, copy.sql].map((sql) => exactRows(sql));
}

test.each([
  ["a generated column", "ALTER TABLE t ADD g AS (v ->> ('$[' || id || ']'))"],
  ["a unique index", "CREATE UNIQUE INDEX i ON t (v ->> ('$[' || id || ']'), code)"],
])("a table takes rows although %s would fail for the rowid -1, which triggers see before an insert", (_, more) => {
  const [plain, ...nodes] = whileSending(
    [
      ...ballast,
      "CREATE TABLE t (id INTEGER PRIMARY KEY, code UNIQUE, v)",
      more,
      "INSERT INTO t VALUES (1, 1, '[]'), (2, 2, '[]')",
    ],
    [
      "INSERT INTO t (code, v) VALUES (3, '[1]')",
      "REPLACE INTO t (code, v) VALUES (1, '[2]')",
      `${series(10_001)} REPLACE INTO t (code, v) SELECT 2, '[3]' FROM s`,
    ],
  );
  expect(nodes).toEqual([plain, plain, plain]);
});

test("a node that sends a snapshot computes no unique value for an update of other columns", () => {
  const rows = ["CREATE TABLE t (v, n)", "INSERT INTO t VALUES (hex(zeroblob(600000)), 0)"];
  const index = "CREATE UNIQUE INDEX i ON t (v || v) WHERE length(v) < 10";
  const [plain, ...nodes] = whileSending([...ballast, ...rows, index], ["UPDATE t SET n = 1"]);
  expect(nodes).toEqual([plain, plain, plain]);
});

test("no node computes a partial index for a row that is outside of it", () => {
  const schema = [
    ...ballast,
    "CREATE TABLE t (size, n)",
    "INSERT INTO t VALUES (1, 0), (1e10, 0)",
    "CREATE UNIQUE INDEX i ON t (zeroblob(size)) WHERE size < 10",
  ];
  const [plain, ...nodes] = whileSending(schema, [
    "UPDATE t SET n = 1",
    "INSERT INTO t VALUES (2e10, 0)",
    "REPLACE INTO t VALUES (1, 2)",
  ]);
  expect(nodes).toEqual([plain, plain, plain]);
});

const numericChild = ["CREATE TABLE child (id INTEGER REFERENCES parent)", "CREATE INDEX by_parent ON child (id)"];

test.each(["TEXT", ""])("a key of the type '%s' changes, although a trigger sees both values as one number", (type) => {
  const schema = [`CREATE TABLE parent (id ${type} PRIMARY KEY)`, ...numericChild, "INSERT INTO parent VALUES ('007')"];
  const node = new ClassNode(new Any(schema));
  // SQLite searches the children of the new key only while a foreign key is violated.
  node.apply(
    write(
      "run",
      "PRAGMA defer_foreign_keys = ON",
      "INSERT INTO child VALUES (1)",
      "UPDATE parent SET id = '07'",
      "DELETE FROM child",
    ),
  );
  expect(node.sql.exec("SELECT id FROM parent").toArray()).toEqual([{ id: "07" }]);
});

test.each([
  [" WITHOUT ROWID", []],
  [" WITHOUT ROWID", ["INSERT INTO parent VALUES ('007')", "DROP TABLE child"]],
  ["", ["CREATE VIRTUAL TABLE search USING fts5(id, content = 'parent')"]],
])("a numeric foreign key to a text that the nodes need exactly is refused: %s %j", (option, rest) => {
  const failure = failureOf(`CREATE TABLE parent (id TEXT PRIMARY KEY)${option}`, ...numericChild, ...rest);
  expect(failure).toContain("The numeric column child.id refers to parent.id");
});

test("the actions of foreign keys keep their order through a snapshot", () => {
  const schema = [
    "CREATE TABLE z (id INTEGER PRIMARY KEY)",
    "CREATE TABLE y (id INTEGER PRIMARY KEY REFERENCES z ON DELETE CASCADE)",
    "CREATE TABLE x (id INTEGER REFERENCES z ON DELETE CASCADE REFERENCES y ON DELETE RESTRICT)",
  ];
  const sender = new ClassNode(new Any(schema));
  sender.apply(write("run", ...["z", "y", "x"].map((table) => `INSERT INTO ${table} VALUES (1)`)));
  for (const node of [bySnapshot(sender, new Any(schema)), sender]) {
    expect(node.apply(write("run", "DELETE FROM z"))).toEqual({ kind: "returned", value: ["done"] });
  }
});

test("rows with too many values are refused, however short those are", () => {
  const node = new ClassNode(new Any([`CREATE TABLE t (${Array.from({ length: 90 }, (_, at) => `c${at}`).join()})`]));
  const insert = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 6000)
    INSERT INTO t (c0) SELECT random() FROM n`;
  expect(node.apply(write("run", insert))).toMatchObject({
    error: { message: expect.stringContaining("500000 values") as unknown },
  });
});

test("a migration can't number the rows of a full-text index by a text in an integer column", () => {
  const search = "CREATE VIRTUAL TABLE f USING fts5(a, content = 't', content_rowid = 'n')";
  const table = "CREATE TABLE t (a, n INTEGER NOT NULL UNIQUE)";
  expect(failureOf(table, "INSERT INTO t VALUES ('a', 'x')", search)).toContain("integers only");
});

test("a view can't hide a check of all tables", () => {
  expect(failureOf("CREATE VIEW v AS SELECT * FROM pragma_quick_check")).toContain("statement of its own");
});

test("the texts of statements count towards what a call may write", () => {
  const node = new ClassNode(new Any(["CREATE TABLE t (a)"]));
  const inserts = Array.from({ length: 100 }, (_, at) => `INSERT INTO t VALUES ('${"x".repeat(90_000)}${at}')`);
  expect(node.apply(write("run", ...inserts))).toMatchObject({
    error: { message: expect.stringContaining("wrote more than") as unknown },
  });
});

test.each(["SELECT * FROM pragma_optimize", "CREATE VIEW v AS SELECT 1 FROM main.'PRAGMA_optimize'(2)"])(
  "no function gathers statistics: %s",
  (statement) => expect(failureOf(statement)).toContain("plans of one node"),
);

test.each([
  ["an index on a date", "INSERT INTO o SELECT rowid, hex(zeroblob(500000)) FROM t WHERE date(at) < '2030' LIMIT 9"],
  [
    "a name that follows from a date",
    `INSERT INTO o SELECT "date(at)", hex(zeroblob(500000)) FROM (SELECT date(at) FROM t)`,
  ],
])("a large call is refused if the log's statement would store other rows, because of %s", (_, insert) => {
  const node = new ClassNode(
    new Any(["CREATE TABLE t (at)", "CREATE INDEX i ON t (date(at))", "CREATE TABLE o (a, b)"]),
  );
  node.apply(write("run", `${series(12)} INSERT INTO t SELECT (2020 - row_number() OVER ()) || '-01-01' FROM s`));
  expect(node.apply(write("run", insert))).toMatchObject({ error: { name: "RangeError" } });
  expect(node.sql.exec("SELECT 1 FROM o").toArray()).toEqual([]);
});

test("the children of a rebuilt table have an index only while it is dropped", () => {
  const { sql } = new ClassNode(new Any(family("")));
  const exec = vi.spyOn(sql, "exec");
  const node = new ClassNode(new Any(family(""), ["PRAGMA foreign_keys=OFF", ...rebuild]), { version: 2, sql });
  expect(node.apply(write("run"))).toHaveProperty("kind", "returned");
  expect(exec.mock.calls.map(([text]) => text).join()).toMatch(/CREATE INDEX "raft_staged_[^,]*"posts".*DROP TABLE/s);
  expect(sql.exec("SELECT name FROM pragma_index_list('posts')").toArray()).toEqual([]);
});

test.each([
  ["a call", 200, true],
  ["a migration", 200, true],
  ["a call", 5, false],
])("%s that changes a unique column of %i parents indexes their children meanwhile: %s", (kind, count, isIndexed) => {
  const schema = [
    "CREATE TABLE users (id INTEGER PRIMARY KEY, slug TEXT UNIQUE, boss INTEGER REFERENCES users ON DELETE SET NULL)",
    "CREATE TABLE posts (author INTEGER REFERENCES users ON DELETE CASCADE)",
    "WITH n (i) AS (VALUES (1) UNION SELECT i + 1 FROM n LIMIT 300) INSERT INTO users SELECT i, NULL, 1 FROM n",
    "INSERT INTO posts SELECT id FROM users",
  ];
  const update = `UPDATE users SET slug = 'u' || id WHERE id <= ${count}`;
  const plain = new NodeSql();
  for (const statement of [...schema, update]) plain.exec(statement);
  const version = kind === "a call" ? 1 : 2;
  const databases = [0, 1].map(() => new ClassNode(new Any(schema)).sql);
  const exec = vi.spyOn(databases[1]!, "exec");
  const [leader, other] = databases.map((sql) => new ClassNode(new Any(schema, [update]), { version, sql }));
  expect(leader!.apply(write("run", ...(version === 1 ? [update] : [])), {}, [other!])).toHaveProperty(
    "kind",
    "returned",
  );
  const texts = exec.mock.calls.map(([text]) => text).join();
  expect(/CREATE INDEX "raft_staged_[^,]*"posts".*DELETE FROM "users"/s.test(texts)).toBe(isIndexed);
  for (const sql of databases) {
    expect(exactRows(sql)).toEqual(exactRows(plain));
    expect(sql.exec("SELECT name FROM pragma_index_list('posts')").toArray()).toEqual([]);
  }
});

test.each([
  ["INTEGER", "TEXT", true],
  ["INTEGER", "", true],
  ["TEXT COLLATE NOCASE", "TEXT", true],
  ["INTEGER", "BIGINT", false],
  ["TEXT", "VARCHAR(9)", false],
])("to drop a large parent with the key %s and children of the type %j is refused: %s", (key, type, isRefused) => {
  const schema = [`CREATE TABLE p (id ${key} PRIMARY KEY)`, `CREATE TABLE c (p ${type} REFERENCES p)`];
  const before = new ClassNode(new Any(schema));
  const fill = "WITH n (i) AS (VALUES (1) UNION SELECT i + 1 FROM n LIMIT 5001) INSERT INTO p SELECT i FROM n";
  before.apply(write("run", fill, "INSERT INTO c SELECT id FROM p"));
  const drop = ["PRAGMA foreign_keys = OFF", "DROP TABLE p", "DROP TABLE c"];
  const node = new ClassNode(new Any(schema, drop), { version: 2, sql: before.sql });
  const refusal = { error: { message: expect.stringContaining("another type or collation") as unknown } };
  expect(node.apply(write("run"))).toMatchObject(isRefused ? refusal : { kind: "returned" });
});

test("parents that are copied back find no violations, for which SQLite would search their children", () => {
  const { sql } = new ClassNode(new Any(family("")));
  const exec = vi.spyOn(sql, "exec");
  const copyOut = ["PRAGMA foreign_keys=OFF", "CREATE TABLE copy AS SELECT id FROM users", "DROP TABLE users"];
  const copyBack = ["CREATE TABLE users (id INTEGER PRIMARY KEY)", "INSERT INTO users SELECT id FROM copy"];
  const node = new ClassNode(new Any(family(""), [...copyOut, ...copyBack]), { version: 2, sql });
  expect(node.apply(write("select", "SELECT count(*) AS n FROM posts, users ON id = author"))).toHaveProperty("value", [
    { n: 2 },
  ]);
  const texts = exec.mock.calls.map(([text]) => text);
  expect(texts.slice(texts.indexOf("DROP TABLE users"), texts.indexOf(copyBack[1]!))).toContain(
    "PRAGMA defer_foreign_keys = OFF",
  );
});

test("only a state that has come by a snapshot may differ", () => {
  const leader = new ClassNode(new Any(family("")));
  const copy = bySnapshot(leader, new Any(family("")));
  expect([leader, copy].map(({ machine }) => machine.mayDiffer())).toEqual([false, true]);
});

test.each([
  "CREATE UNIQUE INDEX once ON posts (author)",
  "CREATE TABLE further (id INTEGER PRIMARY KEY)",
  "CREATE VIEW everyone AS SELECT id FROM users",
  "ALTER TABLE users ADD COLUMN score",
])("a node that alone has run %s is compared, and differs", (statement) => {
  const leader = new ClassNode(new Any(family("")));
  const { sql, machine } = bySnapshot(leader, new Any(family("")));
  const right = leader.machine.digest("", 100);
  expect(machine.digest("", 100)).toEqual(right);
  sql.exec(statement);
  const wrong = new ClassNode(new Any(family("")), { sql }).machine.digest("", 100);
  expect([wrong.version === right.version, wrong.value === right.value]).toEqual([true, false]);
});
