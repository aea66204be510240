/** Rooms and watches whose WebSockets stay open while their nodes leave memory. */

import { replicas, replicate } from "../../../../src/index.ts";
import type { KeyValueNode } from "../../../../src/store/node.ts";
import { Invocation } from "../../system/invocation.ts";
import { type ClientSocket, ObjectSocket } from "../../system/socket.ts";
import { Actor } from "../../system/timeline.ts";
import { callers, placesOf } from "../map.ts";
import { dollarsOf } from "../meter.ts";
import { begin, type Figure } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

class PlainRoom {
  readonly #ctx: DurableObjectState;

  constructor(ctx: DurableObjectState) {
    this.#ctx = ctx;
  }

  fetch(): Response {
    const { 0: client, 1: server } = new WebSocketPair();
    this.#ctx.acceptWebSocket(server);
    return new Response(null, { status: 101, webSocket: client });
  }
}

export const roomClass = replicate(PlainRoom) as unknown as typeof KeyValueNode;
const headers = { upgrade: "websocket" };

/** Opens a socket from each continent. The world must have `roomClass`. */
export async function enterRoom(world: World): Promise<ClientSocket[]> {
  Object.assign(globalThis, { WebSocket: ObjectSocket });
  const sockets: ClientSocket[] = [];
  for (const place of placesOf(world.settings.map)) {
    const actor = new Actor(world.nameIsolate(place));
    const env = world.envOf(actor.name);
    const rooms = replicas(env.RAFT_NODE as never, env) as unknown as DurableObjectNamespace;
    // A Worker passes its own request on, which has the visitor's place.
    Object.assign(Request.prototype, { cf: callers[place] });
    world.timeline.current = actor;
    const response = await world.timeline.request.run(new Invocation(), () =>
      rooms.getByName("room").fetch("http://app.example/", { headers }),
    );
    sockets.push(response.webSocket as unknown as ClientSocket);
  }
  Reflect.deleteProperty(Request.prototype, "cf");
  return sockets;
}

export async function watchAt(world: World, node: string): Promise<ClientSocket> {
  const { webSocket } = await new User(world, "eu").client.fetch("GET", `watch?key=k&node=${node}`, { headers });
  return webSocket as ClientSocket;
}

/** The bill of ten idle minutes, for a month. */
export async function idleMonth(world: World): Promise<number> {
  await world.sleep(300_000);
  const before = dollarsOf(world.bill());
  await world.sleep(600_000);
  return 4320 * (dollarsOf(world.bill()) - before);
}

export const idleSocketCosts: readonly Figure[] = [
  {
    name: "a month of idle watches at three nodes",
    unit: "$",
    targets: [0.7],
    measure: (conditions) =>
      inWorld({ ...conditions, seed: 0 }, async (world) => {
        await begin(world);
        for (const node of ["n1", "n2", "n3"]) await watchAt(world, node);
        return { values: [await idleMonth(world)], detail: "over WebSockets" };
      }),
  },
  {
    name: "a month of an idle room",
    unit: "$",
    targets: [0.7],
    measure: (conditions) =>
      inWorld({ ...conditions, seed: 0, nodeClass: roomClass }, async (world) => {
        await enterRoom(world);
        return { values: [await idleMonth(world)], detail: "with clients on three continents" };
      }),
  },
];
