/** A schema with all that SQLite offers, and random statements for it. */

const wide = Array.from({ length: 98 }, (_, at) => `c${at}`);

export const ordinarySchema: readonly string[] = [
  `CREATE TABLE "users" (id INTEGER PRIMARY KEY AUTOINCREMENT, email TEXT COLLATE NOCASE UNIQUE, age INTEGER, edits INTEGER DEFAULT 0,
    boss INTEGER REFERENCES users ON DELETE CASCADE ON UPDATE CASCADE, CONSTRAINT adult CHECK ("users"."age" <> 3))`,
  "CREATE TABLE posts (slug TEXT PRIMARY KEY, author INTEGER REFERENCES users ON DELETE CASCADE ON UPDATE CASCADE, body)",
  'CREATE UNIQUE INDEX posts_by_body ON posts (lower(body) DESC, author) WHERE "posts"."author" > 1',
  "CREATE TABLE likes (post TEXT REFERENCES posts ON DELETE SET NULL ON UPDATE CASCADE, value)",
  "CREATE TABLE bücher (a TEXT COLLATE NOCASE, b, c UNIQUE, d AS (c || 'x') UNIQUE, PRIMARY KEY (b DESC, a)) WITHOUT ROWID",
  'CREATE TABLE raft_trips (rowid TEXT, "two words" ANY, n INT NOT NULL ON CONFLICT REPLACE DEFAULT 1 UNIQUE ON CONFLICT REPLACE) STRICT',
  `CREATE TABLE wide (k UNIQUE, author REFERENCES users ON DELETE CASCADE, ${wide.join(", ")})`,
  "CREATE TABLE audit (what TEXT, CHECK (audit.what <> 'never'))",
  "CREATE VIEW adults AS SELECT id, email FROM users WHERE age > 1",
  "CREATE TRIGGER adds INSTEAD OF INSERT ON adults BEGIN INSERT INTO users (email, age) VALUES (NEW.email, 5); END",
  "CREATE TRIGGER counts AFTER UPDATE ON users BEGIN UPDATE users SET edits = edits + 1 WHERE id = NEW.id; END",
  "CREATE TRIGGER logs BEFORE DELETE ON posts WHEN OLD.author < 4 OR OLD.body = 1 BEGIN INSERT INTO audit VALUES (OLD.slug); END",
  "CREATE TRIGGER stops AFTER INSERT ON likes WHEN NEW.value = 2 BEGIN SELECT RAISE(IGNORE); END",
  "CREATE VIRTUAL TABLE search USING fts5(email, content = 'users', content_rowid = 'id')",
];

const values = [
  ..."1 2 3 7 1.0 2.5 NULL 'a' 'A' 'b' '1' x'00ff' x'' 9e999 1234567890123456789 1234567890123456790 -9223372036854775808".split(
    " ",
  ),
  "CAST(x'61eda0bd' AS TEXT)",
  "CAST(x'efbbbf610062' AS TEXT)",
];

/** `#` is a small number, `$` a short text, `%` any value, and `!` a way to resolve conflicts. */
const forms = [
  "INSERT ! INTO users (email, age) VALUES ($, #), (%, #)",
  "INSERT ! INTO users (id, email, boss) VALUES (#, $, #)",
  "INSERT ! INTO users (id) VALUES (#), (#)",
  "INSERT ! INTO users (id, age) VALUES (123456789012345678#, %)",
  "INSERT INTO users (email) VALUES ($) ON CONFLICT (email) DO UPDATE SET age = ifnull(age, 0) + 1",
  "INSERT INTO adults (email) VALUES ($)",
  "UPDATE ! users SET boss = # WHERE id > #",
  "UPDATE ! users SET id = id + # WHERE id = #",
  "UPDATE ! users SET email = $ WHERE id = #",
  "DELETE FROM users WHERE id = # OR id > 100",
  "DELETE FROM sqlite_sequence",
  "INSERT ! INTO posts VALUES ($, #, %), (%, #, $)",
  "UPDATE ! posts SET author = #, body = $ WHERE slug = $",
  "UPDATE ! posts SET slug = % WHERE author = #",
  "UPDATE ! posts SET oid = # WHERE slug = $",
  "DELETE FROM posts WHERE rowid = (SELECT min(rowid) FROM posts)",
  "INSERT ! INTO likes SELECT slug, % FROM posts LIMIT 2",
  "UPDATE likes SET value = % WHERE rowid = #",
  "UPDATE likes SET value = value / 2",
  "INSERT ! INTO bücher VALUES ($, %, %), ($, #, #)",
  "UPDATE ! bücher SET c = % WHERE a = $",
  "UPDATE ! bücher SET a = upper(a), b = # WHERE c > #",
  "DELETE FROM bücher WHERE b = %",
  "INSERT INTO raft_trips VALUES ($, %, nullif(#, 2))",
  'UPDATE raft_trips SET "two words" = %, n = n + # WHERE _rowid_ > #',
  "INSERT ! INTO wide (k, author, c0, c97) VALUES (#, nullif(#, 1), %, %)",
  `UPDATE wide SET author = NULL, ${wide.map((column) => `${column} = #`).join(", ")} WHERE k = #`,
  "UPDATE ! wide SET c97 = %, k = # WHERE k = #",
  "DELETE FROM audit",
];

/** @param below returns a random whole number below its argument */
export function drawStatement(below: (count: number) => number): string {
  const pick = (some: readonly string[]): string => some[below(some.length)] ?? "";
  return pick(forms).replaceAll(/[#$%!]/g, (sign) => {
    if (sign === "#") return String(1 + below(5));
    if (sign === "$") return pick(["'a'", "'A'", "'b'", "'c'"]);
    return sign === "%" ? pick(values) : pick(["", "OR REPLACE", "OR REPLACE", "OR IGNORE", "OR FAIL"]);
  });
}
