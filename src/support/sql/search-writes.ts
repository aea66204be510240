/** Reads from the text of a program's triggers how they add rows to a full-text index, and remove them. */

import { beginOf, bodyOf, meansNow, variesBesideDates, writtenPosition } from "./statement.ts";
import { optionOf } from "./definitions.ts";
import { quoted, type SchemaEntry } from "./table-shape.ts";
import { folded, type Token, tokensOf } from "./tokens.ts";

/** Stands for the name of the row in an `Expression`. No SQL can have this character. */
export const rowMarker = "\0";

export interface Expression {
  /** Equal for equal expressions, however they are spelled. */
  readonly text: string;
  readonly columns: readonly string[];
  readonly readsNew: boolean;
  readonly readsOld: boolean;
  /** Whether it depends on more than the row, such as on another table or on the clock. */
  readonly isForeign: boolean;
}

export interface SearchWrite {
  readonly trigger: string;
  /** `other`: a write that is not understood, such as one from a trigger on another table. */
  readonly kind: "add" | "remove" | "other";
  readonly event: string;
  /** The columns of `UPDATE OF`. */
  readonly of: readonly string[];
  /** All of them must hold for the write to happen. */
  readonly conditions: readonly Expression[];
  /** What an `add` passes, by the case-folded columns of the index. */
  readonly values: ReadonlyMap<string, Expression>;
}

type Tokens = readonly Token[];

/** Returns the case-folded columns of an FTS5 table. */
export function searchColumns({ sql }: SchemaEntry): readonly string[] {
  return listIn(tokensOf(sql)).flatMap(([name, next]) => (name === undefined || next?.key === "=" ? [] : name.value));
}

export function readSearchWrites(search: SchemaEntry, schema: readonly SchemaEntry[]): readonly SearchWrite[] {
  const name = folded(search.name);
  return schema.flatMap((entry) => {
    if (entry.type !== "trigger") return [];
    const body = bodyOf(tokensOf(entry.sql));
    const writes = body.filter((tokens) => tokens[writtenPosition(tokens)]?.value === name);
    if (writes.length === 0) return [];
    const reader = new TriggerReader(entry, search, schema);
    const isSkippable = (write: Tokens): boolean =>
      body
        .slice(0, body.indexOf(write))
        .some((one) => one.some(({ key }, at) => key === "raise" && one[at + 2]?.key === "ignore"));
    return writes.flatMap((write) => reader.read(write, isSkippable(write)) ?? []);
  });
}

class TriggerReader {
  private readonly trigger: SchemaEntry;
  private readonly search: SchemaEntry;
  private readonly content: string | undefined;
  private readonly contentColumns: readonly string[];
  private readonly tables: readonly string[];

  constructor(trigger: SchemaEntry, search: SchemaEntry, schema: readonly SchemaEntry[]) {
    const tables = schema.filter(({ type }) => type === "table" || type === "view");
    this.trigger = trigger;
    this.search = search;
    this.content = optionOf(search, "content");
    this.tables = tables.map(({ name }) => folded(name));
    const declared = listIn(tokensOf(tables[this.tables.indexOf(this.content ?? "")]?.sql ?? ""));
    this.contentColumns = [...declared.flatMap(([name]) => name?.value ?? []), "rowid", "_rowid_", "oid"];
  }

  /** Returns undefined for a statement that neither adds nor removes single rows. */
  read(write: Tokens, isSkippable: boolean): SearchWrite | undefined {
    const rest = write.slice(writtenPosition(write) + 1);
    if (write[0]?.key === "update") return undefined;
    if (write[0]?.key === "delete") return this.written("remove", rest.slice(1));
    const hasList = rest[0]?.key === "(";
    const columns = hasList ? listIn(rest).map(([name]) => name?.value ?? "") : searchColumns(this.search);
    const [verb, ...source] = rest.slice(hasList ? closingOf(rest, 0) + 1 : 0);
    const [selection = [], where = []] = split(source, "where");
    const [selected = [], from] = split(selection, "from");
    const items =
      verb?.key === "values" ? listIn(source) : split(selected, ",").map((item) => split(item, "as")[0] ?? []);
    const command = items[columns.indexOf(folded(this.search.name))];
    if (command !== undefined && command[0]?.key !== "null") {
      return command[0]?.value === "delete" ? this.written("remove", where) : undefined;
    }
    // A trigger can also select its row from the table again.
    const alias = from?.at(-1)?.value;
    const isOwnRow =
      from === undefined || (from[0]?.value === this.content && from.length <= 3 && split(from, ",").length === 1);
    const isPlain = verb?.key === "values" ? closingOf(source, 0) === source.length - 1 : verb?.key === "select";
    const hasClauses = source.some(({ key, depth }) => depth === 0 && clauses.has(key));
    if (isSkippable || !isPlain || !isOwnRow || hasClauses || items.length !== columns.length) {
      return this.written("other", []);
    }
    const values = new Map(columns.map((column, at) => [column, this.expression(items[at] ?? [], alias)]));
    return { ...this.written("add", where, alias), values };
  }

  private written(kind: SearchWrite["kind"], where: Tokens, alias?: string): SearchWrite {
    const tokens = tokensOf(this.trigger.sql);
    const [head = [], when = []] = split(tokens.slice(0, beginOf(tokens)), "when");
    const [event, , ...of] = head.slice(
      head.findIndex(({ key }) => ["insert", "update", "delete"].includes(key)),
      head.findIndex(({ key }) => key === "on"),
    );
    const conditions = [...conjunctsOf(when), ...conjunctsOf(where).filter((one) => !findsRow(one, this.search))]
      // A class's triggers have a condition of the library.
      .filter((one) => !one.some(({ value }) => value === "raft_watch_mode"))
      .map((one) => this.expression(one, alias));
    return {
      trigger: this.trigger.name,
      kind: folded(this.trigger.tbl_name) === this.content ? kind : "other",
      event: event?.key ?? "",
      of: of.filter(({ key }) => key !== ",").map(({ value }) => value),
      conditions,
      values: new Map(),
    };
  }

