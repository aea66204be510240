/** Callers as projects write them, which `npm run check` compiles and nothing runs. */

import { type Agent, getAgentByName, routeAgentRequest } from "agents";
import { DurableObject } from "cloudflare:workers";
import { Hono } from "hono";
import { getServerByName, routePartykitRequest, Server } from "partyserver";
import { expectTypeOf } from "vitest";
import { movable, type Replica, Replicated, replicas, replicate, type Wrapped } from "../../src/index.ts";

class PlainRoom extends DurableObject<Bindings> {
  private readonly guests: string[] = [];

  enter(name: string): { readonly count: number } {
    return { count: this.guests.push(name) };
  }
}

/** A class from before RPC, whose private `env` collides with that of `DurableObject`. */
class PlainLobby {
  private readonly env: Bindings;

  constructor(_state: DurableObjectState, env: Bindings) {
    this.env = env;
  }

  fetch(request: Request): Promise<Response> {
    return replicas(this.env.UNTYPED).getByName("a").fetch(request);
  }

  size(): number {
    return 0;
  }
}

class PlainParty extends Server {
  greet(): string {
    return "hello";
  }
}

declare const PlainHelper: new (ctx: DurableObjectState, env: Bindings) => Agent & { ask(): string };

class Room extends replicate(PlainRoom) {}
class OldRoom extends movable(PlainRoom, { to: "ROOM" }) {}
class Lobby extends replicate(PlainLobby) {}
class Party extends replicate(PlainParty) {}
class Helper extends replicate(PlainHelper) {}

class Counter extends Replicated {
  add(): number {
    return 1;
  }
}

interface OwnNamespace {
  idFromName(name: string): string;
  get(id: string): { enter(name: string): Promise<number> };
}

interface Bindings {
  readonly UNTYPED: DurableObjectNamespace;
  readonly AS_PLAIN: DurableObjectNamespace<PlainRoom>;
  readonly AS_WRAPPED: DurableObjectNamespace<Wrapped<PlainRoom>>;
  readonly ROOM: DurableObjectNamespace<Room>;
  readonly OLD_ROOM: DurableObjectNamespace<OldRoom>;
  readonly LOBBY: DurableObjectNamespace<Lobby>;
  readonly PARTY: DurableObjectNamespace<Party>;
  readonly PLAIN_PARTY: DurableObjectNamespace<PlainParty>;
  readonly HELPER: DurableObjectNamespace<Helper>;
  readonly COUNTER: DurableObjectNamespace<Counter>;
  readonly OWN: OwnNamespace;
}

export async function untyped(env: Bindings, request: Request): Promise<Response> {
  const rooms = replicas(env.UNTYPED);
  rooms satisfies DurableObjectNamespace;
  rooms.movingFrom(env.UNTYPED) satisfies DurableObjectNamespace;
  rooms.get(rooms.idFromName("a"), { locationHint: "weur" }) satisfies DurableObjectStub;
  await (rooms.get(rooms.idFromName("a")) as DurableObjectStub<PlainRoom>).enter("Ada");
  await (rooms.getByName("a") as DurableObjectStub<Room>).enter("Ada");
  await rooms.get("a").$admin.status();
  await rooms.movingFrom(env.OLD_ROOM).move("a");
  await routePartykitRequest(request, { ...env, UNTYPED: rooms });
  await routeAgentRequest(request, { UNTYPED: rooms.movingFrom(env.UNTYPED) });
  return await rooms.getByName("a", { watchesSockets: false }).fetch("https://room/", { method: "POST" });
}

export const router = new Hono<{ Bindings: Bindings }>()
  .all("/lobby", (c) => replicas(c.env.UNTYPED).getByName("a").fetch(c.req.raw))
  .post("/room", async (c) => c.json(await replicas(c.env.ROOM).getByName("a").enter("Ada")));

