/** Draws the commands of a state machine whose SQL depends on its connection, and runs them on any database. */

import type { Sql } from "../../../src/support/sql/sql.ts";
import type { Random } from "../../simulation/core/random.ts";

/** `first` takes one row and leaves the cursor open. `around` reads one row before the next step, and the others after it. */
export type Step = readonly [text: string, reading?: "first" | "around"];

export interface Script {
  readonly steps: readonly Step[];
  readonly catches?: boolean;
}

/** Returns the rows of each step, or the error that it has caught. */
export function runScript(sql: Sql, { steps, catches }: Script): unknown[] {
  let paused: Iterator<unknown> | undefined;
  return steps.map(([text, reading]) => {
    const rest = paused;
    paused = undefined;
    try {
      const cursor = sql.exec(text);
      if (reading === undefined) return [cursor.toArray(), rest && [...Iterator.from(rest)]];
      const rows = cursor[Symbol.iterator]();
      if (reading === "around") paused = rows;
      return rows.next().value as unknown;
    } catch (error) {
      if (catches === true) return String(error);
      throw error;
    }
  });
}

/** Each has a table in which it stands beside a `ROLLBACK`, and which bears its name. */
const resolutions = ["ignore", "replace", "fail"];

export const schema: readonly string[] = [
  "CREATE TABLE IF NOT EXISTS chats (id INTEGER PRIMARY KEY, name)",
  "CREATE TABLE IF NOT EXISTS lines (chat REFERENCES chats ON DELETE CASCADE)",
  "CREATE TABLE IF NOT EXISTS pins (chat REFERENCES chats ON DELETE SET NULL)",
  "CREATE TABLE IF NOT EXISTS later (chat REFERENCES chats DEFERRABLE INITIALLY DEFERRED)",
  "CREATE TABLE IF NOT EXISTS orders (count)",
  "CREATE TABLE IF NOT EXISTS audit (what)",
  ...["ABORT", "FAIL", "ROLLBACK"].map(
    (how, at) => `CREATE TRIGGER IF NOT EXISTS check_${how} BEFORE INSERT ON orders
      BEGIN INSERT INTO audit VALUES (${at}); SELECT RAISE(${how}, 'out of stock') WHERE NEW.count = ${at}; END`,
  ),
  `CREATE TABLE IF NOT EXISTS seats (id INTEGER PRIMARY KEY, seat UNIQUE ON CONFLICT ROLLBACK,
    "Guest" NOT NULL ON CONFLICT ROLLBACK, meal, CONSTRAINT once UNIQUE (guest, meal DESC) ON CONFLICT ROLLBACK)`,
  ...resolutions.map(
    (how) => `CREATE TABLE IF NOT EXISTS on_${how} (id UNIQUE ON CONFLICT ${how}, note NOT NULL ON CONFLICT ROLLBACK)`,
  ),
  "CREATE TABLE IF NOT EXISTS posts (slug TEXT PRIMARY KEY, body)",
  "CREATE VIRTUAL TABLE IF NOT EXISTS search USING fts5(body, content = posts)",
  "CREATE TRIGGER IF NOT EXISTS adds AFTER INSERT ON posts BEGIN INSERT INTO search (rowid, body) VALUES (new.rowid, new.body); END",
];

export const contents: Script = {
  steps: "chats lines pins later orders audit seats posts".split(" ").map((table) => [`SELECT * FROM ${table}`]),
};

export const rebuild: readonly string[] = [
  "PRAGMA foreign_keys = OFF",
  "CREATE TABLE next (id INTEGER PRIMARY KEY, name DEFAULT 'N')",
  "INSERT INTO next SELECT * FROM chats",
  "DROP TABLE chats",
  "ALTER TABLE next RENAME TO chats",
];

const plain = (...texts: readonly string[]): Step[] => texts.map((text) => [text]);
const writes = plain(
  "INSERT OR IGNORE INTO chats VALUES (N, 'a'), (N, 'b')",
  ...["lines", "pins", "later"].map((table) => `INSERT INTO ${table} VALUES (N)`),
  "DELETE FROM chats WHERE id = N",
  "DELETE FROM later",
  "INSERT INTO orders VALUES (N + N), (N + N)",
  "INSERT INTO seats VALUES (N, N, nullif(N, 0), N)",
  "INSERT OR ABORT INTO seats VALUES (N, N, N, N)",
  "INSERT OR ROLLBACK INTO seats VALUES (N, N, N, N)",
  "UPDATE seats SET seat = N WHERE id = N",
  "INSERT OR REPLACE INTO posts VALUES (N, 'tea')",
  "SELECT body FROM search WHERE search MATCH 'tea'",
  "SELECT 'a' LIKE 'A' AS same",
);
const openings: readonly (readonly Step[])[] = [
  [],
  [],
  [["SELECT * FROM chats", "first"]],
  [["SELECT * FROM audit", "around"], ["DROP TABLE IF EXISTS missing"]],
  plain("CREATE INDEX named ON chats (name)", "DROP INDEX named"),
  plain("PRAGMA foreign_keys = OFF"),
  plain("PRAGMA defer_foreign_keys = ON"),
  plain("PRAGMA case_sensitive_like = ON"),
  plain(...rebuild),
  plain([...rebuild, "PRAGMA foreign_keys = ON"].join(";")),
];

/** Draws a conflict that is not resolved with `ROLLBACK`, in a table that has such a clause too, and reads that table. */
export function drawConflict(random: Random): Script {
  const table = `on_${random.pick(resolutions)}`;
  const rows = Array.from({ length: 4 }, (_, note) => `(${random.below(3)}, ${note})`);
  const steps = plain(`DELETE FROM ${table}`, `INSERT INTO ${table} VALUES ${rows.join()}`, `SELECT * FROM ${table}`);
  return { steps, catches: random.chance(0.5) };
}

export function drawScript(random: Random): Script {
  const opening = random.pick(openings);
  // A plain object ignores this pragma after a write. A state machine obeys it, as a class does.
  const count = opening.at(-1)?.[0].endsWith("foreign_keys = ON") === true ? 0 : 1 + random.below(3);
  const steps = [...opening, ...Array.from({ length: count }, () => random.pick(writes))];
  const numbered = ([text, reading]: Step): Step => {
    const own = text.replaceAll(/\bN\b/g, () => String(random.below(4)));
    return reading === undefined ? [own] : [own, reading];
  };
  return { steps: steps.map(numbered), catches: random.chance(0.5) };
}
