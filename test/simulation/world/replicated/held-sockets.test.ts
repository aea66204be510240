/** Tests the deadlines and the costs of the sockets that the leader of a wrapped class holds. */

import { describe, expect, test } from "vitest";
import { replicas, replicate } from "../../../../src/index.ts";
import type { KeyValueNode } from "../../../../src/store/node.ts";
import { extent, isLong } from "../../../harness/extent.ts";
import { Invocation } from "../../system/invocation.ts";
import type { ClientSocket } from "../../system/socket.ts";
import { Actor } from "../../system/timeline.ts";
import { idleMonth } from "./idle-sockets.ts";
import { callers, type Place } from "../map.ts";
import { inWorld, type World, type WorldSettings } from "../world.ts";

let constructions = 0;
let hangs = false;

class Room {
  readonly #ctx: DurableObjectState;

  constructor(ctx: DurableObjectState) {
    this.#ctx = ctx;
    constructions += 1;
    ctx.storage.sql.exec(`CREATE TABLE start${constructions} (id)`);
  }

  fetch(): Response {
    const { 0: client, 1: server } = new WebSocketPair();
    this.#ctx.acceptWebSocket(server);
    return new Response(null, { status: 101, webSocket: client });
  }

  webSocketMessage(socket: WebSocket, message: string): void {
    if (message.startsWith("store")) this.store(message);
    socket.send(message);
  }

  store(text: string): void {
    this.#ctx.storage.kv.put(text, 1);
  }

  ringIn(delayMs: number): Promise<void> {
    return this.#ctx.storage.setAlarm(Date.now() + delayMs);
  }

  alarm(): void {
    for (const socket of this.#ctx.getWebSockets()) socket.send("rang");
  }
}

class WrappedRoom extends replicate(Room) {
  override async alarm(info?: AlarmInvocationInfo): Promise<void> {
    if (!hangs) await super.alarm(info);
  }

  override async webSocketMessage(socket: WebSocket, message: string): Promise<void> {
    if (!hangs) await super.webSocketMessage(socket, message);
  }
}

function inRoom(scene: (world: World) => Promise<void>, settings: Partial<WorldSettings> = {}): Promise<void> {
  [constructions, hangs] = [0, false];
  const nodeClass = WrappedRoom as unknown as typeof KeyValueNode;
  return inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true, nodeClass, ...settings }, scene);
}

/** Returns a function that serves requests in a new isolate. */
function workerAt(world: World, place: Place, using = replicas) {
  const actor = new Actor(world.nameIsolate(place));
  const env = world.envOf(actor.name);
  const room = using(env.RAFT_NODE as DurableObjectNamespace<WrappedRoom>, env).get("room");
  return async <Result>(use: (stub: typeof room) => Promise<Result>): Promise<Result> => {
    // A Worker passes its own request on, which has the visitor's place.
    Object.assign(Request.prototype, { cf: callers[place] });
    world.timeline.current = actor;
    const result = world.timeline.request.run(new Invocation(), () => use(room));
    return await result.finally(() => Reflect.deleteProperty(Request.prototype, "cf"));
  };
}

async function enter(world: World, worker = workerAt(world, "eu")) {
  const { webSocket } = await worker((room) =>
    room.fetch("http://app.example/", { headers: { upgrade: "websocket" } }),
  );
  const socket = webSocket as unknown as ClientSocket;
  const seen: unknown[] = [];
  socket.addEventListener("message", ({ data }) => seen.push(data));
  socket.addEventListener("close", ({ code }) => seen.push(code));
  return Object.assign(socket, { seen });
}

const leaderOf = (world: World): string => `room/${world.leader("room")}`;

/** The calls from and to the leader are lost, but its WebSockets still work. */
function cutOff(world: World): void {
  const [leader, deliveryOf] = [leaderOf(world), world.network.deliveryOf.bind(world.network)];
  world.network.deliveryOf = (passage) =>
    [passage.from, passage.to].includes(leader) ? { kind: "lost", noticedAfterMs: null } : deliveryOf(passage);
}

describe.each([
  ["hangs", () => void (hangs = true)],
  ["is cut off", cutOff],
])("when the leader %s", (_, strike) => {
  test.each([500, 91_000, 125_000])("after %i idle ms, a client that sends is closed within 15 s", (idleMs) =>
    inRoom(async (world) => {
      const client = await enter(world);
      await world.sleep(idleMs);
      strike(world);
      client.send("echo");
      await world.sleep(15_000);
      expect(client.seen).toEqual([1012]);
    }),
  );

  test.each([500, 91_000, 125_000])("after %i idle ms, a client that listens is closed within 120 s", (idleMs) =>
    inRoom(async (world) => {
      const client = await enter(world);
      await world.sleep(idleMs);
      strike(world);
      await world.sleep(120_000);
      expect(client.seen).toEqual([1012]);
    }),
  );
});