export async function typed(env: Bindings): Promise<void> {
  type Entered = Promise<{ readonly count: number }>;
  expectTypeOf(replicas(env.AS_PLAIN).getByName("a").enter("Ada")).toEqualTypeOf<Entered>();
  expectTypeOf(replicas(env.AS_WRAPPED).getByName("a").enter("Ada")).toEqualTypeOf<Entered>();
  expectTypeOf(replicas<Room>(env.ROOM).get("a").enter("Ada")).toEqualTypeOf<Entered>();
  expectTypeOf(replicas(env.LOBBY).getByName("a").size()).toEqualTypeOf<Promise<number>>();
  expectTypeOf(replicas(env.COUNTER).get("a")).toEqualTypeOf<Replica<Counter>>();
  expectTypeOf(replicas(env.OWN).get("a").enter("Ada")).toEqualTypeOf<Promise<number>>();
  expectTypeOf(replicas(JSON.parse(""))).toBeAny();
  expectTypeOf(replicas(env.ROOM).getByName("a")).not.toHaveProperty("leave");
  // @ts-expect-error A name is not a binding.
  replicas("ROOM");
}

export async function asPlainStub(env: Bindings): Promise<void> {
  const room: DurableObjectStub<PlainRoom> = replicas(env.ROOM).getByName("a");
  expectTypeOf(await room.enter("Ada").count).toEqualTypeOf<number>();
  using entered = await room.enter("Ada");
  expectTypeOf(entered.count).toEqualTypeOf<number>();
  replicas(env.AS_PLAIN).get(room.id) satisfies typeof room;
  replicas(env.AS_WRAPPED).getByName("a") satisfies typeof room;
  replicas(env.ROOM).movingFrom(env.OLD_ROOM).getByName("a") satisfies typeof room;
  // @ts-expect-error The stub of `get(name)` has no id.
  replicas(env.ROOM).get("a") satisfies typeof room;
  // The platform's type takes only a class that extends `DurableObject`, as each wrapped one does.
  const lobby: DurableObjectStub<Lobby> = replicas(env.LOBBY).getByName("a");
  expectTypeOf(await lobby.size()).toEqualTypeOf<number>();
  const wrapped: DurableObjectStub<Room> = replicas(env.ROOM).getByName("a");
  expectTypeOf(await wrapped.enter("Ada").count).toEqualTypeOf<number>();
}

export async function inSignatures(env: Bindings, room: Room, lobby: Lobby): Promise<void> {
  const rooms = replicas(env.ROOM);
  ({ ...env, ROOM: rooms, OLD_ROOM: rooms.movingFrom(env.OLD_ROOM), AS_PLAIN: rooms }) satisfies Bindings;
  ({ ...env, AS_PLAIN: replicas(env.AS_PLAIN), AS_WRAPPED: env.ROOM, LOBBY: replicas(env.LOBBY) }) satisfies Bindings;
  rooms.getByName("a") satisfies DurableObjectStub<Room> & DurableObjectStub<PlainRoom> & Replica<PlainRoom>;
  room satisfies PlainRoom;
  lobby.size() satisfies number;
  await env.ROOM.getByName("a").enter("Ada");
  (await getServerByName(replicas(env.PARTY), "a")) satisfies DurableObjectStub<Party>;
  (await (await getServerByName(replicas(env.PLAIN_PARTY), "a")).greet()) satisfies string;
  (await (await getAgentByName(replicas(env.HELPER), "a")).ask()) satisfies string;
}

export function generic<Class extends Replicated, Other extends DurableObject, Plain extends object>(
  ofReplicated: DurableObjectNamespace<Class>,
  ofOther: DurableObjectNamespace<Other>,
  ofWrapped: DurableObjectNamespace<Wrapped<Plain>>,
  Plain: new (ctx: DurableObjectState, env: unknown) => Plain,
): unknown {
  replicas(ofReplicated).get("a") satisfies Replica<Class>;
  replicas(ofOther).getByName("a").id satisfies DurableObjectId;
  replicas(ofWrapped).get("a") satisfies Replica<Plain>;
  return class extends replicate(Plain) {};
}
