/** Validates arguments at run time, for callers without a type checker. */

import { bytesOf } from "./bytes.ts";
import { RaftError } from "./errors.ts";

export const callOptions = ["signal", "timeoutMs"] as const;
export const readOptions = [...callOptions, "consistency", "maxStalenessMs", "node"] as const;
export const writeOptions = [...callOptions, "idempotencyKey"] as const;

interface Rule {
  readonly names: readonly string[];
  readonly expected: string;
  holds(value: unknown): boolean;
}

/** For the values that the client interprets itself. The server checks those that are passed on. */
const rules: readonly Rule[] = [
  {
    names: ["key", "prefix", "start", "end", "delimiter", "value"],
    expected: "text or bytes",
    holds: (value) => typeof value === "string" || bytesOf(value) !== undefined,
  },
  {
    names: ["ifAbsent", "ifPresent", "previous", "all", "stream", "ownsPrefix"],
    expected: "true or false",
    holds: (value) => typeof value === "boolean",
  },
  {
    names: ["timeoutMs", "attempts"],
    expected: "a number above 0",
    holds: (value) => typeof value === "number" && value > 0,
  },
  { names: ["waitMs"], expected: "a number, 0 or more", holds: (value) => typeof value === "number" && value >= 0 },
  {
    // Null would become the name "null", which all callers with this mistake would share.
    names: ["group", "base"],
    expected: "text",
    holds: (value) => typeof value === "string" || typeof value === "bigint" || Number.isFinite(value),
  },
  { names: ["name", "after"], expected: "text", holds: (value) => typeof value === "string" },
  {
    // `fetch` throws for other headers as it does for a lost connection.
    names: ["token", "idempotencyKey", "bookmark", "session"],
    expected: "one line of ASCII text",
    holds: (value) => typeof value === "number" || (typeof value === "string" && /^\s*[\t -\u00FF]*\s*$/.test(value)),
  },
  { names: ["keys", "operations", "if", "success", "failure"], expected: "an array", holds: Array.isArray },
  { names: ["work"], expected: "a function", holds: (value) => typeof value === "function" },
  {
    names: ["signal"],
    expected: "an AbortSignal",
    holds: (value) => typeof (value as Partial<AbortSignal> | null)?.addEventListener === "function",
  },
];

/** Checks the values of named arguments. */
export function checkArguments(given: object): void {
  for (const [name, value] of Object.entries(given)) {
    const rule = rules.find(({ names }) => names.includes(name));
    if (rule?.holds(value) === false) throw invalid(`\`${name}\` must be ${rule.expected}.`);
  }
}

/**
 * Returns the options. An undefined option counts as missing.
 *
 * @param known the names that the call takes. Without them the server receives the options, and checks their names.
 */
export function checked<Options extends object>(options: Options, known?: readonly string[]): Options {
  // A date, a signal or a map in this place has no properties of its own.
  if (Object.prototype.toString.call(options) !== "[object Object]") {
    const names = known?.filter((name) => !callOptions.includes(name as never)).slice(0, 3) ?? [];
    throw invalid(`The options must be an object${names.length > 0 ? `, such as { ${names.join(", ")} }` : ""}.`);
  }
  for (const [name, value] of Object.entries(options as Record<string, unknown>)) {
    if (value === undefined) continue;
    if (known?.includes(name) === false) throw invalid(`Unknown option \`${name}\`. Use ${known.join(", ")}.`);
    checkArguments({ [name]: value });
  }
  return options;
}

export function invalid(sentence: string): RaftError {
  return new RaftError("invalid_parameter", sentence);
}
