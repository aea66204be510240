/**
 * Reads transactions as `etcdctl txn` does, and refuses the lines of which it would ignore a part.
 *
 * The text has three parts: compares such as `mod("key") > 0`, the operations to run if all of them hold, and those to
 * run otherwise. Each operation is a line like a command of etcdctl, such as `del --prefix key`. etcdctl silently drops
 * some words that it does not understand, and a misread `del` can delete a whole range, so such a line is an error
 * here. Keys and values pass through as strings with one character for each byte.
 */

import type { Bytes, Compare, GetOperation, Operation, PutOperation, Span } from "../../client/index.ts";
import { textOf } from "./bytes.ts";
import { CliError, exitCode } from "./exit.ts";
import { splitWords, unquote, type Word } from "./txn-words.ts";
import { isFlag, mayBeSwitchValue, mistypedDash, nameBehindDash, parseSwitch, valueAsBound } from "./words.ts";

export interface Request {
  readonly operation: Operation;
  readonly printsValueOnly?: boolean;
  /** Two keys were given for a deletion, without `--range`. */
  readonly isUnmarkedRange?: boolean;
}

export interface TxnLines {
  readonly compares: readonly Compare[];
  readonly success: readonly Request[];
  readonly failure: readonly Request[];
}

/** Three parts, each ended by an empty line: compares, operations if they hold, operations if not. */
export function parseTxn(text: string): TxnLines {
  const parts: string[][] = [[], [], []];
  let part = 0;
  const lines = text.replace(/^\uFEFF/, "").split("\n");
  for (const line of lines.map(trim)) {
    if (line === "") part += 1;
    else if (part < parts.length) parts[part]?.push(line);
    else throw wrong(line, "comes after the third empty line, which ends the transaction.");
  }
  const [compares = [], success = [], failure = []] = parts;
  return {
    compares: compares.map(parseCompare),
    success: success.map(parseRequest),
    failure: failure.map(parseRequest),
  };
}

function trim(line: string): string {
  return line.replaceAll(/^\p{White_Space}+|(?<!\p{White_Space})\p{White_Space}+$/gu, "");
}

const targets = new Map([
  ["value", "value"],
  ["val", "value"],
  ["version", "version"],
  ["ver", "version"],
  ["create", "createRevision"],
  ["c", "createRevision"],
  ["mod", "modRevision"],
  ["m", "modRevision"],
  ["lease", "lease"],
] as const);

const quoted = /"(?:[^"\\]|\\[^])*"|`[^`]*`|'[^']*'/.source;
const comparison = new RegExp(
  `^(\\w+)\\(\\s*(${quoted}|[^)"'\`][^)"]*?)\\s*\\)\\s*(!=|=|<|>)\\s*(${quoted}|[^\\s"'\`=<>]\\S*)$`,
);

/** A line such as `mod("key") > "0"`. */
export function parseCompare(line: string): Compare {
  const [, name = "", keyText = "", sign = "", toText = ""] = comparison.exec(trim(line)) ?? [];
  const target = targets.get(name as "value");
  if (target === undefined) {
    const hint = `Write it as value("key") = "text", version("key") > 0, create("key") = 0 or mod("key") = 7.`;
    throw wrong(line, "is not a compare.", hint);
  }
  // Text in backquotes has no escapes.
  const [key = "", to = ""] = [keyText, toText].map((text) => unquote(text.replace(/^`([^]*)`$/, "'$1'")));
  const op = sign as "=" | "!=" | "<" | ">";
  if (key === "") throw wrong(line, "has an empty key.");
  const about = { key: bytesOf(key), target, op };
  if (target === "value") return { ...about, to: bytesOf(to) };
  if (target === "lease") return { ...about, to: leaseOf(to, line) };
  if (!/^[+-]?\d+$/.test(to)) throw wrong(line, `compares ${name} with something that is not a number.`);
  const number = Math.min(Number(to), Number.MAX_SAFE_INTEGER);
  if (number >= 0) return { ...about, to: Math.abs(number) };
  // The API takes no negative numbers, and every version and revision is greater than those.
  return { ...about, op: "<", to: op === ">" || op === "!=" ? Number.MAX_SAFE_INTEGER : 0 };
}

/**
 * Converts a lease id to decimal, the form that raftctl prints. etcdctl prints ids in hexadecimal, so an id is read
 * that way if it has letters, or 16 digits with a leading zero.
 */
function leaseOf(text: string, line: string): string {
  if (/^(?!0\d{15}$)\d+$/.test(text)) return text;
  if (/^[\da-f]{1,16}$/i.test(text)) return BigInt(`0x${text}`).toString();
  throw wrong(line, "has an invalid lease id.");
}

