/** Draws programs whose triggers keep a full-text index of some rows, in the ways that applications write them. */

import type { Random } from "../simulation/core/random.ts";

type OfRow = (row: string) => string;

const conditions: readonly OfRow[] = [
  () => "1",
  (row) => `NOT ${row}.hidden`,
  (row) => `${row}.hidden=0 AND ${row}."id" BETWEEN 2 AND 9`,
  (row) => `(${row}.hidden IS NOT 1 OR ${row}.title = 'FOX')`,
  (row) => `CASE WHEN ${row}.hidden AND ${row}.id > .5e1 THEN 0 ELSE 1 END`,
  (row) => `${row}.title IN ('red', 'tea') AND ${row}.hidden <> '1'`,
];
const texts: readonly OfRow[] = [
  (row) => `${row}.title, ${row}.body`,
  (row) => `${row}.title, NULL`,
  (row) => `coalesce(${row}.title, 'none')||' x', iif(${row}.hidden, '', ${row}.body)`,
  (row) => `${row}.title, (SELECT group_concat(value) FROM json_each(json_array(${row}.body, 'tea')))`,
];

export function drawIndexingProgram(random: Random): readonly string[] {
  const [holds, text] = [random.pick(conditions), random.pick(texts)];
  const add = `INSERT INTO search (rowid, title, body)`;
  const remove = `INSERT INTO Search (search, rowid, title, body)`;
  const [adding, removing] = [
    `${add} VALUES (new.id, ${text("new")});`,
    `${remove} VALUES ('delete', old.id, ${text("OLD")});`,
  ];
  const addIf = `${add} SELECT new.id, ${text("NEW")} WHERE ${holds("new")};`;
  const removeIf = `${remove} SELECT 'delete', old.id, ${text("old")} WHERE ${holds("old")};`;
  const [was, is] = [`ifnull(${holds("old")}, 0)`, `ifnull(${holds("new")}, 0)`];
  const changes = "(old.title IS NOT new.title OR old.body IS NOT new.body OR old.hidden IS NOT new.hidden)";
  const triggers = [
    random.pick([
      `AFTER INSERT ON posts WHEN ${holds("new")} BEGIN ${adding} END`,
      `AFTER INSERT ON posts FOR EACH ROW BEGIN ${addIf} END`,
    ]),
    random.pick([
      `AFTER DELETE ON posts WHEN ${holds("old")} BEGIN ${removing} END`,
      `BEFORE DELETE ON posts BEGIN ${removeIf} END`,
    ]),
    ...random.pick([
      [`AFTER UPDATE ON posts BEGIN ${removeIf} ${addIf} END`],
      [`AFTER UPDATE OF title, body, hidden ON posts WHEN ${changes} BEGIN ${removeIf} ${addIf} END`],
      [
        `BEFORE UPDATE ON posts WHEN ${was} BEGIN ${removing} END`,
        `AFTER UPDATE ON posts WHEN ${is} BEGIN ${adding} END`,
      ],
      [
        `AFTER UPDATE ON posts WHEN ${was} AND NOT ${is} BEGIN ${removing} END`,
        `AFTER UPDATE ON posts WHEN NOT ${was} AND ${is} BEGIN ${adding} END`,
        `AFTER UPDATE ON posts WHEN ${was} AND ${is} BEGIN ${removing} ${adding} END`,
      ],
    ]),
  ];
  return [
    "CREATE TABLE posts (id INTEGER PRIMARY KEY, title TEXT COLLATE NOCASE, body TEXT, hidden INTEGER)",
    `CREATE VIRTUAL TABLE search USING fts5(title, body, content = 'posts', content_rowid = id${random.pick(["", ", columnsize = 0"])})`,
    ...triggers.map((trigger, at) => `CREATE TRIGGER keeps_${at} ${trigger}`),
  ];
}

const words = ["red", "fox", "tea"];

export function drawPostWrite(random: Random): string {
  const [id, word, hidden] = [1 + random.below(10), `'${random.pick(words)}'`, random.pick(["0", "0", "1", "NULL"])];
  const insert = `INSERT OR IGNORE INTO posts VALUES (${id}, ${word}, '${random.pick(words)} ${random.pick(words)}', ${hidden})`;
  return random.pick([
    insert,
    insert,
    `UPDATE posts SET hidden = ${hidden} WHERE id = ${id}`,
    `UPDATE posts SET title = ${word}, body = title WHERE id > ${id}`,
    `DELETE FROM posts WHERE id = ${id}`,
  ]);
}

/** Their results depend on the whole index. */
export const postSearches = [...words, "none", "body: tea"].map(
  (word) => `SELECT rowid FROM search('${word}') ORDER BY rowid`,
);
