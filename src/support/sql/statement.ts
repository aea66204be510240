/**
 * Divides the SQL of a class into statements, and classifies them.
 *
 * The library must know what a user's SQL does before it runs: a read needs no replication, a write must be captured,
 * and a definition (`CREATE`, `ALTER`, `DROP`) follows stricter rules. This file decides that from the tokens, without
 * a full parser. It also finds SQL that "varies", which means that it could give another result on another node, as
 * `random()` does.
 */

import { isReservedName } from "./reserved-names.ts";
import { type Token, tokensOf } from "./tokens.ts";
import { detachedText } from "../memory/detached-text.ts";

export interface Statement {
  readonly text: string;
  readonly tokens: readonly Token[];
  /** `upkeep` changes neither rows nor definitions, such as `ANALYZE`. */
  readonly kind: "read" | "write" | "define" | "pragma" | "upkeep";
}

const kinds = new Map<string, Statement["kind"]>([
  ["select", "read"],
  ["values", "read"],
  ...["insert", "replace", "update", "delete"].map((key) => [key, "write"] as const),
  ...["create", "alter", "drop"].map((key) => [key, "define"] as const),
  ["pragma", "pragma"],
  ["analyze", "upkeep"],
  ["reindex", "upkeep"],
]);

/**
 * The statements of recent texts. A class usually has few texts, unless it puts values into them in place of bindings.
 */
const known = new Map<string, readonly Statement[]>();
let knownLength = 0;
/** The cache keeps texts of this length in total, because their tokens take up to 50 bytes for each character. */
const maxTotalLength = 60_000;
const maxKnownLength = 10_000;
/**
 * A longer text is refused before it is tokenized. The platform takes only 100,000 bytes, and refuses more in the same
 * way.
 */
const maxTextLength = 250_000;

/** Splits a text into its statements. Even an empty text yields one statement. */
export function readStatements(text: string): readonly Statement[] {
  if (text.length > maxTextLength) {
    throw new Error(`The text of one exec() can have at most ${maxTextLength} characters: SQLITE_TOOBIG`);
  }
  const before = known.get(text);
  if (before !== undefined) return before;
  const own = detachedText(text);
  const found = divide(own);
  if (text.length > maxKnownLength) return found;
  knownLength += text.length;
  for (const oldest of known.keys()) {
    if (knownLength <= maxTotalLength) break;
    known.delete(oldest);
    knownLength -= oldest.length;
  }
  known.set(own, found);
  return found;
}

function divide(text: string): readonly Statement[] {
  const lists: Token[][] = [[]];
  for (const token of tokensOf(text)) {
    const list = lists.at(-1) ?? [];
    // A trigger has statements of its own.
    const isOver =
      token.key === ";" && (!createsTrigger(list) || (list.at(-1)?.key === "end" && list.at(-2)?.key === ";"));
    if (isOver) lists.push([]);
    else list.push(token);
  }
  const filled = lists.filter((list) => list.length > 0);
  if (filled.length === 0) return [{ text, tokens: tokensOf(text), kind: "read" }];
  return filled.map((list) => {
    const part = text.slice(list[0]?.start, list.at(-1)?.end);
    const one = part.length === text.length ? text : detachedText(part);
    const tokens = list[0]?.start === 0 ? list : tokensOf(one);
    return { text: one, tokens, kind: kindOf(tokens) };
  });
}

export function createsTrigger([first, second, third]: readonly Token[]): boolean {
  const isTemporary = second?.key === "temp" || second?.key === "temporary";
  return first?.key === "create" && (isTemporary ? third : second)?.key === "trigger";
}

/** The position of a trigger's `BEGIN`, or -1. That word can also be the name of the trigger, its table or a column. */
export function beginOf(trigger: readonly Token[]): number {
  const table = trigger.findIndex(({ key }) => key === "on") + 1;
  return trigger.findIndex(
    ({ key, depth }, at) => at > table && key === "begin" && depth === 0 && trigger[at - 1]?.key !== ".",
  );
}

/** Returns the tokens of each statement in a trigger. */
export function bodyOf(trigger: readonly Token[]): readonly (readonly Token[])[] {
  const ends = trigger.flatMap(({ key }, at) => (key === ";" ? at : []));
  return ends.map((end, at) => trigger.slice((ends[at - 1] ?? beginOf(trigger)) + 1, end));
}

/** The position of the table or view to which a statement writes, or -1. */
export function writtenPosition(tokens: readonly Token[]): number {
  const verb = tokens.findIndex(({ key, depth }) => depth === 0 && ["into", "update", "delete"].includes(key));
  if (verb < 0) return -1;
  const at = verb + (tokens[verb]?.key === "delete" ? 2 : tokens[verb + 1]?.key === "or" ? 3 : 1);
  return tokens[at + 1]?.key === "." ? at + 2 : at;
}

