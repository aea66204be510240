/**
 * Hides the tables of the library and the platform from code that lists all tables, to empty or to compare them.
 *
 * A user's class shares its database with the Raft log. Code that reads `sqlite_schema` to drop or compare all tables
 * would find ours, and fail on them. So each statement of a class is rewritten here before it runs, with a filter on
 * `sqlite_schema` and `pragma_table_list`.
 */

import { isReservedNameIn } from "../../support/sql/reserved-names.ts";
import { literal } from "../../support/sql/table-shape.ts";
import { type Token, tokensOf } from "../../support/sql/tokens.ts";
import type { Statement } from "../../support/sql/statement.ts";

/** Returns the text of a statement that finds the tables of the class only. */
export function withClassTablesOnly(statement: Statement): string {
  return withUserTables(withUserSchema(statement));
}

function withUserSchema({ text, tokens, kind }: Statement): string {
  const isSchema = (token?: Token): boolean =>
    token?.kind !== "string" && /^sqlite_(?:master|schema)$/.test(token?.value ?? "");
  const first = tokens.findIndex(({ key }) => !["explain", "query", "plan"].includes(key));
  if ((kind !== "read" && kind !== "write") || !tokens.some(isSchema)) return text;
  // A common table expression hides the table of its name, unless that follows `main.`. It has no rowid of its own.
  const rowids = ["rowid", "_rowid_", "oid"].filter((name) =>
    tokens.some((one) => one.kind !== "string" && one.value === name),
  );
  const columns = ["*", ...rowids.map((name) => `rowid AS ${name}`)].join(", ");
  const own = `sqlite_schema AS (SELECT ${columns} FROM main.sqlite_schema WHERE NOT ${isReservedNameIn("name")}
    AND NOT ${isReservedNameIn("tbl_name")}), sqlite_master AS (SELECT * FROM sqlite_schema)`;
  const unqualified = tokens
    .flatMap(({ value, start }, at) =>
      value === "main" && tokens[at + 1]?.key === "." && isSchema(tokens[at + 2])
        ? { start, end: tokens[at + 2]?.start }
        : [],
    )
    .reduceRight((changed, { start, end }) => `${changed.slice(0, start)} ${changed.slice(end)}`, text);
  const hasWith = tokens[first]?.key === "with";
  const at = tokens[first + (hasWith ? 1 + Number(tokens[first + 1]?.key === "recursive") : 0)]?.start;
  return `${unqualified.slice(0, at)}${hasWith ? ` ${own},` : ` WITH ${own}`} ${unqualified.slice(at)}`;
}

/** For `PRAGMA table_list` and its function. */
function withUserTables(text: string): string {
  if (!/table_list/i.test(text)) return text;
  const tokens = tokensOf(text);
  const own = `WHERE NOT ${isReservedNameIn("name")}`;
  if (tokens[0]?.key === "pragma") {
    const listsAll = tokens.at(-1)?.value === "table_list" && (tokens.length === 2 || tokens.at(-2)?.key === ".");
    const schema = tokens.length === 2 ? "" : ` AND schema = ${literal(tokens[1]?.value ?? "")}`;
    return listsAll ? `SELECT * FROM pragma_table_list ${own}${schema}` : text;
  }
  const sources = tokens.flatMap(({ value, start, end }, at) => {
    if (value !== "pragma_table_list" || !["from", "join"].includes(tokens[at - 1]?.key ?? "")) return [];
    const [open, close] = tokens.slice(at + 1, at + 3);
    if (open?.key !== "(") return { start, end };
    return close?.key === ")" ? { start, end: close.end } : [];
  });
  // A subquery would not have the name by which the statement refers to its columns.
  const isNamed = tokens.some(({ value }, at) => value === "pragma_table_list" && tokens[at + 1]?.key === ".");
  const list = `(SELECT * FROM pragma_table_list ${own})${isNamed ? " AS pragma_table_list" : ""}`;
  return sources.reduceRight((changed, { start, end }) => changed.slice(0, start) + list + changed.slice(end), text);
}