/** The flags of each operation. Those that end with `=` have a value. */
const flagsOf = new Map([
  ["put", ["--lease=", "--prev-kv", "--ignore-value", "--ignore-lease"]],
  ["del", ["--prefix", "--from-key", "--prev-kv", "--range"]],
  [
    "get",
    [
      "--prefix",
      "--from-key",
      "--keys-only",
      "--count-only",
      "--print-value-only",
      "--limit=",
      "--rev=",
      "--order=",
      "--sort-by=",
      "--consistency=",
    ],
  ],
]);

interface Parts {
  readonly line: string;
  readonly operands: readonly string[];
  /**
   * The value of each flag. A switch, which is a flag without a value, maps to an empty string if it is on, and is
   * missing if it is off.
   */
  readonly flags: ReadonlyMap<string, string>;
  /**
   * A switch that is followed by a word such as `true`. The user may mean that word as its value, but it is an operand.
   */
  readonly switchWithValue: string | undefined;
}

/** A line such as `put key "value"`, `get key` or `del --prefix key`. */
export function parseRequest(given: string): Request {
  const line = trim(given);
  const [first, ...words] = splitWords(line);
  const command = first?.bytes ?? "";
  const known = flagsOf.get(command);
  if (known === undefined) throw notAnOperation(line);
  const parts = partsOf(line, words, known, command === "put" || words.length === 1);
  if (parts.operands.length === 0 || parts.operands.length > 2) throw notAnOperation(line);
  const has = (flag: string): boolean => parts.flags.has(flag);
  if (command === "put") return { operation: putOf(parts) };
  if (command === "get") {
    return { operation: getOf(parts), ...(has("--print-value-only") && { printsValueOnly: true }) };
  }
  const span = spanOf(parts);
  if (parts.switchWithValue !== undefined && parts.operands.length === 2) throw valueAsBound(parts.switchWithValue);
  if (has("--range") && parts.operands.length < 2) throw wrong(line, "has --range, but only one key.");
  return {
    operation: { delete: { ...span, ...(has("--prev-kv") && { previous: true }) } },
    ...(span.start !== undefined && parts.operands.length === 2 && !has("--range") && { isUnmarkedRange: true }),
  };
}

/**
 * Sorts the words of an operation into flags and operands.
 *
 * @param takesQuoted whether a quoted word that looks like an unknown flag is a key or a value. It is false where the
 * word would become a bound of a range
 */
function partsOf(line: string, words: readonly Word[], known: readonly string[], takesQuoted: boolean): Parts {
  const left = [...words];
  const operands: string[] = [];
  const flags = new Map<string, string>();
  let switchWithValue: string | undefined;
  for (let word = left.shift(); word !== undefined; word = left.shift()) {
    const [, flag = word.bytes, value] = /^(--[^=]+)=([^]*)$/.exec(word.bytes) ?? [];
    refuseMistypedFlag(word, known, takesQuoted);
    if (word.bytes === "--") {
      operands.push(...left.splice(0).map(({ bytes }) => bytes));
    } else if (known.includes(`${flag}=`)) {
      const text = value ?? left.shift()?.bytes;
      if (text === undefined) throw wrong(line, `has no value for ${flag}.`);
      if ((flags.get(flag) ?? text) !== text) throw wrong(line, `has two values for ${flag}.`);
      flags.set(flag, text);
    } else if (known.includes(flag) && !flag.endsWith("=")) {
      const isOn = parseSwitch(value ?? "true");
      if (isOn === undefined) throw wrong(line, `has a value for ${flag} that is neither true nor false.`);
      if (isOn) flags.set(flag, "");
      else flags.delete(flag);
      if (value === undefined && mayBeSwitchValue(left[0]?.bytes, operands.length)) switchWithValue = flag;
    } else if (takesQuoted ? word.isQuoted || !isFlag(word.bytes) : !/^-[^]/.test(word.bytes)) {
      operands.push(word.bytes);
    } else {
      const names = known.map((one) => one.replace("=", "")).join(", ");
      throw wrong(
        line,
        "has an unknown flag.",
        `The flags are ${names}. An argument that begins with - must follow --.`,
      );
    }
  }
  return { line, operands, flags, switchWithValue };
}

