/** How long the callers of a busy group wait during a deploy, or after the loss of the leader. */

import { type Layout, presets } from "../../../../src/tools/config/defaults.ts";
import { type Place, placesOf } from "../map.ts";
import {
  atRandom,
  begin,
  type Conditions,
  type Figure,
  homeOfLeader,
  type Measured,
  quantile,
  repeat,
  served,
} from "../benchmark/scenes.ts";
import { overHttp } from "../transports.ts";
import { User, wrappedCartClass } from "../user.ts";
import { inProject, inWorld, type World } from "../world.ts";

const events = 100;
const writesPerSecond = 10;
/** A new instance sends nothing for so long, because its isolate loads the script first. */
const startMs = 70;
/** The writes go on for so long after the last step of an event, and while one of them is open for longer. */
const aftermathMs = 800;
/** A group that has served nothing for so long has failed its callers. */
const patienceMs = 30_000;

/** Something that happens so long after the beginning of the event. */
type Step = readonly [afterMs: number, happen: () => void];

type Event = (world: World) => readonly Step[];

type Write = (number: number) => Promise<unknown>;

/** Starts an isolate. Its function writes, and rejects if that fails. */
type Caller = () => Write;

interface Outcome {
  /** The duration of the slowest write. */
  readonly longestMs: number;
  readonly writes: number;
  readonly failures: number;
}

/** The name of its object. The world has one group. */
function leaderOf(world: World): string {
  const [group] = world.leaders.keys();
  return `${group}/${world.leader(group)}`;
}

/** The nodes restart at once, within a second or within ten. A restart loses the writes that are not confirmed yet. */
export const deploy: Event = ({ objects, random }) => {
  const withinMs = random.pick([0, 1000, 10_000]);
  return [...objects.values()].map((object) => [withinMs * random.next(), () => object.crash()]);
};

const restart: Event = (world) => [[0, () => world.object(leaderOf(world)).crash()]];

const twoRestarts: Event = (world) =>
  [0, 1500 + 1500 * world.random.next()].map((afterMs) => [afterMs, () => world.object(leaderOf(world)).crash()]);

function lossOfRegion(fault: "dark" | "hanging"): Event {
  return (world) => [[0, () => world.fail(world.placeOf(leaderOf(world)), fault)]];
}

function writerAt(world: World, place: Place): Write {
  if (world.settings.nodeClass !== undefined) {
    const user = new User(world, place);
    return (number) => user.add(number).then(served);
  }
  const raft = overHttp(world, place);
  return (number) => raft.put(`k${number}`, "v");
}

function writerIn(project: World, region: string): Write {
  const client = project.caller(region);
  return async (number) => {
    const headers = { "idempotency-key": `write.${number}` };
    const { status, text } = await project.ask(client, "PUT", `kv/k${number}`, { body: "v", headers });
    if (status !== 200 && status !== 201) throw new Error(`${status} ${text}`);
  };
}

function delayStarts(world: World): void {
  for (const object of world.objects.values()) {
    const { onStart } = object;
    object.onStart = () => {
      onStart();
      object.gate.opensAtMs = world.nowMs + startMs;
    };
  }
}

/** Two isolates of each caller write at random times. With `renewsIsolates`, the event replaces them too. */
async function play(
  world: World,
  event: Event,
  callers: readonly Caller[],
  renewsIsolates: boolean,
  perSecond = writesPerSecond,
): Promise<Outcome> {
  const { random, timeline } = world;
  const starts = [...callers, ...callers];
  const writers = starts.map((start) => start());
  await Promise.all(writers.map((write) => write(0)));
  delayStarts(world);

  const [steps, eventMs] = [event(world), world.nowMs + 700 + 500 * random.next()];
  const lastMs = Math.max(...steps.map(([afterMs]) => afterMs));
  const renewals = starts.map((start, index): Step => [lastMs * random.next(), () => (writers[index] = start())]);
  for (const [afterMs, happen] of [...steps, ...(renewsIsolates ? renewals : [])]) {
    timeline.at(eventMs + afterMs, timeline.self, happen);
  }

  const [timesMs, open, intervalMs] = [[] as Promise<number>[], new Set<number>(), atRandom(world, perSecond)];
  let failures = 0;
  const write = async (): Promise<void> => {
    const sentMs = world.nowMs;
    open.add(sentMs);
    await writers[random.below(writers.length)]!(timesMs.length + 1).catch(() => (failures += 1));
    open.delete(sentMs);
  };
  const isOver = (): boolean => {
    const sinceMs = world.nowMs - eventMs - lastMs;
    return sinceMs > patienceMs || (sinceMs > aftermathMs && world.nowMs - Math.min(...open) < aftermathMs);
  };
  while (!isOver()) {
    timesMs.push(world.timed(write));
    await world.sleep(intervalMs());
  }
  const longestMs = Math.max(...(await Promise.all(timesMs)));
  return { longestMs, writes: timesMs.length, failures };
}

