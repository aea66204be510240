/** What people do with the tables of plain objects, as methods of a replicated one. */

import { Replicated } from "../../../src/classes/replicated.ts";

export type Storage = Pick<DurableObjectStorage, "transactionSync"> & { readonly sql: Pick<SqlStorage, "exec"> };

export const definitions = [
  "CREATE TABLE items (id INTEGER PRIMARY KEY, name TEXT UNIQUE, value)",
  "CREATE TABLE tags (name TEXT PRIMARY KEY, item INTEGER)",
];

function caught(work: () => unknown): unknown {
  try {
    return work();
  } catch (error) {
    return String(error);
  }
}

export const habits: Readonly<Record<string, (storage: Storage) => unknown>> = {
  "store values of all kinds": ({ sql }) => {
    const values = [true, undefined, -0, Number.NaN, Infinity, 2 ** 60, 1n, new Date(0), new URL("https://a.example/")];
    const bytes = [
      new Uint8Array([1, 2]),
      new Uint16Array([1, 2]),
      new Uint8Array(3).buffer,
      new DataView(new ArrayBuffer(2)),
    ];
    const insert = "INSERT INTO items (value) VALUES (?) RETURNING typeof(value), quote(value)";
    return [...values, ...bytes, "\ud800", { toString: () => "named" }, [1, 2]].map((value) =>
      caught(() => sql.exec(insert, value).toArray()),
    );
  },
  "go on after a statement that has failed": ({ sql }) => {
    sql.exec("INSERT INTO items (name) VALUES ('a')");
    return [
      "INSERT OR FAIL INTO items (name) VALUES ('b'), ('a')",
      "INSERT INTO items (name) VALUES ('c'); INSERT INTO items (name) VALUES ('a')",
      "INSERT INTO items (name) VALUES ('d'), ('a')",
    ].map((statement) => caught(() => sql.exec(statement)));
  },
  "undo a part": ({ sql, transactionSync }) => {
    const add = (): unknown => sql.exec("INSERT INTO items (name) VALUES ('a')");
    const undone = caught(() =>
      transactionSync(() => {
        add();
        throw new Error("undo");
      }),
    );
    add();
    return undone;
  },
  "use what SQLite knows of earlier statements": ({ sql }) => {
    sql.exec("INSERT INTO items (id, name) VALUES (7, 'a')");
    sql.exec("INSERT INTO tags VALUES ('seven', last_insert_rowid())");
    sql.exec("UPDATE items SET value = 1 WHERE id = 8");
    sql.exec("INSERT INTO items (id) SELECT 8 WHERE changes() = 0");
    sql.exec("INSERT OR IGNORE INTO items (name) VALUES ('a')");
    sql.exec("INSERT INTO tags VALUES ('eight', last_insert_rowid())");
  },
  "leave rows unread that SQLite could not compute": ({ sql }) => {
    sql.exec("INSERT INTO items (value) VALUES ('1'), ('no JSON'); SELECT json(value) FROM items");
  },
  "name columns like errors of the storage": ({ sql }) => {
    return caught(() => sql.exec('INSERT INTO items ("disk is full") VALUES (1)'));
  },
  "count the rows that a statement has written": ({ sql }) => {
    const statements = [
      "INSERT INTO items (name) VALUES ('a'), ('b')",
      "UPDATE items SET value = 1",
      "DELETE FROM items WHERE id = 9",
    ];
    return statements.map((statement) => [sql.exec(statement).rowsWritten, sql.exec("SELECT changes() AS n").one()]);
  },
  "refuse what is no JSON": ({ sql }) => {
    return caught(() => sql.exec("INSERT INTO tags SELECT json_extract(?, '$.a'), 1", "no JSON"));
  },
};

export class Habits extends Replicated {
  protected override onCreate(): void {
    for (const definition of definitions) this.sql.exec(definition);
  }

  run(habit: string): unknown {
    return habits[habit]?.(this.ctx.storage);
  }

  /** Returns the statements that a wrapper in `sql` has seen. */
  wrapSql(): readonly string[] {
    const { sql } = this.ctx.storage;
    const seen: string[] = [];
    this.sql = {
      databaseSize: 0,
      exec: (text) => {
        seen.push(text);
        return sql.exec(text);
      },
    };
    this.sql.exec("SELECT 1").toArray();
    return seen;
  }

  abort(): void {
    this.ctx.abort("done");
  }
}
