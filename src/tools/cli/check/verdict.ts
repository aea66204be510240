/** The results of a check, with the field names of its JSON. */

import { messageOf } from "../exit.ts";

/**
 * `skipped` means that the step does not apply to this deployment, and `unmeasured` that no check can measure its
 * subject in any deployment.
 */
export type VerdictStatus = "passed" | "warning" | "failed" | "skipped" | "unmeasured";

export interface Outcome {
  readonly status: VerdictStatus;
  readonly detail: string;
  /** What to do. Each warning and failure has it. */
  readonly advice?: string;
  readonly evidence?: readonly string[];
}

export const verdictTitles = {
  group: "Scratch group",
  closed: "Closed without a token",
  health: "Your groups",
  nodes: "Nodes",
  data_centers: "Data centers",
  latency: "Writes and reads",
  clocks: "Clocks",
  timers: "Timers in a busy node",
  runtime: "Runtime behaviour",
  calls: "Calls at once",
  alarms: "Heartbeats from alarms",
  disconnects: "Clients that leave",
  websockets: "WebSockets",
  faults: "Transfers and restarts",
  linearizable: "Linearizable",
  watch: "Watch",
  lock: "Lock",
  backup: "Backup and restore",
  trigger: "Cron trigger",
  cleanup: "Cleanup",
  output_gate: "Output gate",
  wait_until: "Work after a response",
  memory: "Memory of an isolate",
  platform_limits: "Limits of cron and R2",
  quotas: "Spending limits",
  access: "Cloudflare Access",
  updates: "Deploys and updates",
  regions: "A failing region",
  throughput: "Throughput",
} as const;

export type VerdictId = keyof typeof verdictTitles;

export interface Verdict extends Outcome {
  readonly id: VerdictId;
  readonly title: string;
}

/** One row of the report's table of nodes. A field is null if it was not measured. */
export interface NodeRow {
  readonly id: string;
  readonly role: string;
  readonly region: string | null;
  readonly data_center: string | null;
  /** The 99th percentile of the leader's round trips to this node. */
  readonly from_leader_ms: number | null;
  readonly from_worker_ms: number | null;
  readonly commit_ms: number | null;
  readonly large_call_ms: number | null;
  readonly clock_offset_ms: number | null;
}

export interface FaultRow {
  readonly fault: string;
  /** The longest time without an acknowledged write, from the fault until the group served again. */
  readonly pause_ms: number;
}

export interface CheckReport {
  readonly url: string;
  /** The version of the program. */
  readonly raftctl: string;
  readonly group: string;
  readonly started_at: string;
  readonly duration_ms: number;
  readonly requests: number;
  readonly result: "passed" | "failed" | "interrupted";
  readonly checks: readonly Verdict[];
  readonly nodes: readonly NodeRow[];
  readonly faults: readonly FaultRow[];
}

export const passed = (detail: string): Outcome => ({ status: "passed", detail });
export const skipped = (detail: string): Outcome => ({ status: "skipped", detail });
export const warned = (detail: string, advice: string): Outcome => ({ status: "warning", detail, advice });

export function failed(detail: string, advice: string, evidence: readonly string[] = []): Outcome {
  return { status: "failed", detail, advice, ...(evidence.length > 0 && { evidence: evidence.slice(0, 5) }) };
}

export const seeLogs = "Read the Worker's log with `npx wrangler tail` while you repeat the check.";
export const reportBug =
  "Do not rely on this deployment. Remove any cache or proxy in front of it and repeat the check. If it fails again, report a bug with the JSON.";

export function failedWith(error: unknown, advice = seeLogs): Outcome {
  return failed(messageOf(error), advice);
}
