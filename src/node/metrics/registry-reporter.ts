/**
 * Reports a node's group to the registry of its class, in the background.
 *
 * A node can't know whether a caller has reported its group, for example while all nodes were down. So the leader
 * reports the first call that it serves in each instance and each term. That also registers the group, and needs no
 * stored state. A node reports nothing without an event of its own, so an idle group stays asleep.
 */

import { almostFullAt } from "../protocol/calls.ts";
import {
  maxReportedTextLength,
  type RegistryReport,
  repeatReportMs,
  reportPausesMs,
  startSteps,
} from "../protocol/registry.ts";
import type { Timers } from "../base/timers.ts";
import type { Node } from "../node.ts";

/** While no group of the class has a fault, a busy leader repeats its report only after this time. */
const renewalMs = 600_000;

/** Returns whether any group of the class has a fault, or undefined if the registry does not respond. */
type Send = (report: RegistryReport) => Promise<unknown>;

export class RegistryReporter {
  private readonly send: Send;
  private readonly timers: Timers;
  /** The last report with its term, and when it may be repeated. */
  private last = { key: "", dueMs: 0 };
  private unsent: RegistryReport | null = null;
  private isSending = false;
  private servedStep = 0;

  constructor(send: Send, timers: Timers) {
    this.send = send;
    this.timers = timers;
  }

  /**
   * Called after a client's call or an alarm.
   *
   * @param hasServed whether the node has served a call that needs a majority
   */
  observe(node: Node, hasServed: boolean): void {
    const report = node.driver.isActive ? reportOf(node, hasServed) : null;
    if (report === null) return;
    // A class drops its instance after some calls, which is no news.
    const isRepeated = report.state === "served" && report.step < this.servedStep;
    this.servedStep = report.state !== "served" ? 0 : Math.max(this.servedStep, report.step);
    if (isRepeated) return;
    const key = `${node.driver.raft.term} ${JSON.stringify(report)}`;
    if (key !== this.last.key || Date.now() >= this.last.dueMs) this.report(report, key);
  }

  report(report: RegistryReport, key = ""): void {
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
      if (hasFaults === false && report.state === "served") this.last.dueMs = Date.now() + renewalMs;
      // A timer keeps the object in memory. A health check can do without a lost success, but not without a lost fault.
      const pausesMs = report.state === "served" ? reportPausesMs.slice(0, 1) : reportPausesMs;
      const pauseMs = hasFaults === undefined ? pausesMs[failures++] : undefined;
      if (pauseMs === undefined) this.unsent = null;
      else await new Promise<void>((resolve) => void this.timers.start(resolve, pauseMs));
    }
    this.isSending = false;
  }
}

function reportOf(node: Node, hasServed: boolean): RegistryReport | null {
  const { group } = node.stored.identity;
  const { raft, machine, replica } = node.driver;
  if (replica.divergence?.state === "disputed") return { group, state: "suspect", code: "data_disputed" };
  if (node.isPaused) return { group, state: "suspect", code: "node_paused" };
  if (raft.role !== "leader") return null;
  const { step = startSteps.running, failure, awaitsRestore } = machine.startup ?? {};
  if (awaitsRestore) return { group, state: "suspect", code: "awaits_restore" };
  if (failure !== undefined) {
    return { group, state: "start_failed", step, text: failure.slice(0, maxReportedTextLength) };
  }
  const { bytes, limit } = node.storeSize;
  if (bytes > almostFullAt * limit) return { group, state: "suspect", code: "store_full" };
  // A command follows a call that has found the tables behind.
  return hasServed && step > startSteps.tables ? { group, state: "served", step, kind: node.kind } : null;
}
