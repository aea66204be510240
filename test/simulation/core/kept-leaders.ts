/** Worlds whose leaders keep their terms through restarts, and the mutants of that. */

import { ClusterTime } from "../../../src/raft/cluster-time.ts";
import type { Mutant } from "./mutants.ts";
import { patchGetter } from "./patch.ts";
import type { Settings } from "./settings.ts";

export const keptLeaderMutants: readonly Mutant[] = [
  {
    name: "a leader that wakes sends entries before it has stored that",
    hazard: null,
    withinSeeds: 100,
    adjust: (settings) => withoutSuspicions(withRestingLeaders(settings)),
    install: () => patchGetter(ClusterTime.prototype, "isResumable", false),
  },
];

/** Few clients that pause, so that the group often becomes quiescent between two requests. */
export function withKeptLeaders(settings: Settings): Settings {
  const { options, clients } = settings;
  const idleAfterMs = options.idleAfterMs ?? options.electionMaxMs;
  return {
    ...settings,
    options: { ...options, idleAfterMs, keepLeader: true, leaseReads: false },
    clients: { ...clients, count: Math.min(2, clients.count), thinkMs: 4 * options.heartbeatMs },
    faults: { ...settings.faults, suspicions: true },
    faultyMs: 3 * settings.faultyMs,
  };
}

/** The same with nodes that restart all the time, also between a message and its write. */
export function withRestingLeaders(settings: Settings): Settings {
  const { electionMaxMs } = settings.options;
  const weights = { ...settings.faults.weights, crash: 2, eviction: 4 };
  const faults = { weights, everyMs: electionMaxMs / 2, lastsMs: electionMaxMs / 10 };
  return withKeptLeaders({ ...settings, storage: "memory", store: null, timers: false, faults });
}

export function withoutSuspicions(settings: Settings): Settings {
  const { faults } = settings;
  return faults.suspicions === true ? { ...settings, faults: { ...faults, suspicions: false } } : settings;
}
