/**
 * Inserts many rows with few statements.
 *
 * One statement with many rows is faster than one for each row, but a statement may have only 100 parameters.
 */

import type { Sql, SqlCursor, SqlRow, SqlValue } from "./sql.ts";

export type Value = SqlValue | Uint8Array;

export interface RowTarget {
  /** The names of the table and its columns, exactly as they go into the statement. */
  readonly table: string;
  readonly columns: readonly string[];
  readonly insertion: "INSERT" | "INSERT OR ABORT" | "INSERT OR REPLACE";
}

/**
 * How a column's values follow from its value in the first row: they are all equal, rise by one per row, or have no
 * pattern.
 */
type Course = "same" | "rising" | "free";

/** The most parameters of a statement in a Durable Object (Durable Objects docs, "Limits"). */
const maxParameters = 100;
/** The texts of recent statements. Most inserts need the same few, and building one takes longer than looking it up. */
const statements = new Map<string, string>();
const maxStatements = 256;

/**
 * An insert in workerd spends most of its time on parameters. So a column whose values are equal, or rise by one from
 * row to row, has a single parameter for all rows of a statement.
 *
 * @param rows one value for each column
 */
export function insertRows(sql: Sql, target: RowTarget, rows: readonly (readonly Value[])[]): void {
  if (rows.length === 0) return;
  const courses = target.columns.map((_, column) => courseOf(rows, column));
  const free = courses.filter((course) => course === "free").length;
  const most = Math.floor((maxParameters - courses.length + free) / Math.max(1, free));
  for (let at = 0; at < rows.length; at += most) insert(sql, target, rows.slice(at, at + most), courses);
}

function insert(sql: Sql, target: RowTarget, rows: readonly (readonly Value[])[], courses: readonly Course[]): void {
  const values = (rows[0] ?? []).filter((_, column) => courses[column] !== "free");
  for (const row of rows) {
    for (let column = 0; column < row.length; column += 1) {
      const value = row[column];
      if (courses[column] === "free" && value !== undefined) values.push(value);
    }
  }
  sql.exec(statementOf(target, courses, rows.length), ...values);
}

function statementOf({ table, columns, insertion }: RowTarget, courses: readonly Course[], rows: number): string {
  const into = `${insertion} INTO ${table} (${columns.join(", ")})`;
  const name = `${into} ${courses.join()} ${rows}`;
  const known = statements.get(name);
  if (known !== undefined) return known;
  let free = courses.filter((course) => course !== "free").length;
  const tuples = Array.from({ length: rows }, (_, above) => {
    let shared = 0;
    const ofRow = courses.map((course) => {
      if (course === "free") return `?${(free += 1)}`;
      shared += 1;
      return course === "same" ? `?${shared}` : `?${shared} + ${above}`;
    });
    return `(${ofRow.join(", ")})`;
  });
  const statement = `${into} VALUES ${tuples.join(", ")}`;
  if (statements.size === maxStatements) statements.clear();
  statements.set(name, statement);
  return statement;
}

function courseOf(rows: readonly (readonly Value[])[], column: number): Course {
  const first = rows[0]?.[column];
  if (rows.every((row) => Object.is(row[column], first))) return "same";
  return typeof first === "number" && rows.every((row, above) => Object.is(row[column], first + above))
    ? "rising"
    : "free";
}

/** Inserts the rows of several writes together, before any other statement can read their table. */
export class AppendedRows implements Sql {
  /** For statements that use other tables only, before which the rows need not be inserted. */
  readonly others: Sql;
  private readonly target: RowTarget;
  private rows: (readonly Value[])[] = [];

  constructor(sql: Sql, table: string, columns: readonly string[], insertion: RowTarget["insertion"] = "INSERT") {
    this.others = sql;
    this.target = { table, columns, insertion };
  }

  /** @param row one value for each column */
  append(row: readonly Value[]): void {
    this.rows.push(row);
  }

  exec<Row extends SqlRow>(statement: string, ...bindings: Value[]): SqlCursor<Row> {
    this.write();
    return this.others.exec<Row>(statement, ...bindings);
  }

  /** Inserts the rows that are not in the table yet. */
  write(): void {
    if (this.rows.length === 0) return;
    const { rows } = this;
    this.rows = [];
    insertRows(this.others, this.target, rows);
  }
}