/** The table of `CREATE`, `DROP` or `ALTER TABLE`, as SQLite compares names. Undefined for other statements. */
export function tableAfter(verb: "create" | "drop" | "alter", { tokens }: Statement): string | undefined {
  if (tokens[0]?.key !== verb || tokens[1]?.key !== "table") return undefined;
  const exists = verb === "create" ? 4 : 3;
  const at = tokens[2]?.key === "if" && tokens[exists]?.key === "exists" ? exists + 1 : 2;
  return tokens[tokens[at + 1]?.key === "." ? at + 2 : at]?.value;
}

export function createsFromSelect(statement: Statement): boolean {
  return (
    tableAfter("create", statement) !== undefined &&
    statement.tokens.some(({ key, depth }) => key === "as" && depth === 0)
  );
}

/** Whether SQL resolves conflicts with `REPLACE`, which is also the name of a function. */
export function replaces(tokens: readonly Token[]): boolean {
  return tokens.some(({ key }, at) => key === "replace" && tokens[at + 1]?.key !== "(");
}

/** Whether SQL has a function or an operator that may return JSON. */
export function makesJson(tokens: readonly Token[]): boolean {
  return tokens.some(({ value }, at) => value.startsWith("json") || (value === "-" && tokens[at + 1]?.key === ">"));
}

/** What is not known here, SQLite or the platform refuses. */
function kindOf(tokens: readonly Token[]): Statement["kind"] {
  const first = tokens[0]?.key ?? "";
  // SQLite carries out a pragma while it compiles it.
  if (first === "explain") return tokens.slice(0, 4).some(({ key }) => key === "pragma") ? "pragma" : "read";
  if (first !== "with") return kinds.get(first) ?? "read";
  const main = tokens.find(({ key, depth }, at) => depth === 0 && tokens[at - 1]?.key === ")" && kinds.has(key));
  return kinds.get(main?.key ?? "") ?? "read";
}

const functions = new Set("random randomblob changes total_changes last_insert_rowid".split(" "));
const dates = new Set("date time datetime julianday unixepoch strftime timediff".split(" "));
const sources = /^(?:current_(?:date|time|timestamp)$|sqlite_|pragma_)/;

/** Whether SQL names anything by which it might do something else on another node: the clock, chance, or the node's past. */
export function mayVary(tokens: readonly Token[]): boolean {
  return variesBesideDates(tokens) || hasDates(tokens);
}

/** Whether SQL calls `date` or the like. */
export function hasDates(tokens: readonly Token[]): boolean {
  return tokens.some((_, at) => callsDate(tokens, at));
}

/**
 * Like `mayVary`, but a function such as `date` counts only if it has no argument for the time. With one it reads the
 * clock only for a value such as `'now'`, which `withoutClock` covers.
 */
export function variesBesideDates(tokens: readonly Token[]): boolean {
  return tokens.some(({ kind, value }, at) => {
    if (kind === "other") return false;
    // The library's own conditions in triggers read the mode.
    if (sources.test(value) || (isReservedName(value) && value !== "raft_watch_mode")) return true;
    return callsDate(tokens, at)
      ? timesOf(tokens, at).length === 0
      : functions.has(value) && tokens[at + 1]?.key === "(";
  });
}

const withoutArguments = new Set("random total_changes last_insert_rowid sqlite_version sqlite_source_id".split(" "));

/** Whether a value makes `date` and the like read the clock. */
export function meansNow(value: unknown): boolean {
  return typeof value === "string" && /^(?:now|subsec(?:ond)?)$/i.test(value);
}

/** Returns the functions that SQL calls and that are certain to vary. Unlike `mayVary`, it finds nothing in SQL that does not. */
export function varyingCalls(tokens: readonly Token[]): readonly string[] {
  const isNow = ([from, to]: readonly [number, number]): boolean =>
    to === from + 1 && tokens[from]?.kind === "string" && meansNow(tokens[from].value);
  const varies = ({ key, value }: Token, at: number): boolean => {
    if (/^current_(?:date|time|timestamp)$/.test(key)) return tokens[at - 1]?.key !== ".";
    if (tokens[at + 1]?.key !== "(") return false;
    if (!callsDate(tokens, at)) {
      return withoutArguments.has(value) ? tokens[at + 2]?.key === ")" : value === "randomblob";
    }
    const times = timesOf(tokens, at);
    return times.length === 0 || times.some(isNow);
  };
  return tokens.filter(varies).map(({ value }) => value);
}

const comparing = new Set("= < > is not like glob when".split(" "));

/**
 * Returns the texts, and the positions among the bindings, that stand within the time of a function such as `date`.
 * It leaves out what is only compared there, and the formats and modifiers of an inner call.
 */