/** In a range, any word with a typographic dash may be a misspelled flag. */
function refuseMistypedFlag({ bytes, isQuoted }: Word, known: readonly string[], takesQuoted: boolean): void {
  const text = Buffer.from(bytes, "latin1").toString();
  const name = nameBehindDash(text);
  if (name === undefined) return;
  const isKnown = known.includes(`--${name}`) || known.includes(`--${name}=`);
  if (!takesQuoted || (isKnown && !isQuoted)) throw mistypedDash(text);
}

function refuseBoth({ line, flags }: Parts, first: string, second: string): void {
  if (flags.has(first) && flags.has(second)) throw wrong(line, `has both ${first} and ${second}.`);
}

function spanOf(parts: Parts): Span {
  const { line, operands, flags } = parts;
  const [key = "", end] = operands;
  refuseBoth(parts, "--prefix", "--from-key");
  if (flags.has("--prefix") || flags.has("--from-key")) {
    if (end !== undefined) throw wrong(line, "has two keys, but --prefix and --from-key take one.");
    if (key === "" || (key === "\0" && flags.has("--from-key"))) return { all: true };
    return flags.has("--prefix") ? { prefix: bytesOf(key) } : { start: bytesOf(key) };
  }
  if (key === "") throw wrong(line, "has an empty key.");
  if (end === undefined || end === "") return { key: bytesOf(key) };
  // For etcd a zero byte is the first key, and the end of all keys.
  if (key === "\0" && end === "\0") return { all: true };
  return { start: bytesOf(key), ...(end !== "\0" && { end: bytesOf(end) }) };
}

function putOf({ line, operands: [key = "", value], flags }: Parts): PutOperation {
  if (key === "") throw wrong(line, "has an empty key.");
  if (flags.has("--ignore-value") !== (value === undefined)) {
    throw wrong(line, "must have either a value or --ignore-value.");
  }
  const lease = leaseOf(flags.get("--lease") ?? "0", line);
  if (lease !== "0" && flags.has("--ignore-lease")) throw wrong(line, "has both --lease and --ignore-lease.");
  const put = {
    key: bytesOf(key),
    ...(value === undefined ? { keepValue: true } : { value: bytesOf(value) }),
    ...(lease !== "0" && { lease }),
    ...(flags.has("--ignore-lease") && { keepLease: true }),
    ...(flags.has("--prev-kv") && { previous: true }),
  };
  // The API has `keep_value`, which the types of the client do not name.
  return { put } as PutOperation;
}

/** The values of etcdctl's `--sort-by`. */
export const sorts = {
  KEY: "key",
  VERSION: "version",
  CREATE: "createRevision",
  MODIFY: "modRevision",
  VALUE: "value",
} as const;
const orders = { ASCEND: "ascending", DESCEND: "descending" } as const;

function getOf(parts: Parts): GetOperation {
  const { line, flags } = parts;
  refuseBoth(parts, "--keys-only", "--count-only");
  const [limit = 0, revision = 0] = ["--limit", "--rev"].map((flag) => {
    const text = flags.get(flag) ?? "0";
    // etcdctl reads a leading zero as octal.
    if (!/^(?:0|[1-9]\d*)$/.test(text) || !Number.isSafeInteger(Number(text))) {
      throw wrong(line, `has an invalid number for ${flag}.`);
    }
    return Number(text);
  });
  const choose = <Choice>(flag: string, choices: Readonly<Record<string, Choice>>): Choice | undefined => {
    const text = flags.get(flag)?.toUpperCase() ?? "";
    if (text !== "" && !Object.hasOwn(choices, text)) throw wrong(line, `has an invalid value for ${flag}.`);
    return choices[text];
  };
  // The value is only validated. Every read here is linearizable, which satisfies both levels.
  choose("--consistency", { L: true, S: true });
  const [sort, order] = [choose("--sort-by", sorts), choose("--order", orders)];
  return {
    get: {
      ...spanOf(parts),
      ...(limit > 0 && { limit }),
      ...(revision > 0 && { revision }),
      ...(sort !== undefined && { sort }),
      ...(order !== undefined && { order }),
      ...(flags.has("--keys-only") && { keysOnly: true }),
      ...(flags.has("--count-only") && { countOnly: true }),
    },
  };
}

function bytesOf(characters: string): Bytes {
  const bytes = Buffer.from(characters, "latin1");
  return textOf(bytes) ?? bytes;
}

function notAnOperation(line: string): CliError {
  const hint = 'Write it as put key "value", get key or del key. Quote an argument that has spaces.';
  return wrong(line, "is not an operation.", hint);
}

function wrong(line: string, predicate: string, hint = ""): CliError {
  return new CliError(`${JSON.stringify(line)} ${predicate}`, exitCode.usage, hint);
}
