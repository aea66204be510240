/** Translates the JSON of the HTTP API that the client does not know. */

import { entryOf } from "../client/json.ts";
import type { Copy, LeaseState, NodeStatus, PastChange } from "./store.ts";

export interface LeaseJson {
  readonly id: string;
  readonly granted_ttl_ms: number;
  readonly remaining_ms?: number;
  readonly keys?: readonly { readonly key: string; readonly key_encoding?: string }[];
}

export interface HistoryPage {
  /** The newest first. */
  readonly items: readonly HistoryItem[];
  readonly cursor: string | null;
}

interface HistoryItem {
  readonly type: "put" | "delete";
  readonly mod_revision: number;
  readonly updated_at?: string;
  readonly updated_by?: string;
}

interface NodeJson {
  readonly id: string;
  readonly member: string;
  readonly reachable: boolean;
  readonly role?: string;
  readonly term?: number;
  readonly log?: { readonly applied_index: number };
  readonly lag?: number;
  readonly last_contact_ms?: number | null;
  readonly quiescent?: boolean;
  readonly store?: { readonly bytes: number; readonly limit: number; readonly full: boolean };
  readonly standing?: string;
  readonly reason?: string;
  readonly problem?: string;
  readonly paused?: { readonly reason: string };
}

export interface ClusterJson {
  readonly quiescent: boolean;
  readonly leader: string | null;
  readonly nodes: readonly NodeJson[];
}

export function changeOf(item: HistoryItem): PastChange {
  const { type, mod_revision: revision, updated_at: time, updated_by: author } = item;
  const origin = { ...(time !== undefined && { time }), ...(author !== undefined && { author }) };
  return { type, entry: entryOf(item), previous: null, id: String(revision), ...origin };
}

export interface ExportLine {
  readonly key?: string;
  readonly ttl_ms?: number;
  readonly end?: object;
  readonly error?: Readonly<Record<string, unknown>>;
}

export function copyOf(line: ExportLine): Copy {
  return { ...entryOf(line), ttlMs: line.ttl_ms ?? null };
}

export function leaseOf({ id, granted_ttl_ms: ttlMs, remaining_ms: remainingMs, keys }: LeaseJson): LeaseState {
  return {
    id,
    ttlMs,
    ...(remainingMs !== undefined && { remainingMs }),
    ...(keys !== undefined && {
      keys: keys.map(({ key, key_encoding }) => Buffer.from(key, key_encoding === "base64" ? "base64" : "utf8")),
    }),
  };
}

export function statusOf(node: NodeJson): NodeStatus {
  const { reachable, role = "", quiescent = false, standing = "member", reason = "", problem = "", paused } = node;
  const state = node.member === "learner" && role === "follower" ? "learner" : role;
  const own = standing === "member" ? "" : standing;
  return {
    id: node.id,
    state: reachable ? `${state}${quiescent ? ", idle" : ""}` : "unreachable",
    term: node.term ?? null,
    appliedIndex: node.log?.applied_index ?? null,
    lag: node.lag ?? null,
    contactMs: node.last_contact_ms ?? null,
    storedBytes: node.store?.bytes ?? null,
    limitBytes: node.store?.limit ?? null,
    problem: [own, reason, problem, paused?.reason ?? "", node.store?.full === true ? "full" : ""]
      .filter((part) => part !== "" && part !== "unreachable")
      .join("; "),
  };
}
