/** The latencies, prices and rates of a group that is busy with the writes of several isolates. */

import { maps, placesOf, roundTripMs } from "../map.ts";
import {
  atRandom,
  type Conditions,
  every,
  type Figure,
  type Measured,
  namedToken,
  quantile,
} from "../benchmark/scenes.ts";
import { onStage } from "../stage.ts";
import { fetchOfIsolate } from "../transports.ts";
import type { World } from "../world.ts";

const keys = 1000;
const value = "v".repeat(100);
const largeBytes = 100_000;
const largeValue = "v".repeat(largeBytes);
const readsPerSecond = 30;
const kept = { RAFT_HISTORY: { keepRevisions: keys }, RAFT_LOG: { keepEntries: keys } };

/** The calls with successive numbers come from the isolates in turn. */
type Call = (number: number) => Promise<unknown>;

function putsOf(stage: World, text = value): Call {
  return (number) => stage.worker(number).request((raft) => raft.put(`k${number % keys}`, text));
}

function readsOf(stage: World): Call {
  return (number) => stage.worker(number).request((raft) => raft.get(`k${number % keys}`));
}

async function putsWithToken(stage: World): Promise<Call> {
  const options = { url: "http://localhost", token: await namedToken(stage) };
  const routes = stage.workers.map((_, at) => fetchOfIsolate(stage, placesOf(stage.settings.map)[at % 3]!));
  return (number) =>
    stage
      .worker(number)
      .modules.connect({ ...options, fetch: routes[number % routes.length]! })
      .put(`k${number % keys}`, value);
}

/** Starts the calls at random times, and returns their durations. */
function send(stage: World, call: Call, perSecond: number, count: number): Promise<readonly number[]> {
  return every(stage, atRandom(stage, perSecond), count, (number) => stage.timed(() => call(number)));
}

function mediansByPlace(timesMs: readonly number[]): Measured {
  const byPlace = [0, 1, 2].map((place) => timesMs.filter((_, at) => at % 3 === place));
  return {
    values: byPlace.map((all) => quantile(all, 0.5)),
    detail: `p95 ${byPlace.map((all) => quantile(all, 0.95).toFixed(0)).join(" / ")} ms`,
  };
}

/** All keys exist, and the history is full. */
function inOldGroup(conditions: Conditions, scene: (stage: World) => Promise<Measured>) {
  return onStage({ ...conditions, isAged: true, vars: kept }, async (stage) => {
    const puts = Array.from({ length: keys }, (_, at) => ({ put: { key: `k${at}`, value } }));
    await stage.other.request((raft) => raft.batch(puts));
    return await scene(stage);
  });
}

/** The bounds for map A with commits of 15 ms, and for map C with commits of 32 ms. */
function boundsOn(onA: readonly number[], onC: readonly number[] = []): Pick<Figure, "targetsOn"> {
  const bounds: Record<string, readonly number[]> = { "A 15": onA, "C 32": onC };
  return { targetsOn: ({ map, commitMs }) => bounds[`${map} ${commitMs}`] ?? [] };
}

/** The reads are sent in addition to the puts. */
function latency(call: "put" | "get", perSecond: number): Figure {
  const seconds = perSecond > 10 ? 9 : 45;
  return {
    name: `busy, the median ${call} at ${perSecond} puts a second`,
    unit: "ms",
    measure: (conditions) =>
      inOldGroup(conditions, async (stage) => {
        const run = (calls: Call, rate: number) => send(stage, calls, rate, rate * seconds * conditions.scale);
        await send(stage, putsOf(stage), perSecond, 2 * perSecond);
        const puts = run(putsOf(stage), perSecond);
        const reads = call === "get" ? run(readsOf(stage), Math.min(readsPerSecond, perSecond)) : puts;
        return mediansByPlace((await Promise.all([reads, puts]))[0]);
      }),
  };
}

/** Each key is put again after ten seconds, so it expires only if its TTL is shorter. */
function busyPut(name: string, options: { readonly ttlMs?: number }, watched?: string): Figure {
  return {
    name: `busy, the median put ${name} at 100 puts a second`,
    unit: "ms",
    measure: (conditions) =>
      inOldGroup(conditions, async (stage) => {
        if (watched !== undefined) {
          stage.worker(0).visit(async (raft) => {
            for await (const message of await raft.watch({ prefix: watched })) void message;
          });
        }
        const put: Call = (at) => stage.worker(at).request((raft) => raft.put(`k${at % keys}`, value, options));
        await send(stage, put, 100, 200);
        return mediansByPlace(await send(stage, put, 100, 900 * conditions.scale));
      }),
  };
}

