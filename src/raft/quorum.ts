/** Computes majorities, in simple and joint configurations. */

import type { Configuration } from "./configuration.ts";
import type { NodeId } from "./entry.ts";

export type VoteResult = "won" | "lost" | "pending";

/** Each of the two sets needs a majority of its own. */
type Voters = Pick<Configuration, "voters" | "outgoing">;

export function majority(count: number): number {
  return Math.floor(count / 2) + 1;
}

/** Returns the highest value that a majority has reached. `reached` returns 0 for a voter that was not heard. */
export function majorityReached({ voters, outgoing }: Voters, reached: (voter: NodeId) => number): number {
  return Math.min(reachedIn(voters, reached), reachedIn(outgoing, reached));
}

/** Returns the result of an election. `vote` returns undefined for a voter that has not replied. */
export function voteResult({ voters, outgoing }: Voters, vote: (voter: NodeId) => boolean | undefined): VoteResult {
  const results = [resultIn(voters, vote), resultIn(outgoing, vote)];
  if (results.includes("lost")) return "lost";
  return results.includes("pending") ? "pending" : "won";
}

/** An empty set agrees to everything. */
function reachedIn(voters: readonly NodeId[], reached: (voter: NodeId) => number): number {
  if (voters.length === 0) return Number.POSITIVE_INFINITY;
  const values = voters.map(reached).sort((left, right) => right - left);
  return values[majority(voters.length) - 1] ?? 0;
}

function resultIn(voters: readonly NodeId[], vote: (voter: NodeId) => boolean | undefined): VoteResult {
  if (voters.length === 0) return "won";
  let granted = 0;
  let refused = 0;
  for (const voter of voters) {
    const answer = vote(voter);
    if (answer === true) granted += 1;
    if (answer === false) refused += 1;
  }
  const needed = majority(voters.length);
  if (granted >= needed) return "won";
  return voters.length - refused < needed ? "lost" : "pending";
}