export function timeValues({ text, tokens }: Statement): readonly (string | number)[] {
  const times = new Set<number>();
  for (const call of tokens.keys()) {
    if (!callsDate(tokens, call)) continue;
    for (let at = call, end = closingOf(tokens, call); at < end; at += 1) times.delete(at);
    for (const [from, to] of timesOf(tokens, call)) for (let at = from; at < to; at += 1) times.add(at);
  }
  const numbers = times.size === 0 ? [] : parameterNumbers(tokens, text);
  return [...times].flatMap((at): string | number | readonly [] => {
    const [{ kind, value }, number] = [tokens[at] as Token, numbers[at]];
    if (comparing.has(tokens[at - 1]?.key ?? "")) return [];
    return kind === "string" ? value : number === undefined ? [] : number - 1;
  });
}

/** Is in the error of a statement of `withoutClock` that would have read the clock. */
export const clockMarker = "raft_reads_the_clock";

/** Returns a statement that does the same, but fails where a value such as `'now'` would make `date` or the like read the clock. */
export function withoutClock({ text, tokens }: Statement): string {
  if (!hasDates(tokens)) return text;
  const pieces = numbered(tokens, text);
  const ends = new Map(tokens.flatMap((_, at) => (callsDate(tokens, at) ? timesOf(tokens, at) : [])));
  const guarded = (from: number, to: number): string => {
    const time = textOf(from, to, from);
    const isNow = `lower(substr(CAST((${time}) AS TEXT), 1, 10)) IN ('now', 'subsec', 'subsecond')`;
    return ` CASE WHEN ${isNow} THEN json_extract('{}', '${clockMarker}') ELSE (${time}) END`;
  };
  const textOf = (from: number, to: number, guardedAt = -1): string => {
    let found = "";
    for (let at = from; at < to;) {
      const end = at === guardedAt ? undefined : ends.get(at);
      found += end === undefined ? (pieces[at] ?? "") : guarded(at, end);
      at = end ?? at + 1;
    }
    return found;
  };
  return textOf(0, tokens.length);
}

/** Returns the text of each token. Each `?` gets its number, so that it can stand twice. */
function numbered(tokens: readonly Token[], text: string): readonly string[] {
  const numbers = parameterNumbers(tokens, text);
  return tokens.map(
    ({ key, start, end }, at) => text.slice(tokens[at - 1]?.end ?? start, end) + (key === "?" ? numbers[at] : ""),
  );
}

/** Returns for each token the number that SQLite gives it, if it is a parameter. */
function parameterNumbers(tokens: readonly Token[], text: string): readonly (number | undefined)[] {
  const named = new Map<string, number>();
  let highest = 0;
  return tokens.map(({ key, start, end }) => {
    if (!/^[?:@$]/.test(key)) return undefined;
    const own = text.slice(start, end);
    const number = /^\?\d/.test(key) ? Number(key.slice(1)) : (named.get(own) ?? highest + 1);
    if (key !== "?") named.set(own, number);
    highest = Math.max(highest, number);
    return number;
  });
}

/** The position of the parenthesis that ends the call whose name is at `at`. */
function closingOf(tokens: readonly Token[], at: number): number {
  const { depth } = tokens[at] as Token;
  let end = at + 2;
  while ((tokens[end]?.depth ?? depth) > depth) end += 1;
  return end;
}

function callsDate(tokens: readonly Token[], at: number): boolean {
  const name = tokens[at];
  if (name === undefined || !dates.has(name.value) || tokens[at + 1]?.key !== "(") return false;
  // Tables and types can have these names too.
  if (["into", "as", "."].includes(tokens[at - 1]?.key ?? "")) return false;
  const end = closingOf(tokens, at);
  return !(tokens[end + 1]?.key === "as" && ["(", "not", "materialized"].includes(tokens[end + 2]?.key ?? ""));
}

/** Returns the places, from and to, of the arguments that are times. `at` is that of the name of a function such as `date`. */
function timesOf(tokens: readonly Token[], at: number): readonly (readonly [number, number])[] {
  const { value, depth } = tokens[at] as Token;
  const all: (readonly [number, number])[] = [];
  for (let [from, to] = [at + 2, at + 2]; to < tokens.length; to += 1) {
    const token = tokens[to] as Token;
    if (token.depth > depth && !(token.key === "," && token.depth === depth + 1)) continue;
    if (to > from) all.push([from, to]);
    if (token.depth === depth) break;
    from = to + 1;
  }
  return value === "strftime" ? all.slice(1, 2) : all.slice(0, value === "timediff" ? 2 : 1);
}

export function addsColumn({ tokens }: Statement): boolean {
  return tokens[0]?.key === "alter" && tokens.slice(0, 6).some(({ key }) => key === "add");
}
