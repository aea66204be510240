/** Divides the SQL of a class into statements, and tells their kinds apart. */

import { type Token, tokensOf } from "../sql/tokens.ts";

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

/** The texts of a class are few, unless it writes values into them. */
const known = new Map<string, readonly Statement[]>();
const mostKnown = 1000;
const longestKnown = 2000;

/** Returns one statement at least. */
export function readStatements(text: string): readonly Statement[] {
  const before = known.get(text);
  if (before !== undefined) return before;
  const found = divide(text);
  if (known.size >= mostKnown) known.clear();
  if (text.length <= longestKnown) known.set(text, found);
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
  const texts = lists.filter((list) => list.length > 0).map((list) => text.slice(list[0]?.start, list.at(-1)?.end));
  return (texts.length === 0 ? [text] : texts).map((one) => {
    const tokens = tokensOf(one);
    return { text: one, tokens, kind: kindOf(tokens) };
  });
}

export function createsTrigger([first, second, third]: readonly Token[]): boolean {
  const isTemporary = second?.key === "temp" || second?.key === "temporary";
  return first?.key === "create" && (isTemporary ? third : second)?.key === "trigger";
}

/** The table of `DROP TABLE` or `ALTER TABLE`, as SQLite compares names. Undefined for other statements. */
export function tableAfter(verb: "drop" | "alter", { tokens }: Statement): string | undefined {
  if (tokens[0]?.key !== verb || tokens[1]?.key !== "table") return undefined;
  const at = tokens[2]?.key === "if" && tokens[3]?.key === "exists" ? 4 : 2;
  return tokens[tokens[at + 1]?.key === "." ? at + 2 : at]?.value;
}

/** Whether SQL resolves conflicts with `REPLACE`, which is also the name of a function. */
export function replaces(tokens: readonly Token[]): boolean {
  return tokens.some(({ key }, at) => key === "replace" && tokens[at + 1]?.key !== "(");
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
const sources = /^(?:current_(?:date|time|timestamp)$|sqlite_|pragma_|raft_watch_schema)/;
const now = /^(?:now|subsec(?:ond)?)$/i;

/**
 * Whether SQL names anything by which it might do something else on another node: the clock, chance, or the node's past.
 *
 * @param bindings if they are given, a function such as `date` counts only without a time, or if `'now'` is among the values
 */
export function mayVary(tokens: readonly Token[], bindings?: readonly unknown[]): boolean {
  const mayBeNow =
    bindings === undefined ||
    [...bindings, ...tokens.map(({ value }) => value)].some((value) => typeof value === "string" && now.test(value));
  return tokens.some(({ kind, value }, at) => {
    if (kind === "other") return false;
    if (sources.test(value)) return true;
    if (tokens[at + 1]?.key !== "(") return false;
    return functions.has(value) || (dates.has(value) && (mayBeNow || lacksTime(tokens, at)));
  });
}

/** @param at the place of the name of a function such as `date` */
function lacksTime(tokens: readonly Token[], at: number): boolean {
  if (tokens[at]?.value !== "strftime") return tokens[at + 2]?.key === ")";
  const inner = tokens[at].depth + 1;
  const next = tokens.find(
    ({ key, depth }, place) => place > at + 1 && (depth < inner || (key === "," && depth === inner)),
  );
  return next?.key !== ",";
}
