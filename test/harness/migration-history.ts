/** Makes up the migrations of an application that has grown for years, with about three statements in each. */

export function migrationHistory(length: number): readonly (readonly string[])[] {
  const columns: string[][] = [];
  const definition = (table: number, name = `t${table}`): string =>
    `CREATE TABLE ${name} (${["id TEXT PRIMARY KEY", "owner TEXT REFERENCES t0 ON DELETE CASCADE", "name TEXT NOT NULL", ...(columns[table] ?? [])].join(", ")})`;
  const index = (table: number): string => `CREATE INDEX t${table}_owner ON t${table} (owner)`;
  const create = (): readonly string[] => [definition(columns.push([]) - 1), index(columns.length - 1)];
  const add = (table: number, name: string): string => {
    columns[table]?.push(`${name} TEXT`);
    return `ALTER TABLE t${table} ADD COLUMN ${name} TEXT`;
  };
  const rebuild = (table: number): readonly string[] => [
    "PRAGMA foreign_keys = OFF",
    definition(table, "rebuilt"),
    `INSERT INTO rebuilt SELECT * FROM t${table}`,
    `DROP TABLE t${table}`,
    `ALTER TABLE rebuilt RENAME TO t${table}`,
    index(table),
    "PRAGMA foreign_keys = ON",
  ];
  return Array.from({ length }, (_, step) => {
    if (step === 0) return [...create(), ...create(), "INSERT INTO t0 VALUES ('root', NULL, 'Root')"];
    // Beyond 40 tables, SQLite's own time for each statement would hide how the library's time grows.
    if (step % 3 === 0 && columns.length < 40) return create();
    const table = 1 + ((7 * step) % (columns.length - 1));
    if (step % 10 === 1) return rebuild(table);
    return [add(table, `a${step}`), add(table, `b${step}`), `UPDATE t${table} SET a${step} = name`];
  });
}
