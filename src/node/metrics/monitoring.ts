/** A node's part in the monitoring of its deployment, which needs no calls to idle groups. */

import type { NodeUsage } from "../../protocol/monitor.ts";
import type { SqlNodeStorage } from "../storage/sql-storage.ts";
import type { StoredNode } from "../storage/storage.ts";
import { type StoredUsage, type UsageCounts, UsageMeter } from "./usage-meter.ts";

export interface MonitoringHost {
  readonly storage: SqlNodeStorage;
  count(): UsageCounts;
  isFull(): boolean;
  /** The last index of the log while the node is quiescent, and otherwise null. */
  idleIndex(): number | null;
  /** Resolves to whether the monitor has confirmed it. */
  notifyMonitor(): Promise<boolean>;
}

/** A record of another format is ignored, so the counts begin again. */
const format = 1;

interface StoredMonitoring {
  readonly format: number;
  readonly usage: StoredUsage;
  /** The `idleIndex` that a survey has seen. The monitor relies on it until this node notifies it. */
  readonly surveyedIndex?: number | undefined;
}

const retryMs = 30_000;
/** A restart of an awake node loses the counts of this time. */
const saveEveryMs = 300_000;

/** Its record is saved with the row that says whether the node is quiescent, and by alarms. No request writes a row for it. */
export class NodeMonitoring {
  private readonly meter: UsageMeter;
  private readonly host: MonitoringHost;
  private surveyedIndex: number | undefined;
  private notifiedAtMs = Number.NEGATIVE_INFINITY;
  private savedAtMs = Date.now();

  constructor({ incarnation, quiescent }: StoredNode, host: MonitoringHost) {
    const { storage } = host;
    // Only this class writes the record.
    const found = JSON.parse(storage.monitoring ?? "null") as StoredMonitoring | null;
    const stored = found?.format === format ? found : null;
    this.host = host;
    this.surveyedIndex = stored?.surveyedIndex;
    this.meter = new UsageMeter(stored?.usage ?? null, { incarnation, isAwake: quiescent === false }, () =>
      host.count(),
    );
    storage.recordMonitoring = (isAwake) => {
      this.savedAtMs = Date.now();
      const record: StoredMonitoring = { format, usage: this.meter.save(isAwake), surveyedIndex: this.surveyedIndex };
      // The first record needs a new column, for which a full disk may have no space.
      return storage.monitoring === null && host.isFull() ? null : JSON.stringify(record);
    };
  }

  get usage(): NodeUsage {
    return this.meter.read();
  }

  /** Promises to notify the monitor of the next waking. Returns false unless the node is quiescent at this index. */
  promiseNotice(index: unknown): boolean {
    const idleIndex = this.host.idleIndex();
    if (idleIndex === null || idleIndex !== index) return false;
    // The confirmation of an earlier notice must not end this promise.
    this.notifiedAtMs = Number.NEGATIVE_INFINITY;
    if (this.surveyedIndex !== idleIndex) {
      this.surveyedIndex = idleIndex;
      this.host.storage.saveMonitoring(false);
    }
    return this.host.storage.monitoring !== null;
  }

  /** @param requests what Cloudflare bills for a call, an alarm or a message */
  called(requests: number): void {
    this.meter.requests += requests;
  }

  /** Called before the work of each alarm. A node that wakes sets one, so no request of a client has to wait for this. */
  alarmFired(): void {
    const { host } = this;
    const idleIndex = host.idleIndex();
    this.called(1);
    if (idleIndex === null && Date.now() - this.savedAtMs >= saveEveryMs) host.storage.saveMonitoring(true);
    if (this.surveyedIndex === undefined || this.surveyedIndex === idleIndex) return;
    if (Date.now() - this.notifiedAtMs >= retryMs) void this.notify();
  }

  private async notify(): Promise<void> {
    const atMs = Date.now();
    this.notifiedAtMs = atMs;
    if ((await this.host.notifyMonitor()) && this.notifiedAtMs === atMs) this.surveyedIndex = undefined;
  }
}
