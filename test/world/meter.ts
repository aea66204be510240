/** Counts what the platform bills for an object. */

import { prices } from "../../src/support/prices.ts";
import type { StoredObject } from "../system/object.ts";

export interface Bill {
  /** With the alarms that have fired. */
  readonly requests: number;
  /** With the alarms that were set. */
  readonly rows: number;
  readonly rowsRead: number;
  readonly activeMs: number;
}

export function dollarsOf({ requests, rows, rowsRead, activeMs }: Bill): number {
  return (
    requests * prices.objectRequest +
    rows * prices.rowWritten +
    rowsRead * prices.rowRead +
    (activeMs / 1000) * prices.activeSecond
  );
}

/** The platform also counts the row of an index, and these tables have one. */
const indexedTables = /INTO\s+"?(?:replicated_calls|kv_leases|kv_remembered)\b/;

export class Meter implements Bill {
  rows = 0;
  rowsRead = 0;
  activeMs = 0;
  readonly rowsByTable = new Map<string, number>();
  readonly object: StoredObject;

  constructor(object: StoredObject) {
    this.object = object;
    object.onAlarmSet = () => this.count("alarm", 1);
    object.onStatement = (text, { rowsRead = 0, rowsWritten }) => {
      this.rowsRead += rowsRead;
      if (rowsWritten === 0) return;
      const table = /(?:INTO|UPDATE|DELETE FROM)\s+"?(\w+)/.exec(text)?.[1] ?? "other";
      this.count(table, rowsWritten * (indexedTables.test(text) ? 2 : 1));
    };
  }

  get requests(): number {
    return this.object.requests;
  }

  /** An object is billed while it has a request, a timer or a commit under way. */
  pass(fromMs: number, toMs: number): void {
    const { object } = this;
    this.activeMs += object.isBusy ? toMs - fromMs : Math.min(toMs - fromMs, object.gate.waitMs(fromMs));
  }

  private count(table: string, rows: number): void {
    this.rows += rows;
    this.rowsByTable.set(table, (this.rowsByTable.get(table) ?? 0) + rows);
  }
}
