/** Explains the keys below `_raft/`, in which limits, `once` and transactions keep their state. */

import { formatDuration } from "../../../support/format.ts";

export const reservedPrefix = "_raft/";

export interface ReservedKey {
  /** The name that the application has passed. */
  readonly name: string;
  readonly kind: string;
  /** Puts the value, or its beginning, into words. It returns any other text unchanged, because any client can write the key. */
  readonly summarize?: (text: string) => string;
}

const otherKinds = new Map([
  ["permits", "permit"],
  ["turn", "priority of an update"],
  ["updates", "receipt of an update"],
  ["result", "receipt of a transaction"],
  ["results", "receipt of a transaction"],
]);

/** Returns undefined for a key of the application. */
export function reservedKeyOf(key: string): ReservedKey | undefined {
  const [, escaped = "", rest = ""] = /^_raft\/([^/]*)\/(.+)$/.exec(key) ?? [];
  const name = escaped.replaceAll(/%2[5F]/g, decodeURIComponent);
  if (rest === "once") return { name, kind: "once", summarize: summarizeOnce };
  const [, windowMs, part] = /^limit\/(\d{1,11})(?:\/(.+))?$/.exec(rest) ?? [];
  if (windowMs !== undefined) {
    const limit = part === undefined ? "limit" : /^\d+$/.test(part) ? "slice of a sliding limit" : "sliding limit";
    return { name, kind: `${limit} per ${formatDuration(Number(windowMs))}`, summarize: summarizeLimit };
  }
  const kind = otherKinds.get(rest.split("/", 1)[0] ?? "");
  return kind === undefined ? undefined : { name, kind };
}

function summarizeOnce(text: string): string {
  if (text === "") return "no result";
  if (text === "{}") return "done";
  return text
    .replace(/^\{"result":(.*?)\}?$/s, "returned $1")
    .replace(/^\{"error":"(\w+)"\}$/, "done, but the result was not stored: $1");
}

/** The value is a counter, or a list of `[cost, end]`. */
function summarizeLimit(text: string): string {
  if (/^\d+$/.test(text)) return `${text} used`;
  if (!/^\[(?:\[\d+,\d+\],?)*\]$/.test(text)) return text;
  return `${[...text.matchAll(/\[(\d+),/g)].reduce((sum, [, cost]) => sum + Number(cost), 0)} used`;
}
