/**
 * A node's part in the monitoring of its deployment, which needs no calls to idle groups.
 *
 * To report the health of a deployment, the Worker surveys its groups: it asks their nodes for their status, and stores
 * the reports in one object, the monitor. Asking thousands of idle groups each time would be expensive. So an idle node
 * promises to notify the monitor when it next wakes, and until that notice the stored report counts as current. The
 * promise outlasts restarts.
 */

import { fullAt } from "../protocol/calls.ts";
import { maxIdleAgeMs, type NodeUsage } from "../protocol/monitor.ts";
import type { RegistryReport } from "../protocol/registry.ts";
import type { AlarmTimer, MonotonicClock } from "../base/timers.ts";
import type { StoreSize } from "../capacity/store-size.ts";
import type { SqlNodeStorage } from "../storage/sql-storage.ts";
import type { StoredNode } from "../storage/storage.ts";
import type { Driver } from "../turn/driver.ts";
import type { NodeMetrics } from "./node-metrics.ts";
import { type StoredUsage, UsageMeter } from "./usage-meter.ts";

export interface MonitoringEnvironment {
  readonly storage: SqlNodeStorage;
  readonly clock: MonotonicClock;
  readonly timer: Pick<AlarmTimer, "armed">;
  storeSize(): StoreSize;
  /** Notifies the monitor that this node has woken. Resolves to true if the monitor has confirmed the notice. */
  notifyMonitor?(): Promise<boolean>;
}

type MonitoredDriver = Pick<Driver, "raft" | "isActive" | "hasStarted" | "turn">;

/** A record of another format is ignored, so the counts begin again. */
const format = 1;

interface StoredMonitoring {
  readonly format: number;
  readonly usage: StoredUsage;
  /**
   * The last index of the log when a survey found this node idle. The monitor relies on that report until this node
   * notifies it.
   */
  readonly surveyedIndex?: number | undefined;
  readonly owed?: OwedReport | undefined;
}

/** A fault that the registry of the group's class has missed. An idle group would have no other cause to repeat it. */
interface OwedReport {
  readonly report: RegistryReport;
  readonly sinceMs: number;
  readonly dueMs: number;
}

const retryMs = 30_000;
/** An idle node repeats a failed notice after this share of its idle time, if that is longer than `retryMs`. */
const pauseShare = 1 / 8;
/** How often an awake node saves its usage. A restart loses the counts since then. */
const saveEveryMs = 300_000;

/**
 * `StoredMonitoring` is saved together with the row that says whether the node is idle (quiescent), and by alarms. So a
 * client's request writes no further row for it.
 */
export class NodeMonitoring {
  private readonly meter: UsageMeter;
  private readonly driver: MonitoredDriver;
  private readonly environment: MonitoringEnvironment;
  private surveyedIndex: number | undefined;
  private owed: OwedReport | undefined;
  private notifiedAtMs = Number.NEGATIVE_INFINITY;
  private savedAtMs = Date.now();

  constructor(
    { incarnation, quiescent }: StoredNode,
    driver: MonitoredDriver,
    metrics: NodeMetrics,
    environment: MonitoringEnvironment,
  ) {
    const { storage, timer } = environment;
    // Only this class writes the record.
    const found = JSON.parse(storage.monitoring ?? "null") as StoredMonitoring | null;
    const stored = found?.format === format ? found : null;
    this.driver = driver;
    this.environment = environment;
    this.surveyedIndex = stored?.surveyedIndex;
    this.owed = stored?.owed;
    this.meter = new UsageMeter(stored?.usage ?? null, { incarnation, isAwake: quiescent === false }, () => ({
      rows: storage.rowsWritten + timer.armed,
      reads: metrics.observations("read_seconds"),
      writes: metrics.observations("commit_seconds"),
    }));
    storage.recordMonitoring = (isAwake) => {
      this.savedAtMs = Date.now();
      const { surveyedIndex, owed } = this;
      const record: StoredMonitoring = { format, usage: this.meter.save(isAwake), surveyedIndex, owed };
      // The first record needs a new column, for which a full disk may have no space.
      return storage.monitoring === null && isFull(environment.storeSize()) ? null : JSON.stringify(record);
    };
  }

  get usage(): NodeUsage {
    return this.meter.read();
  }

