/** Mutants of cluster time and timers. */

import { ClusterTime } from "../../../src/raft/cluster-time.ts";
import { StateMachineTimer } from "../../../src/raft/state-machine-timer.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import { type Mutant, withManyLeaders } from "./mutants.ts";
import { patchMethod } from "./patch.ts";
import { calmSettings, nodeIds, noFaults, type Settings } from "./settings.ts";

export const timeMutants: readonly Mutant[] = [
  {
    name: "an entry is stamped by its leader's wall clock",
    hazard: 31,
    withinSeeds: 20,
    install: () => patchMethod(ClusterTime.prototype, "read", (_self, [nowMs]) => Math.floor(Number(nowMs))),
  },
  {
    name: "a new leader continues from an outdated cluster time",
    hazard: null,
    withinSeeds: 400,
    adjust: withLongRests,
    install: () =>
      patchMethod(ClusterTime.prototype, "lead", (self, [term, lastStampMs, nowMs], original) => {
        if (self["timeMs"] !== 0) self["term"] = Number(term) - 1;
        original(term, lastStampMs, nowMs);
      }),
  },
  {
    name: "a follower that was quiescent prefers its own time to its leader's",
    hazard: null,
    withinSeeds: 20,
    adjust: withLongRests,
    install: () =>
      patchMethod(ClusterTime.prototype, "adoptLeaderTime", (self) => {
        self["timeMs"] = Math.max(Number(self["timeMs"]), Number(self["leaderTimeMs"]));
        if (self["pace"] !== "quiescent") self["pace"] = "paused";
      }),
  },
  {
    name: "an active node has the cluster time in memory only",
    hazard: null,
    withinSeeds: 20,
    adjust: withRareEvents,
    install: () => patchMethod(ClusterTime.prototype, "takeUnsavedTime", () => null),
  },
  {
    name: "a timer is proposed early",
    hazard: null,
    withinSeeds: 20,
    adjust: withTimers,
    install: () =>
      patchMethod(StateMachineTimer.prototype, "isDue", (self, [nowMs], original) => {
        const { clusterTime } = self["raft"] as Raft;
        const { timerMs } = clusterTime;
        clusterTime.timerMs -= 2;
        const isDue = original(nowMs);
        clusterTime.timerMs = timerMs;
        return isDue;
      }),
  },
  {
    name: "a leader proposes timers late",
    hazard: null,
    withinSeeds: 20,
    adjust: withTimers,
    install: () => {
      const dueSinceMs = new WeakMap<object, number>();
      return patchMethod(StateMachineTimer.prototype, "isDue", (self, [nowMs], original) => {
        if (original(nowMs) !== true) return false;
        const sinceMs = dueSinceMs.get(self) ?? Number(nowMs);
        dueSinceMs.set(self, sinceMs);
        const { options } = self["raft"] as Raft;
        const isDue = Number(nowMs) - sinceMs > 4 * options.heartbeatMs;
        if (isDue) dueSinceMs.delete(self);
        return isDue;
      });
    },
  },
  {
    name: "a timer is proposed again while its entry is pending",
    hazard: null,
    withinSeeds: 50,
    adjust: withTimers,
    install: () => patchMethod(StateMachineTimer.prototype, "proposed", () => {}),
  },
  {
    name: "a new leader proposes a timer that has fired according to its log",
    hazard: null,
    withinSeeds: 300,
    adjust: (settings) => withTimers(withManyLeaders(settings)),
    install: () => {
      const firstIndexes = new WeakMap<object, unknown>();
      return patchMethod(StateMachineTimer.prototype, "isDue", (self, [nowMs], original) => {
        const { pendingIndex } = self;
        if (!firstIndexes.has(self)) firstIndexes.set(self, pendingIndex);
        if (firstIndexes.get(self) === pendingIndex) self["pendingIndex"] = 0;
        const isDue = original(nowMs);
        self["pendingIndex"] = pendingIndex;
        return isDue;
      });
    },
  },
];

/** Requests and faults that are far apart, in groups that rest or never do: these reveal a cluster time that is behind. */
export function withRareEvents({ seed }: Settings): Settings {
  const calm = calmSettings(3, { seed, timers: true });
  const { electionMaxMs } = calm.options;
  const rests = seed % 3 !== 1;
  return {
    ...calm,
    options: { ...calm.options, ...(rests && { idleAfterMs: 60 * electionMaxMs, keepLeader: seed % 3 === 0 }) },
    clients: { ...calm.clients, count: 1, thinkMs: 400 * electionMaxMs },
    faults: {
      weights: { ...noFaults, deploy: 3, crash: 1, isolation: 1, partition: 1, pause: 1 },
      everyMs: 300 * electionMaxMs,
      lastsMs: 20 * electionMaxMs,
      // Rules 13 and 14 of `ClusterTime` take 40 each, and the rest is for elections.
      maxLossMs: 90 * electionMaxMs,
    },
    faultyMs: 2000 * electionMaxMs,
  };
}

function withTimers(settings: Settings): Settings {
  return { ...settings, storage: "memory", store: null, timers: true };
}

/**
 * Groups that are quiescent between two requests, with clocks that are never set: these reveal a cluster time that is
 * ahead.
 */
function withLongRests(settings: Settings): Settings {
  const { electionMaxMs } = settings.options;
  const few = { ...settings.clients, count: 1, thinkMs: 2 * electionMaxMs, patienceMs: electionMaxMs };
  const weights = { ...settings.faults.weights, crash: 1, deploy: 1, isolation: 1, "clock jump": 0 };
  return {
    ...settings,
    voters: nodeIds(3),
    learners: [],
    storage: "memory",
    store: null,
    options: { ...settings.options, idleAfterMs: electionMaxMs },
    clients: few,
    faults: { weights, everyMs: 3 * electionMaxMs, lastsMs: electionMaxMs },
    faultyMs: 60 * electionMaxMs,
  };
}