/** The seeds alternate between the store and a wrapped class, and between warm and new isolates. */
function playSeed(conditions: Conditions, event: Event, isNear: boolean, seed: number): Promise<Outcome> {
  const settings = { ...conditions, seed, ...(seed % 2 === 1 && { nodeClass: wrappedCartClass }) };
  return inWorld(settings, async (world) => {
    world.timeline.isTracing = false;
    await begin(world);
    const places = isNear ? [homeOfLeader(world)] : placesOf(conditions.map);
    const callers = places.map((place) => () => writerAt(world, place));
    return play(world, event, callers, seed % 4 >= 2);
  });
}

/** A new project with these regions. Each voter leads in turn, and the seeds alternate between 10 and 40 writes a second. */
function playRegions(layout: Layout): typeof playSeed {
  const { regions } = layout;
  return ({ commitMs }, event, isNear, seed) =>
    inProject({ layout, commitMs, seed }, async (project) => {
      const at = seed % regions.length;
      const [home, to] = [regions[at]!, `n${at + 1}`];
      await writerIn(project, home)(0);
      await project.sleep(1000);
      await project.ask(home, "POST", "cluster/transfer", { body: JSON.stringify({ to }) });
      await project.sleep(9000);
      if (project.leader() !== to) throw new Error(`${to} does not lead`);
      const callers = (isNear ? [home] : regions).map((region) => () => writerIn(project, region));
      return play(project, event, callers, seed % 4 >= 2, writesPerSecond * (seed % 2 === 0 ? 1 : 4));
    });
}

/** For the slowest write of an event. `p90Ms` is what release 0.10.0 has in 100 events. Hardly any event exceeds `ceilingMs`. */
type Bounds = readonly [medianMs: number, p90Ms: number, ceilingMs: number];

interface Failover extends Figure {
  readonly bounds: Bounds;
  /** Returns the outcome of each event. */
  play(conditions: Conditions): Promise<Outcome[]>;
}

/** The figures for callers next to the leader, and for callers in all places. One failed write makes them endless. */
function failover(
  name: string,
  event: Event,
  byCallers: Partial<Record<"near" | "far", Bounds>>,
  playOne = playSeed,
): Failover[] {
  return Object.entries(byCallers).map(([callers, bounds]) => {
    const playAll = (conditions: Conditions): Promise<Outcome[]> =>
      repeat(events * conditions.scale, (seed) => playOne(conditions, event, callers === "near", seed));
    return {
      name: `failover, ${name}, ${callers} callers: median, p90`,
      unit: "ms",
      targets: [bounds[0]],
      bounds,
      play: playAll,
      measure: async (conditions) => summarize(await playAll(conditions)),
    };
  });
}

function summarize(runs: readonly Outcome[]): Measured {
  const longestMs = runs.map((run) => run.longestMs);
  const sumOf = (count: "writes" | "failures"): number => runs.reduce((sum, run) => sum + run[count], 0);
  const [failures, worstMs] = [sumOf("failures"), Math.max(...longestMs).toFixed(0)];
  return {
    values: [0.5, 0.9].map((share) => (failures > 0 ? Number.POSITIVE_INFINITY : quantile(longestMs, share))),
    detail: `the slowest write in each of ${runs.length} events, at worst ${worstMs} ms; ${failures} of ${sumOf("writes")} failed`,
    trace: longestMs.map((ms, seed) => `seed ${seed}: ${ms.toFixed(0)} ms`),
  };
}

const threeVoters = playRegions(presets.europe);
export const fiveVoters = playRegions(presets.world);
const sevenVoters = playRegions({ regions: [...presets.world.regions, "apac-ne", "oc"] });
const [down, hangs] = [lossOfRegion("dark"), lossOfRegion("hanging")];

/** In the order of the manual's table. */
export const figures: readonly Failover[] = [
  ...failover("a deploy", deploy, { near: [345, 420, 670], far: [690, 895, 1360] }),
  ...failover("the leader restarts twice", twoRestarts, { near: [365, 434, 525], far: [720, 891, 1150] }),
  ...failover("the leader is down", down, { near: [795, 886, 1425], far: [1060, 1313, 1445] }),
  ...failover("the leader hangs", hangs, { near: [1490, 1555, 2100], far: [1805, 1967, 2630] }),
  ...failover("five voters, a deploy", deploy, { near: [1070, 1597, 2000], far: [1320, 1766, 2590] }, fiveVoters),
  ...failover(
    "five voters, the leader restarts",
    restart,
    { near: [995, 1615, 1960], far: [1375, 1769, 2330] },
    fiveVoters,
  ),
  ...failover(
    "five voters, the leader is down",
    down,
    { near: [1520, 1759, 2215], far: [1690, 1908, 2165] },
    fiveVoters,
  ),
  ...failover(
    "five voters, the leader hangs",
    hangs,
    { near: [1900, 2024, 2500], far: [2080, 2192, 2530] },
    fiveVoters,
  ),
  ...failover("three voters in turn, the leader hangs", hangs, { near: [1500, 1735, 2000] }, threeVoters),
  ...failover("seven voters, the leader hangs", hangs, { near: [2200, 2352, 3000] }, sevenVoters),
];
