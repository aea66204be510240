/**
 * The calls to the monitor, which remembers the health of all groups, and the usage that nodes count.
 *
 * A survey asks the nodes of the groups for their status. Asking every idle group each time would be expensive. So the
 * Worker stores the reports in the monitor, and an idle node sends the monitor a notice when it wakes.
 */

/**
 * The address of the monitor, which is a single Durable Object of the same class as the nodes. It is not replicated, so
 * that it costs no consensus and responds while groups do not. If it loses its storage, the next survey and the next
 * backup restore everything except the counts and log lines of requests. No node can have this name.
 *
 * It is in the region of the first node of `RAFT_MEMBERS`. A survey costs up to three calls to it, and a node's notice
 * of waking two calls and three rows. While it is down, surveys ask all groups, and the ages of backups are unknown.
 */
export const monitorObject = { group: "_system", node: "_monitor", path: "/monitor" } as const;

/**
 * After this time, a survey asks an idle group again although no node has sent a notice, because an idle node can lose
 * its storage.
 */
export const maxIdleAgeMs = 24 * 3_600_000;

/** What the Worker stores about a group. The monitor does not interpret it. */
export const groupNotes = ["report", "backup", "backupFailed", "announced"] as const;
export type GroupNotes = { readonly group: string } & Readonly<Partial<Record<(typeof groupNotes)[number], unknown>>>;

export interface RequestCount {
  readonly group: string;
  readonly status: number;
  readonly token: string;
  readonly count: number;
}

/** The log line of a failed or slow request. docs/reference/metrics.md explains the fields. */
export interface RequestLine {
  readonly event: "request_failed" | "request_slow";
  readonly group: string;
  readonly call: "read" | "write" | "batch" | "watch" | "stream" | "admin";
  readonly code: string | null;
  readonly reason: string | null;
  readonly ms: number;
  readonly search_ms: number;
  readonly node_ms: number;
  readonly pause_ms: number;
  readonly attempts: number;
  readonly trace: string;
  readonly silent: string;
  readonly omitted: number;
}

/** Failed and slow requests. */
export interface Troubles {
  /** The name of a series is an error code or `slow`, a space, and the group. */
  readonly counts: Record<string, number>;
  readonly lines: (RequestLine & { readonly time: string })[];
}

export const maxRecentLines = 100;
/**
 * An isolate collects counts for this long before it sends them. That is less than the monitor takes to hibernate, and
 * less than the platform lets work continue after a response.
 */
export const sendAfterMs = 5000;

export type MonitorCall =
  /** Returns a list with the notes of one group. */
  | { readonly kind: "read"; readonly group: string }
  /**
   * Returns the notes of up to `limit` groups, each with `wakes`, the number of its `woke` calls. Groups that a survey
   * has seen come first.
   */
  | { readonly kind: "list"; readonly limit: number }
  /** Returns `backup` and `backupFailed` of all groups. */
  | { readonly kind: "backups" }
  /** Returns `announced` of all groups that have it. */
  | { readonly kind: "announced" }
  /** Replaces the given notes, and deletes all notes of the `deleted` groups. */
  | { readonly kind: "write"; readonly notes: readonly GroupNotes[]; readonly deleted?: readonly string[] }
  /** Raises `wakes`. Called by a node that was idle when a survey saw it, and by the Worker when a group does not serve it. */
  | { readonly kind: "woke"; readonly group: string }
  | { readonly kind: "count"; readonly counts: readonly RequestCount[] }
  /** A repetition with the same `id` has no effect. */
  | ({ readonly kind: "trouble"; readonly id: string } & Troubles)
  /** Returns the sums and the latest lines of all `trouble` calls. */
  | { readonly kind: "troubles" }
  /** Returns the sums of all `count` calls. */
  | { readonly kind: "counts" };

/** The label of the requests beyond the limit of series. No group can have this name. */
const overflow = "_other";

/**
 * Adds a count to the series with the same status, group and token. Once there are `maxSeries` series, a new
 * combination is counted only by its status.
 */
export function addCount(series: Map<string, RequestCount>, added: RequestCount, maxSeries: number): void {
  const keyOf = ({ group, status, token }: RequestCount): string => `${status} ${group} ${token}`;
  const fits = series.size < maxSeries || series.has(keyOf(added));
  const one = fits ? added : { ...added, group: overflow, token: overflow };
  const key = keyOf(one);
  series.set(key, { ...one, count: one.count + (series.get(key)?.count ?? 0) });
}

/** Adds to a series of `Troubles`. Once there are `maxSeries` series, a new one is counted only by its error code. */
export function addTrouble(counts: Troubles["counts"], series: string, count: number, maxSeries: number): void {
  const fits = series in counts || Object.keys(counts).length < maxSeries;
  const name = fits ? series : series.replace(/ .*/, ` ${overflow}`);
  counts[name] = (counts[name] ?? 0) + count;
}

/** What a node has used in one calendar month (UTC). */
export interface NodeUsage {
  /** When the node began to count at all, and when it began this month's count, in milliseconds since 1970. */
  readonly firstMs: number;
  readonly sinceMs: number;
  /** Calls, alarms and WebSocket messages, as Cloudflare bills them. */
  readonly requests: number;
  readonly rows: number;
  /** How long it was not quiescent. */
  readonly awakeMs: number;
  /** The reads that it has served, and the commands that it has committed as leader. */
  readonly reads: number;
  readonly writes: number;
}

/** The beginning of the calendar month (UTC) of a time. */
export function monthStartMs(timeMs: number): number {
  const time = new Date(timeMs);
  return Date.UTC(time.getUTCFullYear(), time.getUTCMonth());
}
