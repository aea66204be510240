/** Calls methods by their names in each way that leads to an object, and passes streams that stay open. */

// The stubs are `Loose`.
// oxlint-disable typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access, typescript/no-unsafe-return, typescript/no-unsafe-argument

import { newHttpBatchRpcResponse, RpcStub as WebStub } from "capnweb";
import { DurableObject, RpcTarget } from "cloudflare:workers";
import { type EffectResult, movable, Replicated, replicas, replicate } from "../../../../../src/index.ts";
import type { Loose } from "../twins/desk.ts";
import { erasingStep } from "../../../../harness/erasing-step.ts";

class Session extends RpcTarget {
  private readonly tally: Tally;

  constructor(tally: Tally) {
    super();
    this.tally = tally;
  }

  get count(): number {
    return this.add();
  }

  add(): number {
    return this.tally.add();
  }
}

class Tally extends DurableObject<Loose> {
  add(): number {
    const count = (this.ctx.storage.kv.get<number>("count") ?? 0) + 1;
    this.ctx.storage.kv.put("count", count);
    return count;
  }

  "#tag"(): string {
    return "own";
  }

  session(): Session {
    return new Session(this);
  }

  async texts(...streams: ReadableStream[]): Promise<string[]> {
    return await Promise.all(streams.map((stream) => new Response(stream).text()));
  }

  adder(): unknown {
    return new WebStub((more: number) => this.add() + more);
  }

  async measure(stream: ReadableStream): Promise<number> {
    return (await new Response(stream).text()).length;
  }

  async handOn(name: string): Promise<unknown> {
    return await this.env.plain.getByName("a").use(stubOf(this.env, { binding: "wrapped", name }).add);
  }

  async use(callback: Loose): Promise<unknown> {
    return await callback();
  }

  async relay(stub: Loose, name: string, argument: unknown): Promise<unknown> {
    return await stub[name](argument);
  }

  override async fetch(request: Request): Promise<Response> {
    return new Response(await request.text());
  }
}

export class Plain extends Tally {}
export class Wrapped extends replicate(Tally) {}
export class Moved extends replicate(Tally) {}
export class Movable extends movable(Tally, { to: "moved" }) {}

export class Own extends Replicated {
  add(): number {
    const count = (this.ctx.storage.kv.get<number>("count") ?? 0) + 1;
    this.ctx.storage.kv.put("count", count);
    return count;
  }

  "#tag"(): string {
    return "own";
  }

  order(object: string, name: string, call: string, argument: unknown): string {
    // oxlint-disable-next-line unicorn/no-thenable
    return this.after({ object, name, call, args: [argument], then: "ended" });
  }

  ended(result: EffectResult): void {
    this.ctx.storage.kv.put(result.id, result.ok ? "returned" : String(result.error));
  }

  outcome(id: string): unknown {
    return this.ctx.storage.kv.get(id);
  }
}

interface Order {
  readonly binding: string;
  readonly name: string;
  readonly way: string;
  readonly method: string;
}

const stubOf = (env: Loose, { binding, name }: Pick<Order, "binding" | "name">, options: object = {}): Loose =>
  replicas(env[binding]).getByName(name, { timeoutMs: 40_000, ...options });

/** A stream that gets a chunk every 50 ms, and ends after so many. */
function slowStream(chunks: number): ReadableStream {
  let left = chunks;
  const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
    await scheduler.wait(50);
    if ((left -= 1) < 0) controller.close();
    else controller.enqueue(Uint8Array.of(97));
  };
  return new ReadableStream({ pull });
}

const timeoutMs = 3000;

const openCalls: Record<string, (stub: Loose, canceled: () => void) => Promise<unknown>> = {
  silent: (stub, cancel) => stub.add(new ReadableStream({ cancel })),
  second: (stub, cancel) => stub.add(new Blob(["first"]).stream(), new ReadableStream({ cancel })),
  response: (stub, cancel) => stub.add(new Response(new ReadableStream({ cancel }))),
  fetch: (stub, cancel) => stub.fetch("http://tally/", { method: "POST", body: new ReadableStream({ cancel }) }),
};

