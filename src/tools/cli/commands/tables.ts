/** `tables` and `rows`: show the data of an object or a state machine, a page at a time. */

import { type Command, InvalidArgumentError } from "commander";
import { type RaftAdmin, RaftError, type RowOptions, type RowPage, type TableOrigin } from "../../../client/index.ts";
import { plural } from "../../../support/format.ts";
import { cellText, rowCountText } from "../../shared/table-text.ts";
import { type Context, contextOf, parseCount, parseName, parseSize } from "../context.ts";

type Filter = Pick<RowOptions, "column" | "operator" | "value">;

interface RowFlags {
  readonly where?: Filter;
  readonly limit?: number;
  readonly after?: string;
  readonly all?: boolean;
  readonly valueSize?: number;
  readonly node?: string;
}

export const nodeHelp = "read this node's data, even if it is behind or in dispute";
const maxPageRows = 5000;
/** The most that a Worker of 0.10.0 accepts. */
const formerPageRows = 1000;
/** A table in a terminal stays readable with values of this size. */
const shownValueBytes = 60;

export function addTableCommands(program: Command): void {
  const tables = program
    .command("tables")
    .description("list the tables of an object or a state machine")
    .option("--node <id>", nodeHelp, parseName)
    .action(({ node }: { readonly node?: string }) => printTables(contextOf(tables), node));
  const rows = program
    .command("rows")
    .description("print the rows of one of its tables")
    .argument("<table>")
    .option("--where <filter>", "such as owner=ada, 'balance<0', note~text or paid=NULL", parseFilter)
    .option("--limit <count>", "at most this many rows on a page (default: 100)", parseCount)
    .option("--after <cursor>", "continue after an earlier page")
    .option("--all", "print all further pages too")
    .option("--value-size <size>", "cut longer values (default: 60, with --json 64KiB)", parseSize)
    .option("--node <id>", nodeHelp, parseName)
    .action((table: string, flags: RowFlags) => printRows(contextOf(rows), table, flags));
}

function parseFilter(text: string, earlier: Filter | undefined): Filter {
  if (earlier !== undefined) throw new InvalidArgumentError("A page has one filter. For more, query a dump.");
  const [, inQuotes, plain, operator, value = ""] =
    /^(?:"((?:[^"]|"")*)" *|([^=!<>~]+))(!=|<=|>=|[=<>~])(.*)$/s.exec(text) ?? [];
  // In `a==1` and `a<>1`, the second sign would become a part of the value, and no row would be found.
  if (operator === undefined || /^[=<>]/.test(value)) {
    throw new InvalidArgumentError(`Write a column, one of = != < <= > >= ~, and a value, as in "odd name"='text'.`);
  }
  if (/^\s*[^'\s].*\s(?:and|or)\s+\S+\s*(?:!=|[=<>~])/is.test(value)) {
    throw new InvalidArgumentError(
      "A page has one filter. For more, query a dump. To find this text, put it in 'quotes'.",
    );
  }
  const column = inQuotes?.replaceAll('""', '"') ?? plain?.trim();
  return { column, operator: operator as Filter["operator"], value: value.trim() };
}

async function printTables({ connection, output }: Context, node: string | undefined): Promise<void> {
  const list = await connection.administer((admin) => admin.listTables({ node }));
  warn(output, list);
  if (output.isJson) {
    for (const table of list.tables) await output.json(table);
    return;
  }
  const rows = list.tables.map((table) => {
    return [table.name, rowCountText(table), table.columns.map(({ name }) => name).join(", ")];
  });
  await output.table([["TABLE", "ROWS", "COLUMNS"], ...rows]);
}

async function printRows({ connection, output }: Context, table: string, flags: RowFlags): Promise<void> {
  const { where, all = false, node } = flags;
  const valueBytes = flags.valueSize ?? (output.isJson ? 65_536 : shownValueBytes);
  let { after, limit = all ? maxPageRows : 100 } = flags;
  const read = (admin: RaftAdmin): Promise<RowPage> =>
    admin.listRows(table, { ...where, after, limit, node, value_bytes: valueBytes }).catch((error: unknown) => {
      const isRefused = error instanceof RaftError && error.code === "invalid_parameter";
      if (!isRefused || flags.limit !== undefined || limit !== maxPageRows) throw error;
      limit = formerPageRows;
      return read(admin);
    });
  let page: RowPage;
  let [warning, hasHeader]: [string | null, boolean] = [null, false];
  do {
    page = await connection.administer(read);
    if (page.warning !== warning) warn(output, page);
    ({ warning } = page);
    after = page.next ?? undefined;
    const { columns, rows } = page;
    if (output.isJson) {
      await output.jsonLines(rows.map((row) => Object.fromEntries(columns.map((name, at) => [name, row[at]]))));
    } else if (rows.length > 0 || (!hasHeader && (!all || after === undefined))) {
      await output.table([columns, ...rows.map((row) => row.map(cellText))]);
      hasHeader = true;
    }
    if (!all) break;
  } while (after !== undefined);
  if (after === undefined) return;
  const bound =
    where !== undefined && page.rows.length < limit ? `This page has examined ${plural(page.examined, "row")}. ` : "";
  output.note(`${bound}The table continues. Use --all, or --after=${after}`);
}

function warn(output: Context["output"], { warning }: TableOrigin): void {
  if (warning !== null) output.note(warning, "yellow");
}
