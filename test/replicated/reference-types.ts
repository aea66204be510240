/** Callers of methods that return functions and targets, which `npm run check` compiles and nothing runs. */

import type { DurableObject, RpcTarget } from "cloudflare:workers";
import { expectTypeOf, vi } from "vitest";
import { type Replica, replicas, replicate } from "../../src/index.ts";

type Json = string | number | null | Json[] | { [name: string]: Json };

declare class Session extends RpcTarget {
  private readonly secret: string;
  isAdmin(): boolean;
  unknown(): unknown;
  echo<Value>(value: Value): Promise<Value>;
}

declare class PlainRoom extends DurableObject {
  open(): Session;
  find(name: string): Promise<Session | null>;
  adder(): (amount: number) => number;
  all(): { count: number; first: Session; list: Session[]; byName: Map<string, Session>; since: Date; more: unknown };
  some(): { present: Set<Session>; last: Session | Date; next?: () => number };
  data(): {
    id: string & { brand: "id" };
    json: Json;
    loose: object;
    note?: ReturnType<typeof JSON.parse>;
    since: Date;
    response: Response;
    bytes: Uint8Array;
  };
}

class Room extends replicate(PlainRoom) {}

export async function asInTheManual(rooms: DurableObjectNamespace<Room>): Promise<void> {
  using session = (await replicas(rooms).getByName("a").open()) as unknown as Rpc.Stub<Session>;
  expectTypeOf(await session.isAdmin()).toBeBoolean();
  expectTypeOf(session.isAdmin()).toExtend<Promise<boolean>>();
}

/** A variable that has taken its type from a call also takes a value of the type that the class declares. */
export async function reassigned(room: Replica<PlainRoom>, reopen: () => Promise<Session>): Promise<unknown> {
  let [pending, session, add] = [room.open(), await room.open(), await room.adder()];
  (await room.all()).list.push(await pending, session, new Session());
  add(1);
  [pending, session, add] = [reopen(), await reopen(), (amount) => amount];
  return [pending, session, add];
}

export async function asWith080(room: Replica<PlainRoom>): Promise<void> {
  const pending: Promise<Session> = room.open();
  const sessions: Session[] = [await pending, ...(await room.all()).list];
  (await room.all()) satisfies ReturnType<PlainRoom["all"]>;
  (await room.some()) satisfies ReturnType<PlainRoom["some"]>;
  (await room.adder()) satisfies (amount: number) => number;
  const session = await room.open();
  (await session.echo(1)) satisfies number;
  expectTypeOf(await session.unknown()).toBeUnknown();
  expectTypeOf<ReturnType<typeof room.open>>().toEqualTypeOf<Promise<Session>>();
  expectTypeOf(room.data).toEqualTypeOf<() => Promise<ReturnType<PlainRoom["data"]>>>();
  ({ open: () => Promise.resolve(new Session()) }) satisfies Pick<Replica<PlainRoom>, "open">;
  vi.spyOn(room, "open").mockResolvedValue(sessions[0]!);
}

export async function generic<Value>(box: Replica<{ take(): Value }>): Promise<Value> {
  return await box.take();
}
