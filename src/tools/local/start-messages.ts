/** Describes a local cluster for the terminal. */

import { readJwtSettings } from "../../store/http/auth/jwt.ts";
import { outdatedProfile, settingWarnings, unsafeProfile } from "../../deployment/health/setting-warnings.ts";
import { isObject } from "../../support/json/json.ts";
import type { ClusterStatus } from "./cluster-status.ts";

/** Returns null unless the group has an even number of voters. */
export function warnOfEvenVoters({ nodes }: ClusterStatus): string | null {
  const voters = nodes.filter(({ member }) => member === "voter").length;
  if (voters === 0 || voters % 2 === 1) return null;
  const failures = voters / 2 - 1;
  const tolerated = failures === 0 ? "no failure" : failures === 1 ? "1 failure" : `${failures} failures`;
  return `Warning: ${voters} voters tolerate ${tolerated}, the same as ${voters - 1}. Choose an odd number.`;
}

/** Also covers the profile of a deployment, although a local cluster runs `laptop`. */
export function warnOfSettings(variables: Readonly<Record<string, unknown>>): string[] {
  const jwt = variables["RAFT_JWT"];
  const found = new Set([
    ...settingWarnings(variables, isObject(jwt) ? { RAFT_JWT: () => readJwtSettings(jwt) } : {}),
    unsafeProfile(variables),
    outdatedProfile(variables),
    outdatedProfile({ ...variables, RAFT_PROFILE: "laptop" }),
  ]);
  return [...found].flatMap((message) => (message === null ? [] : `Warning: ${message}`));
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
