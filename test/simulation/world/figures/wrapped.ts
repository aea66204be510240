/** The times and prices of a wrapped class: calls that wait for a service, reads, and a room of moving cursors. */

import assert from "node:assert/strict";
import { type Replica, replicas, replicate } from "../../../../src/index.ts";
import type { KeyValueNode } from "../../../../src/store/node.ts";
import { internalOrigin } from "../../../../src/node/protocol/calls.ts";
import { Invocation } from "../../system/invocation.ts";
import type { ClientSocket } from "../../system/socket.ts";
import { Actor } from "../../system/timeline.ts";
import { callers, type Place, placesOf } from "../map.ts";
import { dollarsOf } from "../meter.ts";
import { atRandom, type Conditions, every, type Figure, homeOfLeader, quantile, repeat } from "../benchmark/scenes.ts";
import { within } from "../stage.ts";
import { inWorld, type World } from "../world.ts";

const serviceMs = 300;
const cursors = { clients: 20, movesPerSecond: 10, seconds: 10 };
const messagesPerRequest = 20;
const name = "board";

class Board {
  readonly #ctx: DurableObjectState;

  constructor(ctx: DurableObjectState) {
    this.#ctx = ctx;
    ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS notes (text)");
  }

  read(): unknown {
    return this.#ctx.storage.sql.exec("SELECT max(rowid) FROM notes").toArray();
  }

  write(): void {
    this.#ctx.storage.sql.exec("INSERT INTO notes VALUES ('note')");
  }

  async writeServiceWrite(): Promise<void> {
    this.write();
    await fetch("https://service.example/");
    this.write();
  }

  fetch(): Response {
    const { 0: client, 1: server } = new WebSocketPair();
    this.#ctx.acceptWebSocket(server);
    return new Response(null, { status: 101, webSocket: client });
  }

  webSocketMessage(from: WebSocket, message: string): void {
    for (const socket of this.#ctx.getWebSockets()) if (socket !== from) socket.send(message);
  }
}

/** The simulated platform has no RPC. */
class PlainBoard {
  readonly #board: Board;

  constructor(ctx: DurableObjectState) {
    this.#board = new Board(ctx);
  }

