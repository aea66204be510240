/** How long the callers of a busy group wait during a deploy, or after the loss of the leader. */

import { type Layout, presets } from "../../../../src/tools/config/defaults.ts";
import { type Place, placesOf } from "../map.ts";
import {
  atRandom,
  begin,
  type Conditions,
  type Figure,
  homeOfLeader,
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

/** The figures for callers next to the leader, and for callers in all places. A failed write counts as an endless one. */
function failover(
  name: string,
  event: Event,
  bounds: Partial<Record<"near" | "far", readonly [worstMs: number, medianMs: number]>>,
  playOne = playSeed,
): Figure[] {
  return Object.entries(bounds).map(([callers, targets]) => ({
    name: `failover, ${name}, ${callers} callers: worst, median`,
    unit: "ms",
    targets,
    measure: async (conditions) => {
      const runs = await repeat(events * conditions.scale, (seed) =>
        playOne(conditions, event, callers === "near", seed),
      );
      const longestMs = runs.map((run) => (run.failures > 0 ? Number.POSITIVE_INFINITY : run.longestMs));
      const sumOf = (count: "writes" | "failures"): number => runs.reduce((sum, run) => sum + run[count], 0);
      return {
        values: [Math.max(...longestMs), quantile(longestMs, 0.5)],
        detail: `the slowest write in each of ${runs.length} events; ${sumOf("failures")} of ${sumOf("writes")} failed`,
        trace: longestMs.map((ms, seed) => `seed ${seed}: ${ms.toFixed(0)} ms`),
      };
    },
  }));
}

const threeVoters = playRegions(presets.europe);
export const fiveVoters = playRegions(presets.world);
const sevenVoters = playRegions({ regions: [...presets.world.regions, "apac-ne", "oc"] });
const [down, hangs] = [lossOfRegion("dark"), lossOfRegion("hanging")];

/** In the order of the manual's table. */
export const figures: readonly Figure[] = [
  ...failover("a deploy", deploy, { near: [670, 345], far: [1360, 690] }),
  ...failover("the leader restarts twice", twoRestarts, { near: [525, 365], far: [1150, 720] }),
  ...failover("the leader is down", down, { near: [1425, 795], far: [1445, 1060] }),
  ...failover("the leader hangs", hangs, { near: [2100, 1490], far: [2630, 1805] }),
  ...failover("five voters, a deploy", deploy, { near: [2000, 1070], far: [2590, 1320] }, fiveVoters),
  ...failover("five voters, the leader restarts", restart, { near: [1960, 995], far: [2330, 1375] }, fiveVoters),
  ...failover("five voters, the leader is down", down, { near: [2215, 1520], far: [2165, 1690] }, fiveVoters),
  ...failover("five voters, the leader hangs", hangs, { near: [2500, 1900], far: [2530, 2080] }, fiveVoters),
  ...failover("three voters in turn, the leader hangs", hangs, { near: [2000, 1500] }, threeVoters),
  ...failover("seven voters, the leader hangs", hangs, { near: [3000, 2200] }, sevenVoters),
];
