/**
 * Reports a node's group to the registry of its class, in the background.
 *
 * A node can't know whether a caller has reported its group, for example while all nodes were down. So the leader
 * reports the first call that it serves in each instance and each term. That also registers the group, and needs no
 * stored state. A leader that has won an election, or has a warning, reports without a call. A node reports nothing
 * without an event of its own, so an idle group stays asleep, unless the registry has missed its fault.
 */

import { almostFullAt } from "../protocol/calls.ts";
import { awaitsImport } from "../protocol/membership.ts";
import {
  maxReportedTextLength,
  type RegistryReport,
  repeatReportMs,
  reportPausesMs,
  startSteps,
} from "../protocol/registry.ts";
import type { Timers } from "../base/timers.ts";
import type { StartGate } from "../start/start-gate.ts";
import type { Node } from "../node.ts";
import { heardVoters, warningOf } from "./leader-warnings.ts";

/** While no group of the class has a fault, a busy leader repeats its report only after this time. */
const renewalMs = 600_000;
/** A new leader needs all its calls to bring its peers up to date, and the registry may hang together with the former one. */
const settledAfterMs = 10_000;

/** Returns whether any group of the class has a fault, or undefined if the registry does not respond. */
type Send = (report: RegistryReport) => Promise<unknown>;

export class HealthReporter {
  private readonly send: Send;
  private readonly timers: Timers;
  private readonly gate: () => StartGate | null;
  /** The last report with its term, and when it may be repeated. */
  private last = { key: "", dueMs: 0 };
  private unsent: RegistryReport | null = null;
  private isSending = false;
  private node: Node | undefined;
  private reported: RegistryReport | undefined;
  private isAwake = false;
  /** When the group last woke, or this node last followed another, by the node's clock. */
  private wokeMs = Infinity;

  constructor(send: Send, timers: Timers, gate: () => StartGate | null) {
    this.gate = gate;
    this.send = send;
    this.timers = timers;
  }

  /**
   * Called after a client's call or an alarm.
   *
   * @param hasServed whether the node has served a call that needs a majority
   */
  observe(node: Node, hasServed: boolean): void {
    if (!node.driver.isActive) return;
    this.node = node;
    const owed = node.monitoring.takeDueReport();
    const unstarted = this.gate()?.unstarted ?? node.driver.machine.startup?.unstarted;
    const fault = faultOf(node, unstarted === "refused");
    const report = fault ?? (unstarted === undefined ? this.servedReport(node, hasServed) : null);
    if (owed !== undefined) return this.report(report ?? owed);
    if (report === null) return;
    // The figures of work change often, so they wait for the next repetition, or until the group is idle.
    const work = "work" in report && report.work !== undefined && (!node.driver.raft.quiescent || report.work);
    // The first call of an instance often ends before its farthest peer has responded, which is no news.
    const key = `${node.driver.raft.term} ${JSON.stringify({ ...report, work, missesVoter: undefined })}`;
    if (key !== this.last.key || (Date.now() >= this.last.dueMs && (hasServed || !isWell(report)))) {
      this.report(report, key);
    }
  }

  /** A group that a timer or an election has woken can be idle again before its next alarm. */
  turnEnded(node: Node): void {
    const { raft } = node.driver;
    if (!this.isAwake || raft.role !== "leader") this.wokeMs = node.nowMs();
    if (this.isAwake && raft.quiescent) queueMicrotask(() => this.observe(node, false));
    this.isAwake = !raft.quiescent;
  }

  private servedReport(node: Node, hasServed: boolean): RegistryReport | null {
    const { raft, machine } = node.driver;
    if (raft.role !== "leader") return null;
    const reached = machine.startup?.step ?? startSteps.running;
    // A command follows a call that has found the tables behind.
    if (reached === startSteps.tables) return null;
    const heard = heardVoters(node);
    const isStillDown = heard !== "all" && this.reported?.state === "served" && this.reported.warning === "node_down";
    const { failingWork: work } = machine;
    const warning = isStillDown ? "node_down" : (warningOf(node, this.wokeMs) ?? (work && "work_failing"));
    const hasNews = warning !== undefined || !isWell(this.reported) || node.events.causes.hasWon(raft.term);
    const hasSettled = raft.quiescent || node.nowMs() - this.wokeMs >= settledAfterMs;
    if (!hasServed && (!hasNews || !hasSettled || heard === "minority")) return null;
    // A class drops its instance after some calls, which is no news.
    const step = Math.max(reached, this.reported?.state === "served" ? this.reported.step : 0);
    const { group } = node.stored.identity;
    return { group, state: "served", step, kind: node.kind, warning, work, missesVoter: heard !== "all" };
  }

  report(report: RegistryReport, key = ""): void {
    this.reported = report;
    this.last = { key, dueMs: Date.now() + repeatReportMs };
    this.unsent = report;
    if (!this.isSending) void this.sendAll();
  }

  /** Sends one report at a time, so that they arrive in order. */
  private async sendAll(): Promise<void> {
    this.isSending = true;
    for (let failures = 0; this.unsent !== null;) {
      const report = this.unsent;
      const hasFaults = await this.send(report);
      if (report !== this.unsent) continue;
      this.node?.monitoring.oweReport(hasFaults === undefined && !isWell(report) ? report : undefined);
      if (hasFaults === false && report.state === "served") this.last.dueMs = Date.now() + renewalMs;
      // A timer keeps the object in memory. A health check can do without a lost success, but not without a lost fault.
      const pausesMs = isWell(report) ? reportPausesMs.slice(0, 1) : reportPausesMs;
      const pauseMs = hasFaults === undefined ? pausesMs[failures++] : undefined;
      if (pauseMs === undefined) this.unsent = null;
      else await new Promise<void>((resolve) => void this.timers.start(resolve, pauseMs));
    }
    this.isSending = false;
  }
}

function isWell(report: RegistryReport | undefined): boolean {
  return report === undefined || (report.state === "served" && report.warning === undefined);
}

function faultOf(node: Node, isRefused: boolean): RegistryReport | null {
  const { group } = node.stored.identity;
  const { raft, machine, replica } = node.driver;
  if (replica.divergence?.state === "disputed") return { group, state: "suspect", code: "data_disputed" };
  if (node.isPaused) return { group, state: "suspect", code: "node_paused" };
  if (raft.role !== "leader") return null;
  const { step = startSteps.running, failure, awaitsRestore } = machine.startup ?? {};
  if (isRefused || awaitsRestore || awaitsImport(node.membership.settings)) {
    return { group, state: "suspect", code: "awaits_restore" };
  }
  if (failure !== undefined) {
    return { group, state: "start_failed", step, text: failure.slice(0, maxReportedTextLength) };
  }
  const { bytes, limit } = node.storeSize;
  return bytes > almostFullAt * limit ? { group, state: "suspect", code: "store_full" } : null;
}