const ways: Record<string, (env: Loose, order: Order) => Promise<unknown>> = {
  stub: (env, order) => stubOf(env, order)[order.method](erasingStep),
  stale: (env, order) => stubOf(env, order, { consistency: "stale" })[order.method](erasingStep),
  duplicate: (env, order) => stubOf(env, order).dup()[order.method](erasingStep),
  "another object": (env, order) => env.plain.getByName("a").relay(stubOf(env, order), order.method, erasingStep),
  async effect(env, { binding, name, method }) {
    const sender = stubOf(env, { binding: "own", name: `sender for ${name}` });
    const id = await sender.order(binding, name, method, erasingStep);
    for (; ; await scheduler.wait(10)) {
      const outcome = await sender.outcome(id);
      if (outcome !== undefined) return outcome;
    }
  },
  // While objects move back, the stub passes the call to the plain one.
  unmoved: (env, { name, method }) =>
    (
      replicas(env.moved, { ...env, RAFT_MOVE_BACK: ["moved"] })
        .movingFrom(env.movable)
        .getByName(name) as Loose
    )[method](erasingStep),
  async open(env, order) {
    await stubOf(env, order).add();
    const [stub, canceled] = [stubOf(env, order, { timeoutMs }), Promise.withResolvers<void>()];
    const first = openCalls[order.method]!(stub, canceled.resolve).catch(String);
    await canceled.promise;
    // A call that began with the first one would have no time left.
    return await Promise.all([first, stub.add()]);
  },
  async methodAsValue(env, order) {
    const stub = stubOf(env, order);
    const session = await stub.session();
    const api: Loose = new WebStub(() => ({ own: stub.add, held: session.add, pipelined: stub.session().add }));
    const { own, held, pipelined } = await api();
    const awaited = await (new WebStub(stub) as Loose).add;
    return [await own(), await held(), await pipelined(), await awaited(), await stub.handOn("handedOn")];
  },
  async getterOfTarget(env, order) {
    const session: Loose = new WebStub(await stubOf(env, order).session());
    return [await session.count.catch(String), await (await session.add)()];
  },
  async sections(env, order) {
    const letters = "aaabbb".split("");
    const section = (): ReadableStream => {
      let count = 0;
      const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
        await scheduler.wait(10);
        controller.enqueue(new TextEncoder().encode(letters.shift()));
        if ((count += 1) === 3) controller.close();
      };
      return new ReadableStream({ pull }, { highWaterMark: 0 });
    };
    return await stubOf(env, order, { timeoutMs: Infinity }).texts(section(), section());
  },
  async afterFailure(env, order) {
    const [stub, later] = [stubOf(env, order), new Blob(["later"]).stream()];
    const failure = await stub.texts(new Blob([new Uint8Array(2_000_000)]).stream(), later).catch(String);
    return [failure, await stub.texts(later)];
  },
  async stubOfFunction(env, order) {
    const add = await stubOf(env, order).adder();
    return [await add(10), await add.call(null, 10), await add.apply(null, [10]), await add.bind(null, 10)()];
  },
  async observable(env, order) {
    const call = stubOf(env, order).add();
    // This is the test of RxJS's `isObservable`.
    return [typeof call.lift === "function" && typeof call.subscribe === "function", await call];
  },
  async upload(env, order) {
    await stubOf(env, order).add();
    if (order.method === "measure") return await stubOf(env, order, { timeoutMs }).measure(slowStream(80));
    const init = { method: "POST", body: slowStream(80) };
    return (await (await stubOf(env, order, { timeoutMs }).fetch("http://tally/", init)).text()).length;
  },
};

// oxlint-disable-next-line import/no-default-export
export default {
  async fetch(request: Request, env: Loose): Promise<Response> {
    const [, binding = "", name] = new URL(request.url).pathname.split("/");
    if (name !== undefined) return await newHttpBatchRpcResponse(request, stubOf(env, { binding, name }));
    const order = await request.json<Order>();
    return Response.json((await ways[order.way]!(env, order).catch(String)) ?? null);
  },
};
