/** How long single requests take for callers in Europe, the US and Asia, while n1 leads. */

import { distancesFrom, type MapName, maps, type Place, placesOf, roundTripMs } from "../map.ts";
import { bearer, begin, type Figure, homeOfLeader, repeat, restMs, served, tokenIn, warm } from "./scenes.ts";
import { type Answer, cartClass, User, wrappedCartClass } from "../user.ts";
import { inWorld, type World } from "../world.ts";

interface Options {
  readonly targets?: readonly number[];
  readonly map?: MapName;
  readonly nodeClass?: typeof cartClass;
}

/** The median of five runs. The scene begins with a group in use. */
function latency(name: string, play: (world: World, place: Place) => Promise<Answer>, options: Options = {}): Figure {
  const { targets, nodeClass } = options;
  return {
    name,
    unit: "ms",
    ...(targets && { targets }),
    measure: async ({ map, commitMs, keepLeader, scale }) => {
      const settings = { map: options.map ?? map, commitMs, keepLeader, ...(nodeClass && { nodeClass }) };
      const places = placesOf(settings.map);
      const medians: Answer[] = [];
      for (const place of places) {
        const scene = (world: World): Promise<Answer> => begin(world).then(() => play(world, place));
        const answers = await repeat(5 * scale, async (seed) => served(await inWorld({ ...settings, seed }, scene)));
        medians.push(answers.toSorted((one, other) => one.ms - other.ms)[answers.length >> 1] as Answer);
      }
      const steps = medians.map(({ trips, gateMs }) => `${trips}+${Math.round(gateMs / commitMs)}`);
      const trace = medians.flatMap(({ lines }, at) => [`from ${places[at]}:`, ...lines]);
      return { values: medians.map(({ ms }) => ms), detail: `trips+commits ${steps.join(" / ")}`, trace };
    },
  };
}

function calculated(name: string, valueOf: (place: Place, map: MapName, commitMs: number) => number): Figure {
  return {
    name,
    unit: "ms",
    measure: ({ map, commitMs }) =>
      Promise.resolve({ values: placesOf(map).map((place) => valueOf(place, map, commitMs)), detail: "calculated" }),
  };
}

async function afterRest(world: World, place: Place): Promise<User> {
  await world.sleep(restMs);
  return new User(world, place);
}

async function writeAfter(world: World, place: Place, pauseMs: number): Promise<Answer> {
  const user = await warm(world, place);
  served(await user.put());
  await world.sleep(pauseMs);
  return await user.put();
}

/** An object that gets one call goes idle within a second, so the measured call follows two. */
async function callActiveObject(world: World, place: Place, isNew = false): Promise<Answer> {
  const user = await warm(world, isNew ? homeOfLeader(world) : place);
  served(await user.add(1));
  await world.sleep(200);
  return await (isNew ? new User(world, place) : user).add(2);
}

async function holder(world: World, place: Place): Promise<{ readonly user: User; readonly token: string }> {
  const user = await warm(world, place);
  const token = tokenIn(await user.ask("POST", "locks/l?ttl=60s"));
  await world.sleep(1000);
  return { user, token };
}

async function handOver(world: World, place: Place): Promise<Answer> {
  const { user, token } = await holder(world, place);
  const waiting = (await warm(world, place)).ask("POST", "locks/l?ttl=60s&wait=50s");
  await world.sleep(3000 + world.random.next() * 500);
  const sinceMs = world.nowMs;
  void user.ask("DELETE", `locks/l?token=${token}`);
  return { ...(await waiting), ...world.timeline.chainSince(sinceMs) };
}

const stale = "?consistency=stale";
const [warmWrite, oneMoreCommit] = [{ targets: [48, 134, 218] }, { targets: [63, 149, 233] }];
const replicated = { ...warmWrite, nodeClass: cartClass };
const wrapped = { ...warmWrite, nodeClass: wrappedCartClass };

export const latencies: readonly Figure[] = [
  calculated("limit: a write to a majority", (place, map, commitMs) => (distancesFrom(place, map)[1] ?? 0) + commitMs),
  calculated("limit: the nearest node", (place, map) => distancesFrom(place, map)[0] ?? 0),
  calculated("one plain object: write", (place, map, commitMs) => roundTripMs(place, maps[map][0]) + commitMs),
  latency("write, warm isolate", (world, place) => writeAfter(world, place, 200), warmWrite),
  latency("write, warm isolate, resting group", (world, place) => writeAfter(world, place, 5000)),
  latency("write, new isolate", (world, place) => new User(world, place).put()),
  latency("write, new isolate, group out of memory", async (world, place) => (await afterRest(world, place)).put()),
  latency(
    "the same with a stored token",
    async (world, place) => {
      const headers = await bearer(world);
      return (await afterRest(world, place)).put("k", headers);
    },
    { targets: [95, 255, 450] },
  ),
  latency("linearizable read, map B", async (world, place) => (await warm(world, place)).get(), {
    map: "B",
    targets: [85, 100, 245],
  }),
  latency("linearizable read, group out of memory", async (world, place) => (await afterRest(world, place)).get()),
  latency("stale read, new isolate", (world, place) => new User(world, place).get(stale)),
  latency("stale read, new isolate, map B", (world, place) => new User(world, place).get(stale), {
    map: "B",
    targets: [13, 21, 29],
  }),
  latency("opening of a watch, new isolate", (world, place) => new User(world, place).watch()),
  latency(
    "lock: renewal",
    async (world, place) => {
      const { user, token } = await holder(world, place);
      return user.ask("POST", `locks/l/renew?token=${token}`);
    },
    oneMoreCommit,
  ),
  latency(
    "lock: release",
    async (world, place) => {
      const { user, token } = await holder(world, place);
      return user.ask("DELETE", `locks/l?token=${token}`);
    },
    oneMoreCommit,
  ),
  latency("lock: hand-over", handOver, oneMoreCommit),
  latency("replicated call, warm isolate", callActiveObject, replicated),
  latency("replicated call, new isolate", (world, place) => callActiveObject(world, place, true), {
    nodeClass: cartClass,
  }),
  latency("replicated call, wrapped class", callActiveObject, wrapped),
  latency("replicated call, object out of memory", async (world, place) => (await afterRest(world, place)).add(2), {
    nodeClass: cartClass,
  }),
];