  /** @param alias the name under which the statement selects the row from its table */
  private expression(tokens: Tokens, alias: string | undefined): Expression {
    const [columns, rows, others] = [[] as string[], new Set<string>(), [] as Token[]];
    let text = "";
    for (let at = 0; at < tokens.length; at += 1) {
      const [before, token, next] = [tokens[at - 1], tokens[at] as Token, tokens[at + 1]];
      const isName = token.kind === "word" || token.kind === "quoted";
      const isQualified = isName && next?.key === "." && ["new", "old", alias].includes(token.value);
      const isBare =
        isName &&
        alias !== undefined &&
        next?.key !== "(" &&
        before?.key !== "." &&
        this.contentColumns.includes(token.value);
      if (isQualified || isBare) {
        if (isQualified) at += 2;
        columns.push(tokens[at]?.value ?? "");
        rows.add(isQualified && token.value === "old" ? "old" : "new");
        text += ` ${columnOfRow(columns.at(-1) ?? "")}`;
        continue;
      }
      // An operator or a number can have several tokens.
      const isJoined =
        before?.end === token.start && before.kind === "other" && (token.kind === "other" || before.key === ".");
      const isSeparate = /[(),]/.test(token.key) || /[(),]/.test(before?.key ?? "");
      text +=
        (isJoined && !isSeparate ? "" : " ") +
        (token.kind === "word" ? token.key : this.trigger.sql.slice(token.start, token.end));
      others.push(token);
    }
    const readsTables =
      others.some(({ key }) => key === "from" || key === "in") &&
      others.some(({ kind, value }) => kind !== "string" && this.tables.includes(value));
    const readsClock = others.some(({ kind, value }) => kind === "string" && meansNow(value));
    const isForeign =
      readsTables || readsClock || variesBesideDates(tokens) || others.some(({ key }) => key === "raise");
    return { text: text.trim(), columns, readsNew: rows.has("new"), readsOld: rows.has("old"), isForeign };
  }
}

const clauses = new Set(["group", "limit", "union", "except", "intersect", "join", "distinct"]);

/** The plus removes the column's affinity, which `NEW` and `OLD` do not have either. */
export function columnOfRow(column: string): string {
  return `(+${rowMarker}.${quoted(column)})`;
}

/** Whether a condition only finds the trigger's own row, as `id = NEW.id` and `rowid = OLD.id` do. */
function findsRow(condition: Tokens, search: SchemaEntry): boolean {
  const sides = split(condition, "=").filter((side) => side.length > 0);
  const isColumn = (side: Tokens): boolean => side.length === 1 || (side.length === 3 && side[1]?.key === ".");
  const ofTrigger = sides.filter(([row]) => ["new", "old"].includes(row?.value ?? ""));
  if (sides.length !== 2 || !sides.every(isColumn) || ofTrigger.length !== 1) return false;
  const names = sides.map((side) => side.at(-1)).map((name) => (name?.kind === "string" ? "" : name?.value));
  return names[0] === names[1] || names.every((name) => name === "rowid" || name === optionOf(search, "content_rowid"));
}

/** Divides a condition at each `AND` that joins two of its own parts. */
function conjunctsOf(tokens: Tokens): readonly Tokens[] {
  if (tokens.length === 0) return [];
  const isEnclosed = tokens[0]?.key === "(" && closingOf(tokens, 0) === tokens.length - 1;
  if (isEnclosed && !["select", "with", "values"].includes(tokens[1]?.key ?? "")) {
    return conjunctsOf(tokens.slice(1, -1));
  }
  let [cases, isBetween] = [0, false];
  const joints: number[] = [];
  for (const [at, { key, depth }] of tokens.entries()) {
    if (depth !== tokens[0]?.depth || tokens[at - 1]?.key === ".") continue;
    cases += Number(key === "case") - Number(key === "end");
    if (cases > 0) continue;
    if (key === "or") return [tokens];
    if (key === "and" && !isBetween) joints.push(at);
    if (key === "and" || key === "between") isBetween = key === "between";
  }
  if (joints.length === 0) return [tokens];
  return [...joints, tokens.length].flatMap((end, at) => conjunctsOf(tokens.slice((joints[at - 1] ?? -1) + 1, end)));
}

/** Divides tokens at each keyword or sign of this kind that is outside their parentheses. `WHEN` divides only once. */
function split(tokens: Tokens, separator: string): readonly Tokens[] {
  const parts: Token[][] = [[]];
  for (const [at, token] of tokens.entries()) {
    const isOuter = token.depth === tokens[0]?.depth && ![".", "distinct"].includes(tokens[at - 1]?.key ?? "");
    if (isOuter && token.key === separator && (separator !== "when" || parts.length === 1)) parts.push([]);
    else parts.at(-1)?.push(token);
  }
  return parts;
}

/** Returns the items between the first pair of parentheses. */
function listIn(tokens: Tokens): readonly Tokens[] {
  const open = tokens.findIndex(({ key }) => key === "(");
  return open < 0 ? [] : split(tokens.slice(open + 1, closingOf(tokens, open)), ",");
}

function closingOf(tokens: Tokens, open: number): number {
  return tokens.findIndex(({ key, depth }, at) => at > open && key === ")" && depth === tokens[open]?.depth);
}