  /** When an idle node has to repeat a notice that the monitor has missed. An awake one has alarms anyway. */
  get deadlineMs(): number {
    const { driver, surveyedIndex, notifiedAtMs } = this;
    // A new instance does not know when the last notice left, so its start alone would repeat the notice at once.
    const idle = surveyedIndex !== undefined && driver.hasStarted && driver.isActive ? this.idle() : null;
    if (idle === null || idle.index === surveyedIndex) return Number.POSITIVE_INFINITY;
    if (this.environment.clock.nowMs() - idle.sinceMs >= maxIdleAgeMs) return Number.POSITIVE_INFINITY;
    return notifiedAtMs + Math.max(retryMs, pauseShare * (notifiedAtMs - idle.sinceMs));
  }

  get reportDeadlineMs(): number {
    return this.owed === undefined ? Infinity : this.environment.clock.fromSystemMs(this.owed.dueMs);
  }

  /** @param report undefined if the registry needs no report any more */
  oweReport(report: RegistryReport | undefined): void {
    const { owed, driver, environment } = this;
    if (!driver.isActive || (report === undefined && owed === undefined)) return;
    const sinceMs = owed?.sinceMs ?? Date.now();
    const pauseMs = Math.max(retryMs, pauseShare * (Date.now() - sinceMs));
    this.owed = report && { report, sinceMs, dueMs: Date.now() + pauseMs };
    // The turn sets the alarm.
    driver.turn(environment.clock.nowMs(), () => environment.storage.saveMonitoring(this.idle() === null));
  }

  /** Returns the owed report if it is due, and plans the next attempt. */
  takeDueReport(): RegistryReport | undefined {
    if (this.environment.clock.nowMs() < this.reportDeadlineMs) return undefined;
    const report = this.owed?.report;
    this.oweReport(report);
    return report;
  }

  /** Promises to notify the monitor of the next waking. Returns false unless the node is quiescent at this index, and owes no notice. */
  promiseNotice(index: unknown): boolean {
    const idleIndex = this.idle()?.index;
    if (idleIndex === undefined || idleIndex !== index) return false;
    // A notice that is still owed must not be cancelled. The present survey may fail to store its report, and the
    // outdated report would then count as current.
    if (this.deadlineMs !== Number.POSITIVE_INFINITY) return false;
    // The confirmation of an earlier notice must not end this promise.
    this.notifiedAtMs = Number.NEGATIVE_INFINITY;
    if (this.surveyedIndex !== idleIndex) {
      this.surveyedIndex = idleIndex;
      this.environment.storage.saveMonitoring(false);
    }
    return this.environment.storage.monitoring !== null;
  }

  /** @param requests what Cloudflare bills for a call, an alarm or a message */
  called(requests: number): void {
    this.meter.requests += requests;
  }

  /**
   * Called before the work of each alarm. A node sets an alarm when it wakes, so this work can be done here, where it
   * delays no request of a client.
   */
  alarmFired(): void {
    const isAwake = this.idle() === null;
    this.called(1);
    if (isAwake && Date.now() - this.savedAtMs >= saveEveryMs) this.environment.storage.saveMonitoring(true);
    if (this.surveyedIndex === undefined) return;
    // After a failure to save the confirmation, the notice is only repeated.
    const dueMs = isAwake ? this.notifiedAtMs + retryMs : this.deadlineMs;
    if (this.environment.clock.nowMs() >= dueMs) this.notify().catch(() => undefined);
  }

  /** While the node is quiescent: the last index of its log, and since when. Otherwise null. */
  private idle(): { readonly index: number; readonly sinceMs: number } | null {
    const { quiescent, clusterTime, log } = this.driver.raft;
    const state = quiescent && clusterTime.quiescentState;
    return state === false ? null : { index: log.lastIndex, sinceMs: state.sinceMs };
  }

  private async notify(): Promise<void> {
    const atMs = this.environment.clock.nowMs();
    this.notifiedAtMs = atMs;
    if (!(await this.environment.notifyMonitor?.()) || this.notifiedAtMs !== atMs) return;
    this.surveyedIndex = undefined;
    // An awake node saves this when it becomes idle. Another node may be using the storage of a stopped one.
    if (this.driver.isActive && this.idle() !== null) this.environment.storage.saveMonitoring(false);
  }
}

function isFull({ bytes, limit }: StoreSize): boolean {
  return bytes >= fullAt * limit;
}
