/** Simplifies the world of a failed run, as long as it fails by the same rule. */

import { Violation } from "../../../src/tools/lab/checks/violation.ts";
import { withoutSuspicions } from "./kept-leaders.ts";
import { runSeed, type RunOptions, type RunResult } from "./run-seed.ts";
import { faultKinds, type SearchSettings, type Settings } from "./settings.ts";

/** The possible simplifications by their names on the command line. The most effective come first. */
const simplifications: ReadonlyMap<string, (settings: Settings) => Settings> = new Map([
  ["faults", (settings) => withFaults(settings, faultKinds)],
  ["suspicions", (settings) => withoutSuspicions(settings)],
  ["learners", (settings) => ({ ...settings, learners: [] })],
  ["watchers", (settings) => withSearch(withStore(settings, { watchers: 0 }), { watchers: 0 })],
  ["quiet-times", (settings) => withSearch(settings, { busyMs: 0, quietMs: 0 })],
  ["priorities", (settings) => withSearch(settings, { everyMs: Number.POSITIVE_INFINITY })],
  ["clients", (settings) => ({ ...settings, clients: { ...settings.clients, count: 1 } })],
  ["timers", (settings) => ({ ...settings, timers: false })],
  ["loss", (settings) => withNetwork(settings, { lossRate: 0, silenceRate: 0 })],
  ["duplicates", (settings) => withNetwork(settings, { duplicateRate: 0 })],
  ["strays", (settings) => withNetwork(settings, { strayRate: 0 })],
  ["slow-disks", (settings) => ({ ...settings, disk: { ...settings.disk, slowRate: 0 } })],
  ["skew", (settings) => ({ ...settings, clocks: { ...settings.clocks, skewMs: 0 } })],
  [
    "bad-alarms",
    (settings) => ({ ...settings, alarms: { ...settings.alarms, veryLateRate: 0, twiceRate: 0, lossRate: 0 } }),
  ],
  ["retention", (settings) => withStore(settings, { options: withoutRetention(settings) })],
  ["compaction", (settings) => withStore(settings, { compactionRate: 0 })],
  ["values", (settings) => ({ ...settings, clients: { ...settings.clients, valueBytes: 0, keys: 1 } })],
  ...faultKinds.map((kind): [string, (settings: Settings) => Settings] => {
    return [nameOf(kind), (settings) => withFaults(settings, [kind])];
  }),
  ["most-time", (settings) => ({ ...settings, faultyMs: settings.faultyMs / 4 })],
  ["half-the-time", (settings) => ({ ...settings, faultyMs: settings.faultyMs / 2 })],
]);

export const simplificationNames: readonly string[] = [...simplifications.keys()];

/** Returns the settings without the named parts. */
export function simpler(settings: Settings, names: readonly string[]): Settings {
  return names.reduce((so, name) => {
    const leaveOut = simplifications.get(name);
    if (leaveOut === undefined) throw new Error(`unknown part of a world: ${name}`);
    return leaveOut(so);
  }, settings);
}

export function simplifying(options: RunOptions, names: readonly string[]): RunOptions {
  const { adjust = (settings: Settings): Settings => settings } = options;
  return { ...options, adjust: (settings) => simpler(adjust(settings), names) };
}

/**
 * Finds the parts that can be left out of a failing world without changing the broken rule. The seed's draws have other
 * effects in each world, so this is a search among worlds, not among events.
 *
 * @param goOn returns whether there is time to try another one
 */
export async function simplify(
  seed: number,
  error: Error,
  options: RunOptions,
  goOn: () => boolean,
): Promise<readonly string[]> {
  const names: string[] = [];
  let { events: fewest, settings } = await runSeed(seed, options);
  for (const name of simplificationNames) {
    if (!goOn()) break;
    if (isSameWorld(settings, simpler(settings, [name]))) continue;
    const result = await runSeed(seed, simplifying(options, [...names, name]));
    if (!isSame(result, error) || result.events > fewest) continue;
    names.push(name);
    ({ events: fewest, settings } = result);
  }
  return names;
}

function isSameWorld(one: Settings, other: Settings): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}

function isSame({ failure }: RunResult, error: Error): boolean {
  if (failure instanceof Violation && error instanceof Violation) return failure.rule === error.rule;
  return failure !== null && failure.name === error.name && beginning(failure) === beginning(error);
}

/** The rest of a message may contain details of one particular world. */
function beginning({ message }: Error): string {
  return message.replace(/\d+/g, "").slice(0, 30);
}

function nameOf(kind: string): string {
  return kind.replaceAll(" ", "-");
}

function withFaults(settings: Settings, without: readonly (typeof faultKinds)[number][]): Settings {
  const weights = { ...settings.faults.weights };
  for (const kind of without) weights[kind] = 0;
  return { ...settings, faults: { ...settings.faults, weights } };
}

function withNetwork(settings: Settings, changes: Partial<Settings["network"]>): Settings {
  return { ...settings, network: { ...settings.network, ...changes } };
}

function withStore(settings: Settings, changes: Partial<NonNullable<Settings["store"]>>): Settings {
  return settings.store === null ? settings : { ...settings, store: { ...settings.store, ...changes } };
}

function withSearch(settings: Settings, changes: Partial<SearchSettings>): Settings {
  return settings.search === null ? settings : { ...settings, search: { ...settings.search, ...changes } };
}

function withoutRetention({ store }: Settings): NonNullable<Settings["store"]>["options"] {
  const { retention: _, ...options } = store?.options ?? {};
  return options;
}