  async fetch(): Promise<Response> {
    await this.#board.writeServiceWrite();
    return new Response();
  }
}

/** All messages to objects are billed, also those of the library. */
let messages = 0;

class WrappedBoard extends replicate(Board) {
  override webSocketMessage(socket: WebSocket, message: string): Promise<void> {
    messages += 1;
    return super.webSocketMessage(socket, message);
  }
}

type Stub = Omit<Replica<Board>, "fetch"> & Pick<Fetcher, "fetch">;
type Call<Result = unknown> = (board: Stub, nodes: DurableObjectNamespace) => Promise<Result>;
/** Serves a request in one isolate. */
type Worker = <Result>(call: Call<Result>) => Promise<Result>;
type Scene<Value> = (world: World, workers: readonly Worker[]) => Promise<Value>;

function workerAt(world: World, place: Place): Worker {
  const actor = new Actor(world.nameIsolate(place));
  const env = world.envOf(actor.name);
  const nodes = env.RAFT_NODE as never;
  return (call) => {
    world.timeline.current = actor;
    return world.timeline.request.run(new Invocation(), () =>
      call(replicas<WrappedBoard>(nodes, env).getByName(name), nodes),
    );
  };
}

/** Plays a scene with a Worker at each place. As on the platform, a call of the service waits for the object's own commit. */
async function withService<Value>(on: Conditions, Class: unknown, scene: Scene<Value>): Promise<Value> {
  const settings = { ...on, seed: 0, nodeClass: Class as typeof KeyValueNode };
  const globals = { fetch };
  return await inWorld(settings, (world) => {
    const { timeline } = world;
    globalThis.fetch = () => {
      const sentMs = world.nowMs + (world.objects.get(timeline.current.name.split("#")[0]!)?.gate.waitMs() ?? 0);
      return new Promise((resolve) => timeline.at(sentMs + serviceMs, timeline.current, () => resolve(new Response())));
    };
    return scene(
      world,
      placesOf(on.map).map((place) => workerAt(world, place)),
    );
  }).finally(() => Object.assign(globalThis, globals));
}

/** The object is active, n1 leads it, and all Workers know that. */
function onBoard<Value>(on: Conditions, scene: Scene<Value>): Promise<Value> {
  return withService(on, WrappedBoard, async (world, workers) => {
    await workerAt(world, homeOfLeader(world))((board) => board.write());
    await world.sleep(9000);
    for (const worker of workers) await worker((board) => board.write());
    await world.sleep(500);
    assert.equal(world.leader(name), "n1");
    return await scene(world, workers);
  });
}

/** The median of five calls from each Worker. */
function timing(call: Call): Scene<number[]> {
  return async (world, workers) => {
    const timesMs = await repeat(5 * workers.length, async (at) => {
      await world.sleep(450);
      const sinceMs = world.nowMs;
      await workers[at % workers.length]!(call);
      return world.nowMs - sinceMs;
    });
    return mediansByPlace(timesMs.map((ms, at) => [at, ms]));
  };
}

/** @param times each with the number of its caller. Callers take the three places in turn */
function mediansByPlace(times: readonly (readonly [number, number])[]): number[] {
  return [0, 1, 2].map((place) =>
    quantile(
      times.flatMap(([at, ms]) => (at % 3 === place ? ms : [])),
      0.5,
    ),
  );
}

const shown = (timesMs: readonly number[]): string => `${timesMs.map((ms) => ms.toFixed(0)).join(" / ")} ms`;

function lastIndex(world: World): number {
  return world.object(`${name}/${world.leader(name)}`).lastIndex;
}

async function enter(worker: Worker, place: Place): Promise<ClientSocket> {
  const request = new Request("http://app.example/", { headers: { upgrade: "websocket" } });
  const { webSocket } = await worker((board) => board.fetch(Object.assign(request, { cf: callers[place] })));
  webSocket?.accept();
  return webSocket as unknown as ClientSocket;
}

export const figures: readonly Figure[] = [
  {
    name: "wrapped, a write that never waits",
    unit: "ms",
    targetsOn: within(({ write }) => write),
    measure: async (on) => ({
      values: await onBoard(
        on,
        timing((board) => board.write()),
      ),
      detail: "",
    }),
  },
  {
    name: "wrapped, write, service, write: more than a plain object",
    unit: "ms",
    targets: [65, 65, 65],
    measure: async (on) => {
      const callPlain: Call = (_, nodes) => nodes.getByName(`${name}/n1`).fetch(internalOrigin, {});
      const plain = await withService(on, PlainBoard, timing(callPlain));
      const wrapped = await onBoard(
        on,
        timing((board) => board.writeServiceWrite()),
      );
      const detail = `${shown(wrapped)} against ${shown(plain)}, with a service of ${serviceMs} ms`;
      return { values: wrapped.map((ms, at) => ms - plain[at]!), detail };
    },
  },
  {
    name: "wrapped, a read",
    unit: "ms",
    targetsOn: within(({ read }) => read),
    measure: async (on) => ({
      values: await onBoard(
        on,
        timing((board) => board.read()),
      ),
      detail: "",
    }),
  },
  {
    name: "wrapped, entries for 1,000 reads",
    unit: "times",
    targetsOn: () => [0],
    measure: (on) =>
      onBoard(on, async (world, workers) => {
        const [index, before] = [lastIndex(world), world.bill()];
        await every(world, atRandom(world, 100), 1000, (at) => workers[at % 3]!((board) => board.read()));
        const dollars = 1000 * (dollarsOf(world.bill()) - dollarsOf(before));
        const detail = `${world.bill().rows - before.rows} rows; $${dollars.toFixed(2)} a million, at 100 a second`;
        return { values: [lastIndex(world) - index], detail };
      }),
  },
  {
    name: `wrapped, an hour of a room with ${cursors.clients} moving cursors`,
    unit: "$",
    targets: [0.2],
    measure: (on) =>
      onBoard(on, async (world, workers) => {
        const { clients, movesPerSecond, seconds } = cursors;
        const sockets = await repeat(clients, (at) => enter(workers[at % 3]!, placesOf(on.map)[at % 3]!));
        const lagsMs: [number, number][] = [];
        const received = sockets.map(() => 0);
        for (const [at, socket] of sockets.entries()) {
          socket.addEventListener("message", ({ data }) => {
            const [from, sentMs] = JSON.parse(data as string) as [number, number];
            received[at]! += 1;
            if (from % 3 === at % 3) lagsMs.push([at, world.nowMs - sentMs]);
          });
        }
        const dollars = (): number => {
          const bill = world.bill();
          return dollarsOf({ ...bill, requests: bill.requests + messages / messagesPerRequest });
        };
        const move = async (at: number): Promise<void> =>
          sockets[at % clients]!.send(JSON.stringify([at % clients, world.nowMs]));
        const moveFor = (durationSeconds: number): Promise<unknown> =>
          every(world, atRandom(world, clients * movesPerSecond), clients * movesPerSecond * durationSeconds, move);
        await moveFor(1);
        const before = dollars();
        await moveFor(seconds);
        const perHour = ((dollars() - before) * 3600) / seconds;
        await world.sleep(1000);
        for (const count of received) assert.equal(count, (1 + seconds) * movesPerSecond * (clients - 1));
        return {
          values: [perHour],
          detail: `${movesPerSecond} moves a second each; ${shown(mediansByPlace(lagsMs))} to a neighbour`,
        };
      }),
  },
];
