/** Draws the settings of a search: few faults of few kinds, and priorities instead of the others. */

import { defaultOptions } from "../../../../src/raft/options.ts";
import { Random } from "../random.ts";
import type { RunOptions } from "../run-seed.ts";
import { type FaultKind, nodeIds, noFaults, type SearchSettings, type Settings } from "../settings.ts";

/** The kinds of faults in a searched world. */
const kinds: readonly FaultKind[] = [
  ...(["twin", "twin", "eviction", "crash", "crash in a turn", "transfer", "deploy", "pause", "desertion"] as const),
  ...(["member change", "removal", "wipe"] as const),
];

/** The initial numbers of voters and learners. */
const sizes: readonly (readonly [number, number])[] = [
  [3, 0],
  [3, 0],
  [3, 0],
  [3, 1],
  [5, 0],
  [1, 2],
  [1, 2],
];

/** In half of the worlds clients pause for so long that their group becomes quiescent. */
function quiet(random: Random, timeoutMs: number): Pick<SearchSettings, "busyMs" | "quietMs"> {
  if (random.chance(0.5)) return { busyMs: 0, quietMs: 0 };
  return { busyMs: timeoutMs * random.pick([0.5, 2]), quietMs: timeoutMs * random.pick([3, 10]) };
}

/** Runs the same seeds in the worlds of a search. */
export function searching(options: RunOptions): RunOptions {
  const { adjust = (settings: Settings): Settings => settings } = options;
  return { ...options, adjust: (settings) => withSearch(adjust(settings)) };
}

export function withSearch(settings: Settings): Settings {
  if (settings.search !== null) return settings;
  const random = new Random(settings.seed, "searched world");
  const { options, clients } = settings;
  const timeoutMs = options.electionMaxMs;
  const [voters, learners] = random.pick(sizes);
  const heartbeatMs = options.electionMinMs / random.pick([3, 10]);
  const weights = { ...noFaults };
  for (let count = 1 + random.below(2); count > 0; count -= 1) weights[random.pick(kinds)] = 1;
  return {
    ...settings,
    voters: nodeIds(voters),
    learners: nodeIds(learners, voters + 1),
    storage: "memory",
    store: null,
    timers: random.chance(0.2),
    options: {
      ...options,
      preVote: true,
      checkQuorum: true,
      // An instance without its storage ends at its first read of it.
      maxCachedBytes: defaultOptions.maxCachedBytes,
      heartbeatMs,
      ...(random.chance(0.7) && { idleAfterMs: heartbeatMs * random.pick([1, 4]) }),
    },
    network: { ...settings.network, lossRate: 0, duplicateRate: 0, strayRate: 0, callTimeoutMs: 4 * timeoutMs },
    clients: {
      ...clients,
      count: random.pick([2, 4]),
      thinkMs: timeoutMs * random.pick([0.1, 0.3]),
      strayRate: random.pick([0.05, 0.8]),
    },
    faults: { everyMs: Number.POSITIVE_INFINITY, weights, lastsMs: timeoutMs * random.pick([0.3, 1, 4]) },
    search: { everyMs: timeoutMs * random.pick([0.3, 1, 3]), ...quiet(random, timeoutMs), watchers: 2 },
  };
}
