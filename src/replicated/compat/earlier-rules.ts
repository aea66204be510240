/**
 * Tells by the rules of a group whether a member may run 0.2.0.
 *
 * The "rules" are a version number that each node reports for its state machine. The leader works by the lowest one
 * among the members. 0.2.0 can't apply all that later releases write, so the leader of a replicated class holds back
 * some features while such a node may remain.
 */

/**
 * A node's rules (`StateMachine.rules`) are the version of its class plus this number. A node of 0.2.0 reports the
 * version alone, and refuses entries whose rules are higher than this number. So it never gets tables that it can't
 * keep.
 */
export const rulesBefore = 5;

/** @param rules those that every member knows */
export function hasEarlierRelease(rules: number): boolean {
  return rules <= rulesBefore;
}
