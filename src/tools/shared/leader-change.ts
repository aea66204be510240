/** Words the latest change of a group's leader, for raftctl and the console. */

import { formatDuration } from "../../support/format.ts";

const elections: Readonly<Record<string, string>> = {
  timeout: "it had heard no leader for an election timeout",
  leader_unreachable: "the former leader was unreachable",
  restart: "a node had started or restarted",
  wake: "the idle group needed a leader",
  transfer: "the former leader handed over",
  longer_log: "another candidate was missing entries",
};

const transfers: Readonly<Record<string, string>> = {
  operator: "an operator asked for a transfer",
  membership: "the former leader was leaving the voters",
  repair: "a repair moved the leadership",
  upgrade: "the former leader's code had no majority",
  divergence: "the former leader's data differed from the majority's",
  outage: "no caller could reach the former leader",
  lossy: "many calls to the former leader failed",
  degraded: "the former leader was slow or lost calls",
  placement: "it is nearer to the callers, or an operator prefers it",
};

/** A later server may report further causes. They are shown by name. */
export function describeLeaderChange(change: {
  readonly leader: string;
  readonly cause: string;
  readonly transfer_cause?: string;
  readonly age_ms: number;
}): string {
  const why = transfers[change.transfer_cause ?? ""] ?? elections[change.cause] ?? change.cause;
  return `${change.leader} was elected ${formatDuration(change.age_ms)} ago: ${why}.`;
}
