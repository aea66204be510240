/** A store with Workers that call it as the manual shows: each request connects anew, with the default options. */

import type { Raft } from "../../src/binding/entrypoint.ts";
import { type Format, newestFormat } from "../../src/settings/format.ts";
import { ObjectSocket } from "../system/socket.ts";
import { AppWorker } from "./app-worker.ts";
import { distancesFrom, maps, type Place, placesOf, roundTripMs } from "./map.ts";
import { type Bill, dollarsOf } from "./meter.ts";
import { begin, type Conditions, every } from "./scenes.ts";
import { loadBinding } from "./transports.ts";
import { WorkerSocket } from "./worker-socket.ts";
import { play, World, type WorldSettings } from "./world.ts";

export interface StageSettings extends Partial<WorldSettings> {
  /** The number of `workers`. Default 3. */
  readonly isolates?: number;
  /** Their places, in turn. Default: the three of the map. */
  readonly at?: readonly Place[];
  /** Whether they have made no call yet. By default they know the leader. */
  readonly isCold?: boolean;
  /** An aged group deletes as much as it adds, and an outage has left its time behind the wall clock. */
  readonly isAged?: boolean;
  /** Default: the newest. */
  readonly format?: Format;
}

/** The bill of the nodes for one operation. */
interface Metered<Result> extends Bill {
  readonly dollarsPerMillion: number;
  readonly result: Result;
}

const messagesPerRequest = 20;
const shortMemory = { RAFT_HISTORY: { keepRevisions: 200 }, RAFT_LOG: { keepEntries: 200 } };

export class Stage extends World {
  readonly workers: readonly AppWorker[];
  /** One more isolate at the first place, to prepare and check a scene. */
  readonly other: AppWorker;
  messages = 0;
  private readonly globals = { WebSocket };

  constructor(settings: WorldSettings, places: readonly Place[], own: typeof Raft, bindings: readonly (typeof Raft)[]) {
    super(settings);
    this.timeline.isTracing = false;
    this.other = new AppWorker(this, placesOf(settings.map)[0], own);
    this.workers = bindings.map((binding, at) => new AppWorker(this, places[at % places.length]!, binding));
    const open = (): WorkerSocket => new WorkerSocket(this);
    class WebSocketPair {
      readonly 0 = open();
      readonly 1 = this[0].other;
    }
    Object.assign(globalThis, { WebSocket: ObjectSocket, WebSocketPair });
  }

  override close(): void {
    Object.assign(globalThis, this.globals);
    super.close();
  }

  /** Within a request this is a timer of that request, and ends with it. */
  override sleep(durationMs: number): Promise<void> {
    if (this.timeline.request.getStore() === undefined) return super.sleep(durationMs);
    return new Promise((resolve) => void this.timeline.startTimer(durationMs, resolve));
  }

  override bill(): Bill {
    const bill = super.bill();
    return { ...bill, requests: bill.requests + this.messages / messagesPerRequest };
  }

  /** The workers in turn. */
  worker(number: number): AppWorker {
    return this.workers[number % this.workers.length]!;
  }

  async timed(work: () => Promise<unknown>): Promise<number> {
    const sinceMs = this.nowMs;
    await work();
    return this.nowMs - sinceMs;
  }

  /** Times one call from each worker, to a group that is active and has nothing else to do. */
  async fromEach(act: (worker: AppWorker) => Promise<unknown>): Promise<number[]> {
    const timesMs: number[] = [];
    for (const worker of this.workers) {
      await this.keepActive(3);
      timesMs.push(await this.timed(() => act(worker)));
    }
    return timesMs;
  }

  /** @param count the number of operations that `work` makes */
  async metered<Result>(count: number, work: () => Promise<Result>): Promise<Metered<Result>> {
    const before = this.bill();
    const result = await work();
    const after = this.bill();
    const of = (item: keyof Bill): number => (after[item] - before[item]) / count;
    const each = { requests: of("requests"), rows: of("rows"), rowsRead: of("rowsRead"), activeMs: of("activeMs") };
    return { ...each, dollarsPerMillion: 1e6 * dollarsOf(each), result };
  }

  /** Writes another key so many times, about twice a second. */
  async keepActive(count: number): Promise<void> {
    await every(
      this,
      () => 450,
      count,
      () => this.other.request((raft) => raft.put("other", "")),
    );
  }

  /** Takes all regions down. */
  async outage(durationMs: number): Promise<void> {
    for (const region of this.regions.values()) this.network.faults.set(region, "down");
    await this.sleep(durationMs);
    this.network.faults.clear();
  }
}

/** Plays a scene in an active group that n1 leads. The default is map A with commits of 15 ms. */
export async function onStage<Value>(given: StageSettings, scene: (stage: Stage) => Promise<Value>): Promise<Value> {
  const { isolates = 3, map = "A", at = placesOf(map), isCold = false, isAged = false, format = newestFormat } = given;
  const bindings = await Promise.all(Array.from({ length: isolates }, loadBinding));
  const vars = { RAFT_FORMAT: format, ...(isAged && shortMemory), ...given.vars };
  const settings = { seed: 1, commitMs: 15, keepLeader: true, ...given, map, vars };
  return await play(new Stage(settings, at, await loadBinding(), bindings), async (stage) => {
    if (isAged) await age(stage);
    await begin(stage);
    if (!isCold) await Promise.all(stage.workers.map((worker) => worker.request((raft) => raft.put("warm", ""))));
    await stage.keepActive(4);
    return await scene(stage);
  });
}

async function age(stage: Stage): Promise<void> {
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
