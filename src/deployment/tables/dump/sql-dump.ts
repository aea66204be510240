/**
 * Writes definitions and rows as an SQL script for `sqlite3`.
 *
 * The script is one transaction, so one that breaks off stores nothing. Indexes, views and triggers follow the rows, so
 * that no trigger sees them arrive. Each statement has one line, because `sqlite3` takes some lines for its own commands.
 */

import { plainTrigger } from "../../../classes/tables/fence.ts";
import { valuesTable } from "../../../classes/tables/stored-values.ts";
import type { Definition } from "../../../support/sql/definitions.ts";
import { isLocalName, isShownName } from "../../../support/sql/reserved-names.ts";
import type { RowBlock } from "../../../support/sql/page-codec.ts";
import { listed, quoted } from "../../../support/sql/table-shape.ts";
import { folded, tokensOf } from "../../../support/sql/tokens.ts";
import { brokenDumpEnd, dumpEnd, dumpWarning } from "../../../support/dump-markers.ts";
import { commentOf, literalOf } from "./literals.ts";
import { storedJson } from "./stored-json.ts";

/** A table's definition comes before its rows. */
export type DumpPart =
  | Definition
  | RowBlock
  /** They run when all tables have their rows. */
  | { readonly statements: readonly string[] }
  | { readonly warning: string };

const start = "PRAGMA foreign_keys = OFF;\nPRAGMA ignore_check_constraints = ON;\nBEGIN;\n";
const valuesDefinition = " (key TEXT PRIMARY KEY, value BLOB NOT NULL, json TEXT) WITHOUT ROWID";

/** Throws if the first part can't be read. After a later error, the stream ends with statements that fail the load. */
export async function sqlDump(title: string, parts: AsyncIterable<DumpPart>): Promise<ReadableStream<Uint8Array>> {
  const [texts, encoder] = [script(title, parts), new TextEncoder()];
  let first: IteratorResult<string, void> | null = await texts.next();
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    try {
      const next = first ?? (await texts.next());
      first = null;
      if (next.done === true) controller.close();
      else controller.enqueue(encoder.encode(next.value));
    } catch (error) {
      controller.enqueue(
        encoder.encode(brokenDumpEnd + commentOf(error instanceof Error ? error.message : String(error))),
      );
      controller.close();
    }
  };
  return new ReadableStream({ pull, cancel: async () => void (await texts.return()) }, { highWaterMark: 0 });
}

async function* script(title: string, parts: AsyncIterable<DumpPart>): AsyncGenerator<string, void> {
  const statements: string[] = [];
  /** For each table, the columns whose numbers need a decimal point to stay reals. */
  const tables = new Map<string, ReadonlySet<string>>();
  let text = commentOf(title) + start;
  for await (const part of parts) {
    if ("warning" in part) text += commentOf(dumpWarning + part.warning);
    else if ("statements" in part) statements.push(...part.statements);
    else if ("definition" in part) {
      const { table, indexes } = part;
      const definition = table === valuesTable ? valuesDefinition : part.definition;
      // The copies of virtual tables have local names.
      const isShown = isShownName(table) || isLocalName(table);
      // The statements of the last table also create the views and triggers of all others.
      statements.push(...indexes.filter((one) => isShown || !/^CREATE (?:UNIQUE )?INDEX\b/.test(one)));
      if (!isShown) continue;
      tables.set(table, otherThanIntegers(definition));
      text += lineOf(`CREATE TABLE ${quoted(table)}${definition}`);
    } else {
      const reals = tables.get(part.table);
      if (reals === undefined || part.rows.length === 0) continue;
      yield text + insertsOf(part.table === valuesTable ? withJson(part) : part, reals);
      text = "";
    }
  }
  // A snapshot has marks for its receiver in the form of a `SELECT`.
  const lines = statements
    .filter((one) => /^(?:CREATE|DROP|INSERT|DELETE)\b/.test(one))
    .map((one) => lineOf(one.startsWith("CREATE TRIGGER") ? plainTrigger(one) : one));
  yield `${text}${lines.join("")}PRAGMA ignore_check_constraints = OFF;\n${dumpEnd}`;
}

function insertsOf({ table, columns, rows }: RowBlock, reals: ReadonlySet<string>): string {
  const head = `INSERT INTO ${quoted(table)} (${listed(columns)}) VALUES (`;
  const areIntegers = columns.map((column) => !reals.has(folded(column)));
  const valuesOf = (row: RowBlock["rows"][number]): string =>
    row.map((value, at) => literalOf(value, areIntegers[at] === true)).join(", ");
  return rows.map((row) => `${head}${valuesOf(row)});\n`).join("");
}

function withJson({ table, columns, rows }: RowBlock): RowBlock {
  const jsonOf = (value: unknown): string | null => (value instanceof Uint8Array ? storedJson(value) : null);
  return { table, columns: [...columns, "json"], rows: rows.map((row) => [...row, jsonOf(row[1])]) };
}

/** Leaves out the comments, one of which could hide the semicolon. */
function lineOf(statement: string): string {
  const tokens = tokensOf(statement);
  const words = tokens.map(({ start: from, end }, at) => {
    return (at === 0 || tokens[at - 1]?.end === from ? "" : " ") + statement.slice(from, end);
  });
  return `${words.join("")};\n`;
}

/** Returns the columns whose type does not begin like that of an integer. */
function otherThanIntegers(definition: string): ReadonlySet<string> {
  const tokens = tokensOf(definition);
  const names = tokens.filter(({ depth }, at) => {
    const isName = depth === 1 && ["(", ","].includes(tokens[at - 1]?.key ?? "");
    const type = tokens[at + 1]?.key ?? "";
    return isName && (!type.includes("int") || type === "constraint");
  });
  return new Set(names.map(({ value }) => value));
}
