/** The timing of a cluster in a test, on which a busy machine causes no election. */

import { isObject } from "../../support/json/json.ts";
import { deployedProtocol, type Timing } from "../../support/settings/timing.ts";

/**
 * The long election timeouts do not slow a test down, because a request makes the nodes replace a failed leader at
 * once. Short heartbeats keep TTLs punctual.
 */
export const calmTiming = {
  ...deployedProtocol,
  heartbeatMs: 50,
  electionMinMs: 3000,
  electionMaxMs: 3500,
  idleAfterMs: 3500,
} as const satisfies Timing;

/** Replaces the built-in profile `laptop`, but no table of that name. An invalid setting stays, so that it is reported. */
export function withCalmTiming(variables: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const { RAFT_TIMINGS: tables = {} } = variables;
  if (!isObject(tables)) return variables;
  return { ...variables, RAFT_TIMINGS: { laptop: calmTiming, ...tables } };
}