const tokenPrice: Figure = {
  name: "busy, a million puts to 1,000 keys at 100 a second, with a named token",
  unit: "$",
  measure: (conditions) =>
    inOldGroup(conditions, async (stage) => {
      const [put, count] = [await putsWithToken(stage), Math.ceil(2 * keys * conditions.scale)];
      // The compaction of a put deletes the row that it has replaced. So only after these does the group delete as much as it adds.
      await send(stage, put, 100, keys);
      const { dollarsPerMillion, requests, rows } = await stage.metered(count, () => send(stage, put, 100, count));
      return { values: [dollarsPerMillion], detail: `each: ${requests.toFixed(1)} requests, ${rows.toFixed(1)} rows` };
    }),
};

/** A message takes longer for its size. The nearer follower is down, so each commit crosses the leader's longest route. */
function onLongestRoute(conditions: Conditions, scene: (stage: World) => Promise<Measured>): Promise<Measured> {
  return onStage(conditions, async (stage) => {
    const [leader, ...followers] = maps[conditions.map];
    stage.fail(followers.toSorted((one, other) => roundTripMs(leader, one) - roundTripMs(leader, other))[0]!, "dark");
    stage.network.hasSizes = true;
    await stage.keepActive(10);
    return await scene(stage);
  });
}

const largeLatency: Figure = {
  name: "busy, longest route, the median put of 100 kB at 10 a second",
  unit: "ms",
  measure: (conditions) =>
    onLongestRoute(conditions, async (stage) =>
      mediansByPlace(await send(stage, putsOf(stage, largeValue), 10, 150 * conditions.scale)),
    ),
};

/** Each writer sends its next put when it has the response to the last. */
async function rateOf(stage: World, writers: number, putsEach: number, put: Call): Promise<Measured> {
  const write = async (_: unknown, writer: number): Promise<number> => {
    await stage.sleep(200 * stage.random.next());
    const sinceMs = stage.nowMs;
    for (let round = 0; round < putsEach; round += 1) await put(round * writers + writer);
    return (1000 * putsEach) / (stage.nowMs - sinceMs);
  };
  const rates = await Promise.all(Array.from({ length: writers }, write));
  return {
    values: [rates.reduce((sum, rate) => sum + rate, 0)],
    detail: `${writers} at once, with unlimited bandwidth`,
  };
}

const largeRate: Figure = {
  name: "busy, longest route, puts of 100 kB",
  unit: "a second",
  measure: (conditions) =>
    onLongestRoute(conditions, (stage) =>
      rateOf(stage, 24, Math.ceil(8 * conditions.scale), putsOf(stage, largeValue)),
    ),
};

const streamRate: Figure = {
  name: "busy, puts of one stream",
  unit: "a second",
  measure: (conditions) =>
    onStage(conditions, (stage) =>
      stage.other.request(async () => {
        const raft = stage.other.modules.connect(stage.other.env.RAFT, { stream: true });
        const put: Call = (number) => raft.put(`k${number % keys}`, value);
        await put(0);
        const callsBefore = stage.other.calls;
        const measured = await rateOf(stage, 200, Math.ceil(20 * conditions.scale), put);
        if (stage.other.calls > callsBefore) throw new Error("the client has sent requests in place of its stream");
        raft.close();
        return measured;
      }),
    ),
};

export const figures: readonly Figure[] = [
  { ...latency("put", 10), ...boundsOn([58]) },
  latency("get", 10),
  { ...latency("put", 100), ...boundsOn([68], [175]) },
  { ...busyPut("beside a watch of other keys", {}, "other/"), ...boundsOn([68]) },
  busyPut("of a watched key", {}, "k"),
  { ...busyPut("with a TTL", { ttlMs: 60_000 }), ...boundsOn([68]) },
  { ...busyPut("among as many expiries", { ttlMs: 1000 }), ...boundsOn([75]) },
  { ...latency("get", 100), ...boundsOn([60]) },
  tokenPrice,
  largeLatency,
  largeRate,
  streamRate,
];
