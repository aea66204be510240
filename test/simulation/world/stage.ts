/** A store with Workers that call it as the manual shows: each request connects anew, with the default options. */

import { ObjectSocket } from "../system/socket.ts";
import { AppWorker } from "./app-worker.ts";
import { distancesFrom, maps, type Place, placesOf, roundTripMs } from "./map.ts";
import { begin, type Conditions } from "./benchmark/scenes.ts";
import { loadBinding } from "./transports.ts";
import { WorkerSocket } from "./worker-socket.ts";
import { play, usualSettings, World, type WorldSettings } from "./world.ts";

export interface StageSettings extends Partial<WorldSettings> {
  /** The number of `workers`. Default 3. */
  readonly isolates?: number;
  /** Their places, in turn. Default: the three of the map. */
  readonly at?: readonly Place[];
  /** Whether they have made no call yet. By default they know the leader. */
  readonly isCold?: boolean;
  /** An aged group deletes as much as it adds, and an outage has left its time behind the wall clock. */
  readonly isAged?: boolean;
}

const shortMemory = { RAFT_HISTORY: { keepRevisions: 200 }, RAFT_LOG: { keepEntries: 200 } };

/** Plays a scene in an active group that n1 leads. The default is map A with commits of 15 ms. */
export async function onStage<Value>(given: StageSettings, scene: (stage: World) => Promise<Value>): Promise<Value> {
  const { isolates = 3, map = "A", at = placesOf(map), isCold = false, isAged = false } = given;
  const bindings = await Promise.all(Array.from({ length: isolates + 1 }, loadBinding));
  const vars = { ...(isAged && shortMemory), ...given.vars };
  return await play(new World({ ...usualSettings, ...given, vars }), async (stage) => {
    stage.timeline.isTracing = false;
    for (const [number, binding] of bindings.entries()) {
      const place = number === 0 ? placesOf(map)[0] : at[(number - 1) % at.length]!;
      stage.appWorkers.push(new AppWorker(stage, place, binding));
    }
    giveSocketsToWorkers(stage);
    if (isAged) await age(stage);
    await begin(stage);
    if (!isCold) await Promise.all(stage.workers.map((worker) => worker.request((raft) => raft.put("warm", ""))));
    await stage.keepActive(4);
    return await scene(stage);
  });
}

/** The world puts the real classes back when it closes. */
function giveSocketsToWorkers(stage: World): void {
  class WebSocketPair {
    readonly 0 = new WorkerSocket(stage);
    readonly 1 = this[0].other;
  }
  Object.assign(globalThis, { WebSocket: ObjectSocket, WebSocketPair });
}

async function age(stage: World): Promise<void> {
  const puts = Array.from({ length: 300 }, () => ({ put: { key: "old", value: "" } }));
  await stage.other.request((raft) => raft.batch(puts));
  await stage.outage(40_000);
}

/** The least times in ms that distance and commits demand of a caller, while n1 leads. */
export interface Trips {
  /** To the nearest node, and to the nearest majority. */
  readonly nearest: number;
  readonly quorum: number;
  /** From the leader to its majority. */
  readonly majority: number;
  readonly commit: number;
  /** Through the leader and its majority. A write adds a commit. */
  readonly read: number;
  readonly write: number;
}

/** Returns the `targetsOn` of a figure: a bound for each place, with 5% and 2 ms of slack. */
export function within(bound: (trips: Trips) => number): (on?: Pick<Conditions, "map" | "commitMs">) => number[] {
  return ({ map, commitMs: commit } = { map: "A", commitMs: 15 }) =>
    placesOf(map).map((place) => {
      const [leader, ...peers] = maps[map];
      const [nearest = 0, quorum = 0] = distancesFrom(place, map);
      const majority = Math.min(...peers.map((peer) => roundTripMs(leader, peer)));
      const read = roundTripMs(place, leader) + majority;
      return 2 + 1.05 * bound({ nearest, quorum, majority, commit, read, write: read + commit });
    });
}
