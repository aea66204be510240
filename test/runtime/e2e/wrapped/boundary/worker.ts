/** Lets a reference leave a plain or a wrapped object, uses it, and returns all that its receiver was told. */

// The stubs are `Loose`.
// oxlint-disable typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access, typescript/no-unsafe-return

import { RpcStub as WebStub } from "capnweb";
import { DurableObject, RpcStub, RpcTarget } from "cloudflare:workers";
import { replicas, replicate } from "../../../../../src/index.ts";
import { NodeObject } from "../../../../../src/node/node-object.ts";
import { putAt, takeFrom } from "../../../../harness/places.ts";
import type { Loose } from "../twins/desk.ts";
import type { Crossing, Kind, Use, Way } from "./crossings.ts";

type Twin = "plain" | "wrapped";
type Order = Crossing & { readonly twin: Twin };

/** What the receiver of the present crossing was told. */
let told: unknown[] = [];
/** Whether the wrapped object has written since its nodes last took a request. Such a write can't be committed. */
let isUncommitted = false;

const nodeFetch = Reflect.get(NodeObject.prototype, "fetch");
Reflect.set(NodeObject.prototype, "fetch", async function (this: { ctx: DurableObjectState }, request: Request) {
  if (isUncommitted && this.ctx.id.name?.startsWith("owner/") === true) {
    await scheduler.wait(15);
    isUncommitted = false;
  }
  return await nodeFetch.call(this, request);
});

function tell(value: unknown): void {
  const shown = typeof value === "function" ? "a stub" : (value ?? null);
  told.push(isUncommitted ? { beforeCommit: shown } : shown);
}

class Session extends RpcTarget {
  readonly owner: Owner;

  constructor(owner: Owner) {
    super();
    this.owner = owner;
  }

  get count(): number {
    return this.add();
  }

  get refusal(): never {
    throw new Error(`told ${this.add()}`);
  }

  get inner(): Session {
    return this.child();
  }

  add(): number {
    return this.owner.add();
  }

  next(): number {
    return this.add();
  }

  subscribe(callback: Loose): unknown {
    return callback(this.add());
  }

  on(_event: string, listener: Loose): unknown {
    return listener.hear(this.add());
  }

  child(): Session {
    return new Session(this.owner);
  }

  sink(): WritableStream {
    return new WritableStream<Uint8Array>({ write: () => void this.add(), close: () => void this.add() });
  }
}

class Listener extends RpcTarget {
  hear(value: unknown): void {
    tell(value);
  }
}

/** A function that has the methods of a session as its fields. */
function functionOf(session: Session): object {
  const names = ["add", "next", "subscribe", "on", "child", "sink"] as const;
  return Object.assign(
    () => session.add(),
    Object.fromEntries(names.map((name) => [name, session[name].bind(session)])),
  );
}

const kinds: Record<Kind, (owner: Owner) => unknown> = {
  target: (owner) => new Session(owner),
  proxiedTarget: (owner) => new Proxy(new Session(owner), {}),
  targetNamedLikeAStub: (owner) =>
    new (Object.defineProperty(class extends Session {}, "name", { value: "RpcStub" }))(owner),
  stubOfTarget: (owner) => new RpcStub(new Session(owner)),
  duplicate: (owner) => new RpcStub(new Session(owner)).dup(),
  webStub: (owner) => new WebStub<object>(new Session(owner)),
  function: (owner) => functionOf(new Session(owner)),
  stubOfFunction: (owner) => new RpcStub(functionOf(new Session(owner)) as () => void),
};

const uses: Record<Use, (reference: Loose) => unknown> = {
  call: (reference) => reference(),
  method: (reference) => reference.add(),
  pipelined: (reference) => reference.child().child().add(),
  next: (reference) => reference.child().next(),
  on: (reference) => reference.child().on("added", new Listener()),
  callback: (reference) => reference.subscribe(tell),
  getter: (reference) => reference.count,
  throwingGetter: (reference) => reference.refusal,
  methodOfGetter: (reference) => reference.inner.add(),
  field: (reference) => reference.owner.add(),
  missing: (reference) => reference.absent(),
  missingGetter: (reference) => reference.absent,
  sink: async (reference) => await new Response("tea").body!.pipeTo((await reference.sink()) as WritableStream),
};

async function use(within: unknown, { path, use: name }: Crossing): Promise<void> {
  try {
    tell(await uses[name](takeFrom(within, path)));
  } catch (error) {
    const { message } = error as Error;
    if (message.startsWith("told")) tell(message);
    else told.push({ threw: message });
  }
}

class Owner extends DurableObject<Loose> {
  twin: Twin = "plain";
  /** A walk through the fields of the instance would take a number. */
  readonly tickets = {
    last: 0,
    get next(): number {
      return (this.last += 1);
    },
  };

  begin(twin: Twin): void {
    [this.twin, this.tickets.last] = [twin, 0];
    this.ctx.storage.kv.put("count", 0);
  }

  end(): unknown {
    return { count: this.ctx.storage.kv.get("count"), ticket: this.tickets.next };
  }

  add(): number {
    const count = this.ctx.storage.kv.get<number>("count")! + 1;
    this.ctx.storage.kv.put("count", count);
    isUncommitted = this.twin === "wrapped";
    return count;
  }

  make({ kind, path }: Crossing): unknown {
    return putAt(kinds[kind](this), path);
  }

  async offer(order: Order, callback: Loose): Promise<void> {
    await callback(this.make(order));
  }

  async send(order: Order, to: Twin): Promise<void> {
    await stubOf(this.env, to, "receiver").take(order, this.make(order));
  }

  async answer(order: Order): Promise<void> {
    await stubOf(this.env, "plain", "receiver").ask(order, () => this.make(order));
  }

  take(order: Order, within: unknown): Promise<void> {
    return use(within, order);
  }

  async ask(order: Order, callback: Loose): Promise<void> {
    await use(await callback(), order);
  }
}

export class Plain extends Owner {}
export class Wrapped extends replicate(Owner) {}

const ways: Record<Way, (stub: Loose, order: Order) => Promise<unknown>> = {
  result: async (stub, order) => await use(await stub.make(order), order),
  resultThroughCapnWeb: async (stub, order) =>
    await use(new WebStub(takeFrom(await stub.make(order), order.path) as Loose), { ...order, path: [] }),
  callbackArgument: (stub, order) => stub.offer(order, (within: unknown) => use(within, order)),
  serviceArgument: (stub, order) => stub.send(order, "plain"),
  twinArgument: (stub, order) => stub.send(order, order.twin),
  callbackResult: (stub, order) => stub.answer(order),
};

function stubOf(env: Loose, twin: Twin, name: string): Loose {
  return twin === "plain" ? env.plain.getByName(name) : replicas(env.wrapped).getByName(name, { timeoutMs: 40_000 });
}

// oxlint-disable-next-line import/no-default-export
export default {
  async fetch(request: Request, env: Loose): Promise<Response> {
    const order = await request.json<Order>();
    const stub = stubOf(env, order.twin, "owner");
    await stub.begin(order.twin);
    [told, isUncommitted] = [[], false];
    await ways[order.way](stub, order).catch((error: unknown) => told.push({ threw: (error as Error).message }));
    return Response.json({ told, ...(await stub.end()) });
  },
};
