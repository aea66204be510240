/** The guards of routing, each with the test that needs it. */

import type { Guard } from "../guard-mutants.ts";

const [monitor, health, view] = ["health/leader-monitor", "node-health", "group-view"];
const [policy, rounds, views] = ["routing/retry-policy", "node-rounds", "group-view"];
const [late, writes] = ["late-attempts", "write-attempts"];

export const guards: Readonly<Record<string, Guard>> = {
  backlog: ["transport/caller", "return isMoving", "return false", "transport/caller", ""],
  "blocked callers": [view, "this.blocked.find(target)", "undefined", views, "searches"],
  "one search for shared calls": [view, "if (isTaken ||", "if (", views, "searches"],
  "four searches": [view, "maxDiscoveries = 4", "maxDiscoveries = 99", views, "searches"],
  "unwatched crowd": [view, "this.crowd > maxWatchingCalls", "false", views, "crowd"],
  "overload pause": ["leader-queue", "minLimit = 1 / 16", "minLimit = 1", "slow/cluster", "less and less often"],
  "call window": ["call-window", "this.taken >= size", "0 < 0", "call-window", ""],
  "first calls": ["leader-search", "this.isDelayedAt(leader)", "false", "shared-calls", "100 calls"],
  "first calls in a bundle": ["leader-search", "admit(this.joinsBundle,", "admit(false,", "shared-calls", "healthy"],
  "statuses in turn": ["node-client", "while (isTaken())", "while (false)", "shared-calls", "30 calls"],
  "read at a successor": [policy, 'kind === "commandStream" ||', 'kind === "read" ||', "shared-calls", "8 calls"],
  "memory of searches": ["inquiries", "maxSearchLoad = 2", "maxSearchLoad = 99", "inquiries", ""],
  "one open status": ["node-client", "openCalls.getOr", "new Map().getOr", "leader-search", "six calls"],
  "shared finding": ["retry-loop", "this.explain(finding)", "", "leader-search", "the reason"],
  "limit of hops": ["leader-search", ">= target.members.length", ">= 999", "slow/cluster", "in circles"],
  "stranded node": [health, "strandedForMs = 10_000", "strandedForMs = 0", "node-health", ""],
  "slow node": [health, '? "slow"', '? "healthy"', "node-health", ""],
  "deposed leader": [policy, "attempt.isDeposed", "false", "retry-policy", "abandoned"],
  "blocking attempts": [policy, "attempt.isBlocking", "false", "retry-policy", "abandoned"],
  "freed call": [monitor, "call.controller?.abort", "void ", "shared-search", "free their calls"],
  "check of a late leader": [monitor, "if (isDue)", "if (false)", "hanging-leader", "an earlier one"],
  "look for a successor": [monitor, "this.findSuccessor(dueMs);", ";", "successor", "the looks end"],
  "new members": [monitor, "await this.nodes.askRecorded", "void ", "hanging-leader", "have joined since"],
  "check of a suspect": [monitor, "if (!needsCheck)", "if (true)", "short-timeouts", "one failed write"],
  "further chances": [monitor, "if (getsChance)", "if (false)", "health/leader-monitor", "active leader"],
  "leader elected again": [monitor, "> this.suspectTerm", "> Infinity", "health/leader-monitor", "elected again"],
  "restarted leader": [monitor, "restarted !== undefined", "false", "partial-faults", "stays through a rest"],
  "later report": [monitor, "this.reportIfInDoubt(member)", "0", "partial-faults", "one short request"],
  "inherited attempts": [late, "new Map(earlier.latest)", "new Map()", "kept-attempts", "late"],
  "omitted attempts": [late, "next.forgottenIndex =", "", "calls/late-attempts", "omits"],
  "outdated attempts": [writes, "stored.lastIndex === resumedIndex", "true", "kept-attempts", "outdated"],
  "check before a revocation": [
    "service/store",
    "keyOfRead(once), { isLine: true }",
    "keyOfRead(once)",
    "own-release",
    "retry",
  ],
  hearsay: ["leader-search", "!isLost", "true", "failing-regions", "resting group while"],
  "no early report": [monitor, "!isEarly", "true", "shared-search", "one election"],
  "members for a read": [rounds, "if (isLate)", "if (false)", "later-members", "replaced founders hang"],
  "look ahead": [rounds, "unasked.map", "[].map", "five-voters", "only once"],
  "proof of a leader": [
    rounds,
    "|| remainingMs <= 0) return",
    "|| true) return",
    "later-members",
    "has grown to|near a learner",
  ],
};
