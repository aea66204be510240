/**
 * The monitor's record of failed and slow requests, in one row, so that a report from an isolate costs one write.
 *
 * A series is the count for one error code, or for `slow`, in one group. The latest log lines are kept too.
 */

import { addTrouble, maxRecentLines, type Troubles } from "../protocol/monitor.ts";
import type { Sql } from "../../support/sql/sql.ts";

const maxSeries = 1000;
const maxIds = 200;
/** A series that has not grown for this long makes way for others. */
const keepSeriesMs = 7 * 24 * 3_600_000;

interface Stored extends Troubles {
  /** The ids of the latest reports, so that a repeated one is not added twice. */
  readonly ids: readonly string[];
  /** When each series last grew. */
  readonly grownMs: Readonly<Record<string, number>>;
}

export function readTroubles(sql: Sql): Stored {
  sql.exec("CREATE TABLE IF NOT EXISTS monitor_troubles (id INTEGER PRIMARY KEY, json TEXT NOT NULL)");
  const [row] = sql.exec<{ json: string }>("SELECT json FROM monitor_troubles").toArray();
  return row === undefined ? { counts: {}, lines: [], ids: [], grownMs: {} } : (JSON.parse(row.json) as Stored);
}

export function addTroubles(sql: Sql, id: string, added: Troubles): void {
  const before = readTroubles(sql);
  if (before.ids.includes(id)) return;
  const nowMs = Date.now();
  const lastMs = (series: string): number => before.grownMs[series] ?? 0;
  const counts = Object.fromEntries(
    Object.entries(before.counts).filter(([one]) => nowMs - lastMs(one) < keepSeriesMs),
  );
  for (const [series, count] of Object.entries(added.counts)) addTrouble(counts, series, count, maxSeries);
  const hasGrown = (series: string): boolean => series in added.counts || counts[series] !== before.counts[series];
  const lines = [...before.lines, ...added.lines].toSorted((one, other) => one.time.localeCompare(other.time));
  const stored: Stored = {
    counts,
    lines: lines.slice(-maxRecentLines),
    ids: [...before.ids, id].slice(-maxIds),
    grownMs: Object.fromEntries(Object.keys(counts).map((one) => [one, hasGrown(one) ? nowMs : lastMs(one)])),
  };
  sql.exec("INSERT OR REPLACE INTO monitor_troubles VALUES (0, ?)", JSON.stringify(stored));
}
