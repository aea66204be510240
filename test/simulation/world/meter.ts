/** Counts what the platform bills for an object. */

import { prices } from "../../../src/support/platform/prices.ts";
import { RowCount, type RowMeter } from "../../harness/row-meter.ts";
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

export class Meter implements Bill {
  activeMs = 0;
  readonly object: StoredObject;
  private readonly count = new RowCount();

  constructor(object: StoredObject) {
    this.object = object;
  }

  /** Counts rows from now on. They are complete whenever `rowMeter` has settled. */
  countRows(rowMeter: RowMeter): void {
    const { object, count } = this;
    rowMeter.watch(object.sql);
    object.onAlarmSet = () => count.add("alarm", { read: 0, written: 1 });
    object.onStatement = () => rowMeter.charge(count);
  }

  stopCountingRows(): void {
    const { object } = this;
    object.sql.observer = null;
    object.onAlarmSet = object.onStatement = () => {};
  }

  get rows(): number {
    return this.count.written;
  }

  get rowsRead(): number {
    return this.count.read;
  }

  /** The written rows of each table, with those of its indexes. */
  get rowsByTable(): ReadonlyMap<string, number> {
    const byTable = new Map<string, number>();
    for (const [text, { written }] of this.count.byStatement) {
      const table = /(?:^(?=alarm)|(?:INTO|UPDATE|DELETE FROM)\s+"?)(\w+)/.exec(text)?.[1] ?? "other";
      if (written > 0) byTable.set(table, (byTable.get(table) ?? 0) + written);
    }
    return byTable;
  }

  get requests(): number {
    return this.object.requests;
  }

  /** An object is billed while it has a request, a timer or a commit under way. */
  pass(fromMs: number, toMs: number): void {
    const { object } = this;
    this.activeMs += object.isBusy ? toMs - fromMs : Math.min(toMs - fromMs, object.gate.waitMs(fromMs));
  }
}
