/** Converts the results of durable-raft to the types of `Store`. */

import type { Json, KeyRevision, Lease, NodeState } from "../../client/index.ts";
import { entryOf } from "../../client/base/json.ts";
import type { Copy, LeaseState, NodeStatus, PastChange } from "./store.ts";

/**
 * Parses JSON so that `JSON.stringify` writes each number with the digits that it had. A number that a double would
 * change, such as an integer beyond 2^53, becomes a `rawJSON` object instead.
 */
export function parseWithDigits(text: string): Json {
  return JSON.parse(text, (_, value: unknown, { source }) =>
    typeof value === "number" && source !== undefined && source !== String(value) ? JSON.rawJSON(source) : value,
  ) as Json;
}

/**
 * Parses a response. `parseWithDigits` is slow, so it is used only if the text may have metadata with a long integer.
 * No other field has integers beyond the precision of a double.
 */
export function parseResponse(text: string): unknown {
  return text.includes('"metadata"') && /\d{16}/.test(text) ? parseWithDigits(text) : JSON.parse(text);
}

export function changeOf({ type, entry, updatedBy: author }: KeyRevision): PastChange {
  const time = entry.updatedAt?.toISOString();
  const origin = { ...(time !== undefined && { time }), ...(author !== null && { author }) };
  return { type, entry, previous: null, id: String(entry.modRevision), ...origin };
}

export interface ExportLine {
  readonly key?: string;
  readonly ttl_ms?: number;
  readonly metadata_text?: string;
  readonly export?: { readonly revision: number };
  readonly end?: object;
  readonly error?: Readonly<Record<string, unknown>>;
}

export function copyOf(line: ExportLine): Copy {
  const { metadata_text: text } = line;
  const metadata: unknown = text === undefined ? undefined : JSON.parse(text);
  return { ...entryOf({ metadata, ...line }), ttlMs: line.ttl_ms ?? null };
}

export function leaseOf({ id, granted_ttl_ms: ttlMs, remaining_ms: remainingMs, keys }: Lease): LeaseState {
  return { id, ttlMs, remainingMs, keys: keys.map((key) => entryOf(key).keyBytes) };
}

export function statusOf(node: NodeState): NodeStatus {
  const { reachable, role = "", quiescent = false, standing = "member", reason = "", problem = "", paused } = node;
  const state = node.member === "learner" && role === "follower" ? "learner" : role;
  const own = standing === "member" ? "" : standing;
  const failing = paused ?? node.failed;
  const failure = failing === undefined ? "" : `entry ${failing.entry}: ${failing.reason}`;
  return {
    id: node.id,
    state: reachable ? `${state}${quiescent ? ", idle" : ""}` : "unreachable",
    term: node.term ?? null,
    appliedIndex: node.log?.applied_index ?? null,
    lag: node.lag ?? null,
    contactMs: node.last_contact_ms ?? null,
    storedBytes: node.store?.bytes ?? null,
    limitBytes: node.store?.limit ?? null,
    version: node.version,
    problem: [own, reason, problem, failure, node.store?.full === true ? "full" : ""]
      .filter((part) => part !== "" && part !== "unreachable")
      .join("; "),
  };
}
