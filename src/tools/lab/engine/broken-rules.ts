/**
 * Breaks a rule of Raft from outside the core, to show what the rule prevents.
 *
 * The laboratory lets a visitor switch off one safety rule, and then see how a committed write is lost or a read
 * returns an old value. The core has no such switches. So each function here wraps an event of a node, and changes the
 * node's state or methods around it.
 */

import type { NodeId } from "../../../raft/entry.ts";
import { majorityReached } from "../../../raft/quorum.ts";
import type { Host } from "./host.ts";

/** Each function must call `event`, which passes the event to the node. */
export const brokenRules = {
  /** A leader commits whatever a majority stores, also an entry of an earlier term (Raft paper, section 5.4.2). */
  "count-replicas": (node: Host, event: () => void): void => {
    event();
    const { id, leadership, log, configuration } = node.raft;
    if (leadership === null) return;
    const stored = (voter: NodeId): number =>
      voter === id ? log.lastIndex : (leadership.peers.get(voter)?.matchIndex ?? 0);
    log.commitTo(majorityReached(configuration, stored));
  },
  /** A node votes without comparing the logs (section 5.4.1). */
  "outdated-log": ({ raft: { log } }: Host, event: () => void): void => {
    log.isUpToDate = () => true;
    try {
      event();
    } finally {
      Reflect.deleteProperty(log, "isUpToDate");
    }
  },
  /** A node restarts without its vote (figure 2, persistent state). A restart is the only event of a node that is down. */
  "forget-vote": ({ down, disk }: Host, event: () => void): void => {
    if (down) disk.hardState = { ...disk.hardState, vote: null };
    event();
  },
  /** A leader answers a read from its own state, without asking a majority whether it still leads (section 8). */
  "local-read": ({ raft }: Host, event: () => void): void => {
    if (raft.role === "leader") {
      raft.readIndex = (context) => {
        raft.confirmRead({ context, index: raft.log.commitIndex });
        return true;
      };
    }
    try {
      event();
    } finally {
      Reflect.deleteProperty(raft, "readIndex");
    }
  },
};

export type BrokenRule = keyof typeof brokenRules;

/** Throws if no rule has this name. */
export function brokenRuleOf(name: string): BrokenRule {
  if (!Object.hasOwn(brokenRules, name)) throw new Error(`unknown rule: ${name}`);
  return name as BrokenRule;
}
