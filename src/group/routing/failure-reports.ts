/**
 * Reports the objects and state machines whose calls fail to the registry of their class, in the background.
 *
 * A group without a majority may have no node that could report it. A caller's report is only a suspicion, which a
 * health check verifies at the nodes. So it carries a code and no text, and a later success needs no report from here.
 */

import {
  type FaultCode,
  maxReports,
  type RegistryReport,
  repeatReportMs,
  reportPausesMs,
} from "../../node/protocol/registry.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { pause } from "../../support/time/time.ts";
import type { Target } from "../base/target.ts";
import { ApiError } from "../base/errors.ts";
import type { AskMonitor } from "./request-log.ts";

/** A name has at most 64 characters, so each map stays below 2 MB. */
const maxGroups = 10_000;
/** An isolate sends its first report at once, and then collects the next ones for this long. */
const collectMs = 1000;
/** The platform may have ended the request that was sending. Another one takes over after this time without progress. */
const maxStepMs = 15_000;

export class FailureReports {
  private readonly askMonitor: AskMonitor | undefined;
  /** Kept until the registry has confirmed them. */
  private readonly unsent = new Map<string, RegistryReport>();
  private readonly reportedMs = new BoundedMap<string, number>(maxGroups);
  private busyUntilMs = 0;

  constructor(askMonitor?: AskMonitor) {
    this.askMonitor = askMonitor;
  }

  /**
   * Called at the end of each request.
   *
   * @param hasMajority whether most voters have responded to it
   */
  ended(target: Target, error: unknown, hasMajority: () => boolean): void {
    const { group, machine } = target;
    if (this.askMonitor === undefined || machine === "store" || machine === "restore") return;
    if (error === undefined) {
      this.unsent.delete(group);
      this.reportedMs.delete(group);
    } else if (error instanceof ApiError && Date.now() - (this.reportedMs.get(group) ?? -Infinity) >= repeatReportMs) {
      const report = reportOf(group, error, hasMajority);
      if (report !== undefined && this.unsent.size < maxGroups) {
        this.unsent.set(group, report);
        this.reportedMs.set(group, Date.now());
      }
    }
    if (this.unsent.size === 0 || Date.now() < this.busyUntilMs) return;
    // Without `keepAlive`, the first attempt has still left before the caller's response.
    const sending = this.sendAll(target);
    target.keepAlive?.(sending);
  }

  private async sendAll({ env }: Target): Promise<void> {
    for (let failures = 0; this.unsent.size > 0;) {
      this.busyUntilMs = Date.now() + maxStepMs;
      const reports = [...this.unsent.values()].slice(0, maxReports);
      if ((await this.askMonitor?.(env, { kind: "reports", reports })) === undefined) {
        const pauseMs = reportPausesMs[failures++];
        // A request after `busyUntilMs` sends them again.
        if (pauseMs === undefined) return;
        await pause(pauseMs);
        continue;
      }
      for (const report of reports) if (this.unsent.get(report.group) === report) this.unsent.delete(report.group);
      if (reports.length < maxReports) await pause(collectMs);
    }
    this.busyUntilMs = 0;
  }
}

function reportOf(group: string, error: ApiError, hasMajority: () => boolean): RegistryReport | undefined {
  if (error.code === "group_deleted") return { group, state: "deleted" };
  const code = faultOf(error, hasMajority);
  return code && { group, state: "suspect", code };
}

/** Undefined for an error that is about the request, such as an exception of the user's code. */
function faultOf({ code, facts }: ApiError, hasMajority: () => boolean): FaultCode | undefined {
  if (code === "store_full" || code === "data_disputed" || code === "awaits_restore") return code;
  if (code === "misconfigured") return "reason" in facts ? "start_failed" : undefined;
  if (code !== "no_leader" && code !== "timeout" && code !== "unavailable") return undefined;
  if ("entry" in facts) return "node_paused";
  return hasMajority() ? "calls_failed" : "no_majority";
}
