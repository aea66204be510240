/** Callers of methods that return functions and targets, which `npm run check` compiles and nothing runs. */

import type { DurableObject, RpcTarget } from "cloudflare:workers";
import { expectTypeOf } from "vitest";
import {
  type Replica,
  Replicated,
  ReplicatedObject,
  replicas,
  replicate,
  type Sql,
  type StateMachine,
} from "../../src/index.ts";

type Json = string | number | null | Json[] | { [name: string]: Json };

declare class Session extends RpcTarget {
  private readonly secret: string;
  isAdmin(): boolean;
  unknown(): unknown;
  echo<Value>(value: Value): Promise<Value>;
}

interface Tree {
  readonly session: Session;
  readonly children: readonly Tree[];
}

interface Order {
  readonly parts: Order[];
  readonly span: [number, Date];
  readonly prices: Map<string, number>;
  readonly note?: unknown;
}

declare class PlainRoom extends DurableObject {
  deep(): { pair: [string, Session]; tree: Tree; declared: Rpc.Stub<Session> };
  order(): Order;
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

export async function asInTheManual(rooms: DurableObjectNamespace<Room>): Promise<string> {
  using session = await replicas(rooms).getByName("a").open();
  expectTypeOf(await session.isAdmin()).toBeBoolean();
  /* oxlint-disable typescript/no-misused-promises, typescript/strict-boolean-expressions */
  // @ts-expect-error A promise is always true.
  if (session.isAdmin()) return "secret";
  /* oxlint-enable typescript/no-misused-promises, typescript/strict-boolean-expressions */
  return "refused";
}

export async function stubs(room: Replica<PlainRoom>): Promise<void> {
  type Stub = Rpc.Stub<Session>;
  expectTypeOf(await room.find("a")).toEqualTypeOf<Stub | null>();
  expectTypeOf((await room.adder())(1)).toExtend<Promise<number>>();
  const [all, some, deep] = [await room.all(), await room.some(), await room.deep()];
  expectTypeOf([all.first, ...all.list, ...all.byName.values(), ...some.present]).toEqualTypeOf<Stub[]>();
  expectTypeOf([all.count, all.since, all.more] as const).toEqualTypeOf<readonly [number, Date, unknown]>();
  expectTypeOf(some.last).toEqualTypeOf<Stub | Date>();
  expectTypeOf(some.next?.()).toExtend<Promise<number> | undefined>();
  expectTypeOf(deep.pair[1]).toEqualTypeOf<Stub>();
  expectTypeOf(deep.pair[0]).toBeString();
  expectTypeOf(deep.tree.children[0]?.children[0]?.session).toEqualTypeOf<Stub | undefined>();
  expectTypeOf(deep.declared).toEqualTypeOf<Stub>();
}

export async function data(room: Replica<PlainRoom>): Promise<void> {
  expectTypeOf(await room.data()).toEqualTypeOf<ReturnType<PlainRoom["data"]>>();
  expectTypeOf(await room.order()).toEqualTypeOf<Order>();
}

declare class Box<Value> extends Replicated {
  take(): Value;
  put(value: Value): void;
}

export async function generic<Value>(box: Replica<Box<Value>>): Promise<Value> {
  return await box.take();
}

declare class PlainLibrary extends DurableObject {
  open(): Session;
  visit(): Promise<{ greeting: string; session: Session }>;
  list(): Session[];
  find(name: string): { session: Session } | null;
}

class Library extends replicate(PlainLibrary) {}

/** Each line must compile with the platform's stub, and with each of ours. */
export async function likePlain(
  plain: DurableObjectNamespace<PlainLibrary>,
  bound: DurableObjectNamespace<Library>,
): Promise<unknown> {
  const twins = [plain.getByName("a"), replicas(bound).getByName("a"), replicas(bound).get("a")] as const;
  const use = async (library: (typeof twins)[number]): Promise<unknown[]> => {
    using visit = await library.visit();
    using session = await library.open();
    using list = await library.list();
    using found = await library.find("a");
    expectTypeOf(library.open()).not.toHaveProperty("isOwner");
    return [
      (await library.open().isAdmin()) satisfies boolean,
      (await library.visit().session.isAdmin()) satisfies boolean,
      (await library.visit().greeting) satisfies string,
      (await visit.session.isAdmin()) satisfies boolean,
      (await list[0]?.isAdmin()) satisfies boolean | undefined,
      (await found?.session.isAdmin()) satisfies boolean | undefined,
      session,
    ];
  };
  return use;
}

export class Ringing extends Replicated {
  override alarm(): void {
    const body = new URLSearchParams({ amount: "5" });
    this.after({ fetch: new URL("https://example.com"), method: "POST", headers: new Headers(), body });
  }
}

export class RingingLater extends Replicated {
  override async alarm(info?: AlarmInvocationInfo): Promise<void> {
    await this.ctx.storage.put("retries", info?.retryCount);
  }
}

export abstract class Counting extends ReplicatedObject {
  count(sql: Sql | SqlStorage): number {
    const exec = (text: string) => (sql satisfies Sql).exec<{ count: number }>(text);
    return (
      exec("SELECT 1 AS count").one().count + [...exec("SELECT 1").raw()].length + exec("SELECT 1").columnNames.length
    );
  }

  protected abstract override createStateMachine(sql: Sql): StateMachine;
}
