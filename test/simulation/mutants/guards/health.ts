/** The rules by which health finds a node that is cut off or a group that fails, each with the test that needs it. */

import type { Guard } from "../guard-mutants.ts";

const [peers, findings, scenes] = ["unheard-peers", "findings", "monitoring/findings"];

export const guards: Readonly<Record<string, Guard>> = {
  "view of the leader": [
    findings,
    " || (unheard.includes(node.id) && !isOut(node))",
    "",
    scenes,
    "reports node_cut_off",
  ],
  "old check ends a newer fault": [
    "health-registry",
    "if (known.reports !== reports) return;",
    "",
    "health-registry",
    "later report",
  ],
  "later look": [peers, "await pause(pauseMs);", "break;", scenes, "while its group wakes"],
  "leader that steps down": [
    peers,
    "return { report, unheard: [] };",
    "return { report: first, unheard: [] };",
    scenes,
    "hears no follower",
  ],
  "voters that neither side reaches": [
    peers,
    "[...voters, ...suspects]",
    "suspects",
    scenes,
    "a voter that is down leaves",
  ],
  "followers that campaign": [
    peers,
    "(isStalled || !campaigns(peer))",
    "!campaigns(peer)",
    scenes,
    "hears no follower",
  ],
};
