/** The cost of a group as a table and a note, for the console and the command line. */

import { formatCount, formatDuration } from "../../support/format.ts";

const items = [
  ["worker_requests", "Requests to the Worker"],
  ["object_requests", "Requests to objects"],
  ["rows_written", "Rows written"],
  ["storage", "Storage"],
  ["total", "Total"],
] as const;

type Dollars = Readonly<Record<(typeof items)[number][0] | "max_duration", number>>;

/** The fields of `cost` in `GET /cluster` that are shown. */
interface ShownCost extends Readonly<Record<"spent" | "month" | "plain_object_month", Dollars>> {
  readonly prices_as_of: string;
  readonly counted_ms: number;
  readonly counts: Readonly<Record<"reads" | "writes" | "object_requests" | "rows_written" | "stored_bytes", number>>;
}

export const spentColumns = ["Item", "Counted", "Spent this month"] as const;
export const costColumns = [...spentColumns, "30 days at this rate", "One plain object"] as const;

/**
 * A forecast needs counts over this long, because the requests of a group's first minutes are mostly its setup and an
 * operator's first look at it.
 */
const minForecastMs = 3_600_000;
export const noForecast = "A forecast needs an hour of counts.";

export function allowsForecast(cost: ShownCost): boolean {
  return cost.counted_ms >= minForecastMs;
}

export function formatDollars(dollars: number): string {
  if (dollars > 0 && dollars < 0.005) return "< $0.01";
  return dollars < 100 ? `$${dollars.toFixed(2)}` : `$${formatCount(Math.round(dollars))}`;
}

export function costRows(cost: ShownCost, formatBytes: (bytes: number) => string): string[][] {
  const { counts } = cost;
  const counted = {
    worker_requests: formatCount(counts.reads + counts.writes),
    object_requests: formatCount(counts.object_requests),
    rows_written: formatCount(counts.rows_written),
    storage: formatBytes(counts.stored_bytes),
    total: "",
  };
  const columns = [cost.spent, cost.month, cost.plain_object_month];
  return items.map(([item, name]) => [name, counted[item], ...columns.map((one) => formatDollars(one[item]))]);
}

export function costNote({ counted_ms: countedMs, month, prices_as_of: asOf }: ShownCost): string {
  const basis = `Counted over ${formatDuration(countedMs)}, at the list prices of ${asOf} and without the plan's allowances.`;
  if (month.max_duration < 0.005) return basis;
  return `${basis} If Cloudflare bills all the time that the nodes are awake, that adds ${formatDollars(month.max_duration)} in 30 days.`;
}
