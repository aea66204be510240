/** Callers of methods that return functions and targets, which `npm run check` compiles and nothing runs. */

import type { DurableObject, RpcTarget } from "cloudflare:workers";
import { expectTypeOf, vi } from "vitest";
import { type Replica, replicas, replicate } from "../../src/index.ts";

type Json = string | number | null | Json[] | { [name: string]: Json };

declare class Session extends RpcTarget {
  private readonly secret: string;
  isAdmin(): boolean;
  child(): Session;
  profile(): { name: string };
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

export async function asOnThePlatform(rooms: DurableObjectNamespace<Room>): Promise<void> {
  const room = replicas(rooms).getByName("a");
  using session = await room.open();
  using copy = session.dup();
  using child = await copy.child();
  using byName = await replicas(rooms).get("a").open();
  using found = await room.find("Ada");
  using add = await room.adder();
  using all = await room.all();
  expectTypeOf(session.isAdmin()).toEqualTypeOf<Promise<boolean>>();
  expectTypeOf(child.isAdmin()).toEqualTypeOf<Promise<boolean>>();
  expectTypeOf(byName.isAdmin()).toEqualTypeOf<Promise<boolean>>();
  expectTypeOf(found?.isAdmin()).toEqualTypeOf<Promise<boolean> | undefined>();
  expectTypeOf(room.open().child().isAdmin()).toEqualTypeOf<Promise<boolean>>();
  expectTypeOf(room.all().first.isAdmin()).toEqualTypeOf<Promise<boolean>>();
  expectTypeOf(add(1)).toEqualTypeOf<Promise<number>>();
  expectTypeOf(all.first.isAdmin()).toEqualTypeOf<Promise<boolean>>();
  expectTypeOf(all.list[0]!.isAdmin()).toEqualTypeOf<Promise<boolean>>();
  expectTypeOf(all.byName.get("a")!.isAdmin()).toEqualTypeOf<Promise<boolean>>();
  const { present, last, next } = await room.some();
  for (const one of present) expectTypeOf(one.isAdmin()).toEqualTypeOf<Promise<boolean>>();
  expectTypeOf(next?.()).toEqualTypeOf<Promise<number> | undefined>();
  if (last instanceof Date) expectTypeOf(last.getTime()).toBeNumber();
  expectTypeOf(all.since).toEqualTypeOf<Date>();
}

export async function asWith080(room: Replica<PlainRoom>): Promise<void> {
  const pending: Promise<Session> = room.open();
  const sessions: Session[] = [await pending, await (await room.open()).child(), ...(await room.all()).list];
  (await room.all()) satisfies ReturnType<PlainRoom["all"]>;
  (await room.some()) satisfies ReturnType<PlainRoom["some"]>;
  (await room.adder()) satisfies (amount: number) => number;
  const session = await room.open();
  (await session.echo(1)) satisfies number;
  expectTypeOf(await session.unknown()).toBeUnknown();
  expectTypeOf(await session.profile()).toEqualTypeOf<{ name: string }>();
  expectTypeOf<ReturnType<typeof room.open>>().toEqualTypeOf<Promise<Session>>();
  expectTypeOf(room.data).toEqualTypeOf<() => Promise<ReturnType<PlainRoom["data"]>>>();
  ({ open: () => Promise.resolve(new Session()) }) satisfies Pick<Replica<PlainRoom>, "open">;
  vi.spyOn(room, "open").mockResolvedValue(sessions[0]!);
}

export async function generic<Value>(box: Replica<{ take(): Value }>): Promise<Value> {
  return await box.take();
}
