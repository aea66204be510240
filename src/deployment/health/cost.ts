/** Turns the usage that the nodes of a group have counted into dollars, beside those of one plain Durable Object. */

import type { NodeStatus } from "../../node/protocol/calls.ts";
import { monthStartMs, type NodeUsage } from "../../node/protocol/monitor.ts";
import { prices } from "../../support/platform/prices.ts";

export type GroupUsage = readonly (NodeUsage & { readonly bytes: number })[];

const items = ["worker_requests", "object_requests", "rows_written", "storage"] as const;
type Item = (typeof items)[number];

/** In US dollars. */
export type Dollars = Readonly<Record<Item | "total" | "max_duration", number>>;

export interface Cost {
  readonly prices_as_of: string;
  /** Since when this month's counts run. */
  readonly since: string;
  readonly counted_ms: number;
  /** The number of nodes whose counts are included. */
  readonly nodes: number;
  readonly counts: Readonly<Record<"reads" | "writes" | "object_requests" | "rows_written" | "awake_ms", number>> & {
    readonly stored_bytes: number;
  };
  readonly spent: Dollars;
  /** 30 days at the average rate of the counts, with the present storage. */
  readonly month: Dollars;
  readonly plain_object_month: Dollars;
}

const monthMs = 30 * 24 * 3_600_000;
/**
 * The counts are extrapolated to a month as if they covered at least this time, because a shorter sample says too
 * little.
 */
const minCountedMs = 60_000;

export function usageOf(statuses: readonly NodeStatus[]): GroupUsage {
  return statuses.map(({ usage, store }) => ({ ...usage, bytes: store.bytes }));
}

/** Null if no node has reported its usage. */
export function costOf(reported: GroupUsage, nowMs: number): Cost | null {
  if (reported.length === 0) return null;
  const startMs = monthStartMs(nowMs);
  // The report of an idle group can be from the last month.
  const none = { sinceMs: startMs, requests: 0, rows: 0, awakeMs: 0, reads: 0, writes: 0 };
  const usage = reported.map((node) => (node.sinceMs < startMs ? { ...node, ...none } : node));
  const sum = (name: keyof GroupUsage[number]): number => Math.round(usage.reduce((all, node) => all + node[name], 0));
  const [reads, writes, requests, rows, bytes] = [
    sum("reads"),
    sum("writes"),
    sum("requests"),
    sum("rows"),
    sum("bytes"),
  ];
  const sinceMs = Math.min(...usage.map((node) => node.sinceMs));
  const months = Math.max(minCountedMs, nowMs - sinceMs) / monthMs;
  const own = { calls: reads + writes, requests, rows, awakeMs: sum("awakeMs"), bytes };
  // The least that one object can do: a request for each call, a row for each write, and the smallest node's data.
  // A command with many keys counts as one write, so this is too low for batches and imports.
  const smallest = Math.min(...usage.map((node) => node.bytes));
  const plain = { calls: own.calls, requests: own.calls, rows: writes, awakeMs: 0, bytes: smallest };
  return {
    prices_as_of: prices.asOf,
    since: new Date(sinceMs).toISOString(),
    counted_ms: Math.max(0, nowMs - sinceMs),
    nodes: usage.length,
    counts: {
      reads,
      writes,
      object_requests: requests,
      rows_written: rows,
      awake_ms: own.awakeMs,
      stored_bytes: bytes,
    },
    spent: dollarsOf(own, 1, months),
    month: dollarsOf(own, 1 / months, 1),
    plain_object_month: dollarsOf(plain, 1 / months, 1),
  };
}

type Amounts = Readonly<Record<"calls" | "requests" | "rows" | "awakeMs" | "bytes", number>>;

/** Duration is not in the total: Cloudflare bills an awake node between its events only if it can't hibernate. */
function dollarsOf({ calls, requests, rows, awakeMs, bytes }: Amounts, factor: number, months: number): Dollars {
  const rounded = (dollars: number): number => Number(dollars.toPrecision(6));
  const each: Readonly<Record<Item, number>> = {
    worker_requests: rounded(factor * calls * prices.workerRequest),
    object_requests: rounded(factor * requests * prices.objectRequest),
    rows_written: rounded(factor * rows * prices.rowWritten),
    storage: rounded(months * bytes * prices.byteMonth),
  };
  const total = rounded(items.reduce((all, item) => all + each[item], 0));
  return { ...each, total, max_duration: rounded(((factor * awakeMs) / 1000) * prices.activeSecond) };
}