describe.each([
  ["all nodes", true, false],
  ["a follower down", true, true],
  ["keepLeader off", false, false],
])("with %s", (_, keepLeader, losesFollower) => {
  test.each(["message", "call", "join", "alarm"])(
    "sockets outlast a hibernation that ends with this event: %s",
    (event) =>
      inRoom(
        async (world) => {
          const client = await enter(world);
          if (losesFollower) world.object(leaderOf(world) === "room/n3" ? "room/n1" : "room/n3").suspend();
          for (const idleMs of isLong || (keepLeader && !losesFollower) ? [75_000, 140_000, 333_000] : [140_000]) {
            await workerAt(world, "eu")((room) => (event === "alarm" ? room.ringIn(idleMs) : room.store("before")));
            const before = constructions;
            await world.sleep(idleMs);
            if (event === "call") await workerAt(world, "us")((room) => room.store("call"));
            if (event === "join") await enter(world, workerAt(world, "us"));
            if (event !== "alarm") client.send("store");
            await world.sleep(8000);
            expect(client.seen.splice(0)).toEqual([event === "alarm" ? "rang" : "store"]);
            expect(constructions).toBe(before + 1);
          }
        },
        { keepLeader },
      ),
  );
});

test("an idle room keeps 20 clients for less than $0.70 a month, and probes do not construct its class", () =>
  inRoom(async (world) => {
    const clients = [];
    for (; clients.length < 20; await world.sleep(1000)) clients.push(await enter(world));
    const before = constructions;
    expect(await idleMonth(world)).toBeLessThan(0.7);
    expect([constructions, ...clients.flatMap(({ seen }) => seen)]).toEqual([before]);
  }));

const messages = extent({ share: 300, all: 1000 });

async function sendMany(world: World, client: ClientSocket & { seen: unknown[] }, verb: string, perSecond: number) {
  const texts = Array.from({ length: messages }, (_, at) => `${verb} ${at}`);
  for (const text of texts) {
    client.send(text);
    await world.sleep(1000 / perSecond);
  }
  await world.sleep(2000);
  expect(client.seen).toEqual(texts);
}

test("messages that store nothing add no entry", () =>
  inRoom(async (world) => {
    const client = await enter(world);
    const lastIndexes = () =>
      workerAt(world, "eu")(async (room) => JSON.stringify(await room.$admin.status()).match(/"\w+Index":\d+/g));
    await world.sleep(3000);
    const before = await lastIndexes();
    await sendMany(world, client, "echo", 200);
    expect(await lastIndexes()).toEqual(before ?? "no index");
  }));

test.each([200, 1000])("at %i a second, a stored message writes fewer than 8 rows", (perSecond) =>
  inRoom(async (world) => {
    const client = await enter(world);
    const { rows } = world.bill();
    await sendMany(world, client, "store", perSecond);
    expect((world.bill().rows - rows) / messages).toBeLessThan(8);
  }),
);

async function writeFor(world: World, worker: ReturnType<typeof workerAt>, durationMs: number): Promise<void> {
  for (const endMs = world.nowMs + durationMs; world.nowMs < endMs; await world.sleep(200)) {
    await worker((room) => room.store(String(world.nowMs)));
  }
}

test("the leader follows its callers only when the last socket has closed", () =>
  inRoom(
    async (world) => {
      const first = await enter(world, workerAt(world, "la"));
      const [leader, worker] = [leaderOf(world), workerAt(world, "seoul")];
      (await enter(world, worker)).close();
      await writeFor(world, worker, 55_000);
      expect([leaderOf(world), ...first.seen]).toEqual([leader]);
      first.close();
      await writeFor(world, worker, 55_000);
      expect(leaderOf(world)).not.toBe(leader);
    },
    { map: "C" },
  ));

test("a leader with sockets sits out 25 slow seconds, and yields if the trouble lasts", () =>
  inRoom(async (world) => {
    const [client, worker] = [await enter(world), workerAt(world, "eu")];
    const leader = leaderOf(world);
    await writeFor(world, worker, 3000);
    world.network.faults.set(world.placeOf(leader), "slow");
    await writeFor(world, worker, 25_000);
    expect([leaderOf(world), ...client.seen]).toEqual([leader]);
    await writeFor(world, worker, 60_000);
    expect(leaderOf(world)).not.toBe(leader);
    expect(client.seen).toEqual([1012]);
  }));
