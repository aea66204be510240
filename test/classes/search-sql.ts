/** Statements for FTS5 tables with their own rows, as applications write them. */

import type { Random } from "../simulation/core/random.ts";

export const searchSchema = [
  "CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)",
  // It is older than its table.
  "CREATE TRIGGER added AFTER INSERT ON notes BEGIN INSERT INTO docs (rowid, title, body) VALUES (NEW.id, 'note', NEW.text); END",
  `CREATE VIRTUAL TABLE IF NOT EXISTS Docs USING fts5(title, "body", tag UNINDEXED, tokenize = 'porter unicode61', prefix = 2 -- end\n)`,
  "CREATE TRIGGER changed AFTER UPDATE ON notes BEGIN UPDATE docs SET body = NEW.text, tag = docs.title WHERE docs.rowid = OLD.id; END",
  "CREATE TRIGGER removed AFTER DELETE ON notes BEGIN SELECT 1; DELETE FROM docs WHERE rowid = OLD.id; END",
  "INSERT INTO docs VALUES ('first', 'red foxes', 1)",
];

const words = ["red", "fox", "running", "tea", "größe"];

/** Their results depend on all rows and on the whole index. */
export const searchQueries = [
  "SELECT rowid, title, body, quote(tag) AS tag FROM docs ORDER BY rowid",
  `SELECT rowid, rank, highlight(docs, 1, '[', ']') AS found FROM docs('${words.join(" OR ")}') ORDER BY rank, rowid`,
];

export function drawSearchWrite(random: Random): string {
  const word = (): string => `'${random.pick(words)}'`;
  const id = (): number => 1 + random.below(8);
  const text = `'${random.pick(words)} ${random.pick(words)}'`;
  const or = random.pick(["", "OR REPLACE", "OR IGNORE"]);
  return random.pick([
    `INSERT INTO docs VALUES (${word()}, ${text}, ${random.pick(["NULL", "1.5", "x'00ff'", "'7'"])})`,
    `INSERT ${or} INTO main."DOCS" (rowid, body) VALUES (${id()}, ${text}), (${id()}, ${word()})`,
    `REPLACE INTO [docs](rowid, title) VALUES (${id()}, ${text})`,
    `INSERT INTO docs (title) SELECT body FROM docs WHERE docs MATCH ${word()} ORDER BY rowid LIMIT 2`,
    `WITH w(x) AS (VALUES (${text})) INSERT INTO docs (body) SELECT x FROM w`,
    `INSERT INTO docs (docs) VALUES ('${random.pick(["optimize", "rebuild", "integrity-check"])}')`,
    `UPDATE docs SET body = ${text} WHERE docs MATCH ${word()}`,
    `UPDATE docs AS d SET (title, tag) = (d.body, d.rowid) WHERE d.body MATCH ${word()}`,
    `UPDATE docs SET tag = (SELECT text FROM notes WHERE id = docs.rowid) IS DISTINCT FROM body`,
    `UPDATE ${or} docs SET rowid = ${id()} WHERE rowid = ${id()}`,
    `UPDATE docs SET title = notes.text FROM notes WHERE notes.id = docs.rowid`,
    `DELETE FROM docs WHERE docs = ${word()} AND rowid > ${id()} -- end`,
    `DELETE FROM "docs"WHERE tag = '7' OR rowid = ${id()}`,
    random.chance(0.2) ? "DELETE FROM docs" : `DELETE FROM notes WHERE id = ${id()}`,
    `INSERT ${or} INTO notes VALUES (${id()}, ${text})`,
    `UPDATE notes SET text = ${text} WHERE id = ${id()}`,
  ]);
}

/** Lists of definitions, after each of which `docs` works again. */
export const searchMigrations = {
  "renamed twice": [
    "ALTER TABLE docs RENAME TO Other",
    "INSERT INTO notes VALUES (100, 'tea')",
    "ALTER TABLE other RENAME TO docs",
  ],
  "dropped and created again": [
    "DROP TABLE docs",
    "CREATE VIRTUAL TABLE docs USING fts5(title, body, tag, content_rowid = id)",
  ],
  "replaced by a copy": [
    "CREATE VIRTUAL TABLE next USING fts5(title, body, tag, tokenize = trigram)",
    "INSERT INTO next (rowid, title, body, tag) SELECT rowid, * FROM docs",
    "DROP TABLE docs",
    "PRAGMA legacy_alter_table = ON",
    "ALTER TABLE next RENAME TO docs",
    "PRAGMA legacy_alter_table = OFF",
  ],
};
