/** Describes a local cluster for the terminal. */

import { readTiming, type TimingVariables } from "../settings/timing.ts";
import type { ClusterStatus } from "./cluster-status.ts";

/** Returns null unless the group has an even number of voters. */
export function warnOfEvenVoters({ nodes }: ClusterStatus): string | null {
  const voters = nodes.filter(({ member }) => member === "voter").length;
  if (voters === 0 || voters % 2 === 1) return null;
  const failures = voters / 2 - 1;
  const tolerated = failures === 0 ? "no failure" : failures === 1 ? "1 failure" : `${failures} failures`;
  return `Warning: ${voters} voters tolerate ${tolerated}, the same as ${voters - 1}. Choose an odd number.`;
}

/** Returns null unless the project's own timing is wrong. A local cluster runs `laptop`, so it would not notice. */
export function warnOfDeployedTiming(variables: TimingVariables): string | null {
  try {
    readTiming(variables);
    return null;
  } catch (error) {
    return `Warning: the nodes of a deployment would not start. ${messageOf(error)}`;
  }
}

/** Returns one line for each node of a group without a leader. */
export function describeNodes({ nodes }: ClusterStatus): string[] {
  return nodes.map(({ id, reachable, standing, reason }) => {
    const because = reason === undefined ? "" : `: ${reason}`;
    if (!reachable) return `${id} does not respond${because}`;
    return standing === "member" ? `${id} responds, but finds no majority` : `${id} is ${standing}${because}`;
  });
}

export function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
