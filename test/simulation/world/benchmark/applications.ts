/** How long the calls of the shipped client and binding take, with targets that follow from the map. */

import assert from "node:assert/strict";
import type { Raft } from "../../../../src/store/binding/entrypoint.ts";
import type { RaftClient } from "../../../../src/client/index.ts";
import { distancesFrom, maps, type Place, placesOf, roundTripMs } from "../map.ts";
import { type Conditions, every, type Figure, homeOfLeader, restMs, served } from "./scenes.ts";
import type { Chain } from "../traced-timeline.ts";
import { loadBinding, overBinding, overHttp, overRpc } from "../transports.ts";
import { cartClass, User } from "../user.ts";
import { inWorld, type World, type WorldSettings } from "../world.ts";

/** The times that distance and commits demand of a caller. */
function limitsOf(place: Place, { map, commitMs: commit }: Omit<Conditions, "scale">) {
  const [nearest = 0, quorum = 0] = distancesFrom(place, map);
  const writes = maps[map].map((leader) => {
    const toPeers = maps[map].filter((peer) => peer !== leader).map((peer) => roundTripMs(leader, peer));
    return roundTripMs(place, leader) + Math.min(...toPeers) + commit;
  });
  return { nearest, quorum, commit, write: writes[0] ?? 0, bestWrite: Math.min(...writes) };
}

type Limit = (limits: ReturnType<typeof limitsOf>) => number;
type Open<Caller> = (world: World, place: Place, binding: typeof Raft) => Caller;
/** Prepares the call that is measured. */
type Scene<Caller> = (store: Caller, world: World, place: Place) => Promise<() => Promise<unknown>>;

/** One run for each place, because seeds differ by less than a millisecond. */
function figure<Caller>(
  name: string,
  open: Open<Caller>,
  limit: Limit,
  scene: Scene<Caller>,
  settings: Partial<WorldSettings> = {},
): Figure {
  return {
    name,
    unit: "ms",
    targetsOn: (conditions) => placesOf(conditions.map).map((place) => 1.05 * limit(limitsOf(place, conditions))),
    measure: async (conditions) => {
      const chains: Chain[] = [];
      for (const place of placesOf(conditions.map)) {
        const binding = await loadBinding();
        await inWorld({ ...conditions, ...settings, seed: 0 }, async (world) => {
          await fill(world);
          const call = await scene(open(world, place, binding), world, place);
          const sinceMs = world.nowMs;
          await call();
          chains.push(world.timeline.chainSince(sinceMs));
        });
      }
      const detail = `trips ${chains.map(({ trips }) => trips).join(" / ")}`;
      return { values: chains.map(({ ms }) => ms), detail, trace: chains.flatMap(({ lines }) => [...lines, ""]) };
    },
  };
}

/** Leaves an active group that n1 leads. A transfer would keep the leader from following its traffic. */
async function fill(world: World): Promise<void> {
  const user = new User(world, homeOfLeader(world));
  const write = (at: number) => (world.settings.nodeClass ? user.add(at) : user.put(`p/${at}`)).then(served);
  await write(0);
  await world.sleep(12_000);
  await every(world, () => 400, 5, write);
}

type Store = RaftClient | Raft;

const put = (store: Store) => store.put("k", "1");
const list = async (store: Store) => assert.equal((await store.list({ prefix: "p/" })).entries.length, 5);
const staleGet = async (store: Store) => assert.ok(await store.get("p/0", { consistency: "stale" }));

/** The caller makes the first call so many times, with pauses, and then the second. */
function after<Caller>(count: number, first: (caller: Caller) => Promise<unknown>, call = first): Scene<Caller> {
  return async (caller, world) => {
    for (let made = 0; made < count; made += 1) await first(caller).then(() => world.sleep(350));
    return () => call(caller);
  };
}

function cold<Caller>(call: (caller: Caller) => Promise<unknown>): Scene<Caller> {
  return (caller, world) => world.sleep(restMs).then(() => () => call(caller));
}

const afterOther: Scene<Store> = async (store, world) => {
  await put(store);
  served(await new User(world, homeOfLeader(world)).put());
  await world.sleep(60_000);
  return () => put(store);
};

const handOver: Scene<RaftClient> = async (raft, world, place) => {
  const lock = await raft.lock("l", { ttlMs: 60_000 });
  assert.ok(lock.held);
  const next = new Promise((held, fail) => void overHttp(world, place).withLock("l", held).catch(fail));
  await world.sleep(3200);
  return () => Promise.race([next, raft.unlock("l", { token: lock.token }).then(() => next)]);
};

const client: Open<RaftClient> = (world, place) => overHttp(world, place);
const transports: Readonly<Record<string, Open<Store>>> = { client, binding: overBinding, RPC: overRpc };
const wakingWrite: Limit = ({ write, commit }) => write + commit;
/** A leader moves only for a clear gain. */
const followed: Limit = ({ bestWrite }) => 1.15 * bestWrite;

export const applications: readonly Figure[] = [
  ...Object.entries(transports).flatMap(([name, open]) => [
    figure(`app, ${name}: put`, open, ({ write }) => write, after(1, put)),
    figure(`app, ${name}: short list, all cold`, open, ({ quorum }) => quorum, cold(list)),
    figure(`app, ${name}: second stale read`, open, ({ nearest }) => nearest, after(1, staleGet)),
    figure(`app, ${name}: put a minute after another isolate's`, open, wakingWrite, afterOther),
    figure(`app, ${name}: put after a minute of traffic`, open, followed, after(100, put)),
  ]),
  figure(
    "app, client: update, all cold",
    client,
    ({ quorum, write, commit }) => quorum + write + commit,
    cold((raft) => raft.update("n", () => 1)),
  ),
  figure(
    "app, client: transaction that reads a key, all cold",
    client,
    ({ quorum }) => quorum,
    cold((raft) => raft.transaction((tx) => tx.get("p/0"))),
  ),
  figure(
    "app, client: withLock around a put",
    client,
    ({ write, commit }) => 3 * write + 3 * commit,
    after<RaftClient>(1, put, (raft) => raft.withLock("l", () => put(raft))),
  ),
  figure("app, client: hand-over to withLock", client, wakingWrite, handOver),
  figure(
    "app, replicated: call after a minute of traffic",
    (world, place) => Object.assign(new User(world, place), { passesContext: () => true }),
    followed,
    after(100, (user: User) => user.add(1).then(served)),
    { nodeClass: cartClass },
  ),
];
