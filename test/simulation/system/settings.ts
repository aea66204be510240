/** Draws the settings of a run from its seed. */

import type { Repair } from "../../../src/support/settings/env.ts";
import type { Timing } from "../../../src/support/settings/timing.ts";
import { internalPath, type MemberSpecification } from "../../../src/node/protocol/calls.ts";
import { Random } from "../core/random.ts";
import type { NetworkSettings } from "./network.ts";

export interface Settings {
  readonly seed: number;
  /** The nodes that wrangler.toml lists. */
  readonly members: readonly MemberSpecification[];
  /** The nodes that are added before the first step. */
  readonly grown: readonly string[];
  readonly timing: Timing;
  /** The `RAFT_FORMAT` for the code of a release. */
  readonly format?: string | undefined;
  /** Missing: that of a new project, which waits for longer than most runs last. Null for none. */
  readonly repair?: Repair | null;
  /** How long the platform takes to confirm a write. A restart within that time loses it. Missing: no time. */
  readonly commitMs?: number;
  readonly network: NetworkSettings;
  /** Few keys, so that clients write to the same ones. */
  readonly keys: readonly string[];
  /** The lock or election that clients use. */
  readonly place: string;
  /** The time to live of leases. */
  readonly ttl: string;
  /** The internal calls that most faults of single messages affect. */
  readonly affectedCalls: readonly string[];
}

/** The internal calls whose single messages can have faults, by kind. */
export const calls: readonly (readonly string[])[] = [
  [internalPath.propose, internalPath.proposeAgain, internalPath.proposeAll, internalPath.bundle],
  [internalPath.raft],
  [internalPath.members, internalPath.join],
];

/** The settings of a project that the first releases can still run. */
export const ofEarlierProject = { repair: null } as const;

const brisk = { heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300 };

export function drawSettings(seed: number): Settings {
  const random = new Random(seed, "settings");
  const isGrown = random.chance(0.25);
  const voters = isGrown ? ["n1"] : ["n1", "n2", "n3"];
  const learners = !isGrown && random.chance(0.15) ? ["n4"] : [];
  return {
    seed,
    members: [
      ...voters.map((id) => ({ id, role: "voter" }) as const),
      ...learners.map((id) => ({ id, role: "learner" }) as const),
    ],
    grown: isGrown ? ["n2", "n3"] : [],
    // Groups that never become quiescent are rare in practice, and take most of the time here.
    timing: random.chance(0.96) ? { ...brisk, idleAfterMs: 400 } : brisk,
    keys: random.pick([["a"], ["a", "b"]]),
    place: random.pick(["locks/x", "elections/y"]),
    ttl: random.pick(["2s", "600s", "600s"]),
    affectedCalls: calls[random.pick([0, 0, 0, 1, 2])] ?? [],
    network: {
      latencyMs: random.between(1, 6),
      jitterMs: random.pick([0.1, 1, 5]),
      slowShare: random.pick([0, 0, 0, 0.3]),
    },
  };
}
