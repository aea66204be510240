/** The texts and tables that the terminal output and the HTML report of `raftctl check` have in common. */

import { prices } from "../../../support/platform/prices.ts";
import { formatDuration, plural } from "../../../support/format.ts";
import type { CheckReport, VerdictStatus } from "./verdict.ts";
import { maxCallsPerSecond } from "./workload.ts";

export const statusWords: Readonly<Record<VerdictStatus, string>> = {
  passed: "passed",
  warning: "warning",
  failed: "FAILED",
  skipped: "skipped",
  unmeasured: "not measured",
};

/** The price of the most expensive call of the check: a write to three nodes without batching. A read costs less. */
const dollarsPerCall = prices.workerRequest + 5 * prices.objectRequest + 15 * prices.rowWritten;

/** An upper bound for three nodes, without the usage that the plan includes. */
export function maxCostOf(durationMs: number): string {
  return `$${(Math.ceil((durationMs / 1000) * maxCallsPerSecond * dollarsPerCall * 100) / 100).toFixed(2)}`;
}

export function summaryOf({ result, checks, duration_ms: durationMs, requests }: CheckReport): string {
  const count = (status: VerdictStatus): number => checks.filter((check) => check.status === status).length;
  const counts = [
    `${count("passed")} passed`,
    `${count("failed")} failed`,
    plural(count("warning"), "warning"),
    `${count("skipped")} skipped`,
  ];
  const opening = { passed: "The check passed", failed: "The check failed", interrupted: "The check was interrupted" };
  return `${opening[result]}: ${counts.join(", ")}. It took ${formatDuration(durationMs)} and ${plural(requests, "request")}.`;
}

/** The first row is the header. */
export function nodeTable({ nodes }: CheckReport): string[][] {
  const time = (ms: number | null): string => (ms === null ? "–" : `${Math.round(ms)} ms`);
  return [
    ["Node", "Role", "Region", "Data center", "From leader", "From Worker", "Commit", "500 kB", "Clock"],
    ...nodes.map((node) => [
      node.id,
      node.role,
      node.region ?? "–",
      node.data_center ?? "–",
      ...[node.from_leader_ms, node.from_worker_ms, node.commit_ms, node.large_call_ms, node.clock_offset_ms].map(time),
    ]),
  ];
}
