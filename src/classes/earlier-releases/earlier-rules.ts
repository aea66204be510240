/** Determines from the rules of a stored entry whether a leader of 0.2.0 can have written it. */

/** A node's rules (`StateMachine.rules`) are the version of its class plus this number. 0.2.0 stored the version alone. */
export const rulesBefore = 5;

export function hasEarlierRelease(rules: number): boolean {
  return rules <= rulesBefore;
}
