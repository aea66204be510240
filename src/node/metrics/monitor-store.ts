/**
 * The storage of the monitor: notes on each group, and the counts of the API's requests.
 *
 * The monitor is a single Durable Object of the deployment, without replication (`monitorObject`). The Worker keeps
 * there what it last learned about each group, such as its health and its last backup, so that it need not wake idle
 * groups to ask. These notes are JSON that this class does not interpret. A series is the count of requests with one
 * group, status and token.
 */

import { addCount, groupNotes, type GroupNotes, type MonitorCall, type RequestCount } from "../protocol/monitor.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { addTroubles, readTroubles } from "./trouble-store.ts";

const maxSeries = 1000;
/** A series without a request for this long makes way for others. */
const keepSeriesMs = 7 * 24 * 3_600_000;
const saveEveryMs = 60_000;

/**
 * The counts that are not stored yet. They are kept outside of the object, because its isolate usually outlives its
 * hibernation. A timer that saves them would be billed.
 */
const unsaved = { series: new Map<string, RequestCount>(), savedAtMs: Number.NEGATIVE_INFINITY };

type StoredCount = RequestCount & { readonly atMs?: number };
type NotesRow = { name: string; wakes: number } & Record<(typeof groupNotes)[number], string | null>;

export class MonitorStore {
  private readonly sql: Sql;

  constructor(sql: Sql) {
    this.sql = sql;
    sql.exec(`CREATE TABLE IF NOT EXISTS monitor_groups (
      name TEXT PRIMARY KEY, wakes INTEGER NOT NULL DEFAULT 0, report TEXT, backup TEXT, backupFailed TEXT,
      announced TEXT) WITHOUT ROWID`);
    sql.exec("CREATE TABLE IF NOT EXISTS monitor_counts (id INTEGER PRIMARY KEY, counts TEXT NOT NULL)");
  }

  /** Returns JSON, which is `null` for a call without a result. Undefined for a call that this release does not know. */
  answer(call: MonitorCall | undefined): string | undefined {
    switch (call?.kind) {
      case "read":
        return this.read("WHERE name = ?", [call.group]);
      case "list":
        return this.read("ORDER BY coalesce(report, announced) IS NULL LIMIT ?", [call.limit]);
      case "backups":
        return this.read("WHERE coalesce(backup, backupFailed) IS NOT NULL", [], ["backup", "backupFailed"]);
      case "announced":
        return this.read("WHERE announced IS NOT NULL", [], ["announced"]);
      case "write":
        for (const notes of call.notes) this.write(notes);
        for (const group of call.deleted ?? []) this.sql.exec("DELETE FROM monitor_groups WHERE name = ?", group);
        return "null";
      case "woke":
        this.sql.exec(
          "INSERT INTO monitor_groups (name, wakes) VALUES (?, 1) ON CONFLICT DO UPDATE SET wakes = wakes + 1",
          call.group,
        );
        return "null";
      case "count":
        for (const count of call.counts) addCount(unsaved.series, count, maxSeries);
        if (Math.abs(Date.now() - unsaved.savedAtMs) >= saveEveryMs) this.saveCounts();
        return "null";
      case "counts":
        // The counts are saved before they are reported, so that a restart can't lower them. Prometheus would treat a
        // sum that falls as a new counter, and add all of it again.
        return JSON.stringify(this.saveCounts());
      case "trouble":
        addTroubles(this.sql, call.id, call);
        return "null";
      case "troubles": {
        const { counts, lines } = readTroubles(this.sql);
        return JSON.stringify({ counts, lines });
      }
      default:
        return undefined;
    }
  }

  /** The notes stay text: parsed, those of all groups would take several times the memory. */
  private read(clause: string, values: readonly (string | number)[], names = [...groupNotes]): string {
    const rows = this.sql.exec<NotesRow>(`SELECT * FROM monitor_groups ${clause}`, ...values);
    const texts = Array.from(rows, (row) => {
      const notes = names.map((name) => (row[name] === null ? "" : `,"${name}":${row[name]}`));
      return `{"group":${JSON.stringify(row.name)},"wakes":${row.wakes}${notes.join("")}}`;
    });
    return `[${texts.join()}]`;
  }

  private write(notes: GroupNotes): void {
    const names = groupNotes.filter((name) => name in notes);
    this.sql.exec(
      `INSERT INTO monitor_groups (name, ${names.join()}) VALUES (?${", ?".repeat(names.length)})
        ON CONFLICT DO UPDATE SET ${names.map((name) => `${name} = excluded.${name}`).join()}`,
      notes.group,
      ...names.map((name) => JSON.stringify(notes[name])),
    );
  }

  /** Adds the unsaved counts to the stored ones, and returns the sums. All series are stored in one row. */
  private saveCounts(): readonly RequestCount[] {
    const [row] = this.sql.exec<{ counts: string }>("SELECT counts FROM monitor_counts").toArray();
    // Only this method writes the row.
    const stored = JSON.parse(row?.counts ?? "[]") as readonly StoredCount[];
    if (unsaved.series.size === 0) return stored;
    const nowMs = Date.now();
    const series = new Map<string, StoredCount>();
    for (const count of stored) if (nowMs - (count.atMs ?? 0) < keepSeriesMs) addCount(series, count, Infinity);
    for (const count of unsaved.series.values()) addCount(series, { ...count, atMs: nowMs } as StoredCount, maxSeries);
    const counts = [...series.values()];
    this.sql.exec("INSERT OR REPLACE INTO monitor_counts VALUES (0, ?)", JSON.stringify(counts));
    unsaved.series.clear();
    unsaved.savedAtMs = nowMs;
    return counts;
  }
}
