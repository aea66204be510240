/** The platform's RPC over the simulated network, in which functions and `RpcTarget`s travel as stubs. */

import { isReference } from "../../../src/classes/base/runtime.ts";
import { type Callee, connectionLost, exchange, type Runtime, send, type Server } from "./exchange.ts";
import { VirtualResponse } from "./http.ts";

/** Assumed. The connection of a stub delivers a message in the end or breaks, and the simulated network never sends one again. */
const breaksAfterMs = 30_000;

/** One end of an RPC. The stubs of that RPC stay with its two ends, and break with either. */
interface End extends Pick<Server, "actor" | "onEnd"> {
  readonly name: string;
  /** Runs code as a part of this end's request. */
  run(work: () => unknown): unknown;
  /** Settles when the latest call to this end has arrived. Calls keep their order, so none arrives after a lost one. */
  latest: Promise<unknown>;
}

interface RpcCall {
  readonly from: string;
  readonly callee: Callee;
  readonly method: string;
  readonly args: readonly unknown[];
}

/** Calls a method of an object for the current actor. */
export async function callMethod(runtime: Runtime, { from, callee, method, args }: RpcCall): Promise<unknown> {
  const { current, request } = runtime.timeline;
  const invocation = request.getStore();
  const caller: End = {
    name: from,
    actor: current,
    onEnd: invocation?.onEnd ?? new Set(),
    run: (work) => (invocation === undefined ? work() : request.run(invocation, work)),
    latest: Promise.resolve(),
  };
  let outcome: Outcome | undefined;
  const receive = (): Server => {
    const { actor, onEnd, object = {} } = callee.receive();
    const own: End = { name: callee.name, actor, onEnd, run: (work) => request.exit(work), latest: Promise.resolve() };
    return serverOf(own, async () => {
      outcome = await invoke(runtime, { owner: own, holder: caller }, object, method, args);
    });
  };
  await exchange(runtime, { from, callee: { name: callee.name, receive }, what: "rpc", url: "", init: {} });
  return outcome?.();
}

/** The end that has a value, and the end that gets its copy or stub. */
interface Link {
  readonly owner: End;
  readonly holder: End;
}

/** Returns or throws what a method has. */
type Outcome = () => unknown;

/** The stubs among the arguments are disposed when the method returns. */
async function invoke(
  runtime: Runtime,
  link: Link,
  target: object,
  method: string | null,
  args: readonly unknown[],
): Promise<Outcome> {
  const stubs: Disposable[] = [];
  try {
    const given = pass(runtime, { owner: link.holder, holder: link.owner }, args, stubs) as unknown[];
    const member = (method === null ? target : Reflect.get(target, method)) as () => unknown;
    const result = pass(runtime, link, await link.owner.run(() => Reflect.apply(member, target, given)), []);
    return () => result;
  } catch (error) {
    return () => {
      throw error;
    };
  } finally {
    for (const stub of stubs) stub[Symbol.dispose]();
  }
}

/** Finds references in arrays and plain objects. @param stubs takes those that it makes */
function pass(runtime: Runtime, link: Link, value: unknown, stubs: Disposable[]): unknown {
  const within = (part: unknown): unknown => pass(runtime, link, part, stubs);
  if (isReference(value)) return stubs[stubs.push(stubFor(runtime, link, value as object)) - 1];
  if (Array.isArray(value)) return value.map(within);
  if (!(value instanceof Object) || value.constructor !== Object) return structuredClone(value);
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, within(part)]));
}

/** The owner stays in memory until all duplicates are disposed, or their holder has ended. */
function stubFor(runtime: Runtime, link: Link, target: object): Disposable {
  const [{ timeline, network }, { owner, holder }] = [runtime, link];
  let uses = 0;
  const inMemory = (): void => undefined;
  const release = (): void => {
    holder.onEnd.delete(release);
    timeline.after(network.latencyOf(holder.name, owner.name), owner.actor, () => {
      if (owner.onEnd.delete(inMemory)) owner.run(() => (target as Partial<Disposable>)[Symbol.dispose]?.());
    });
  };
  const create = (): Disposable => {
    let isDisposed = false;
    uses += 1;
    const dispose = (): void => {
      if (!isDisposed && (uses -= 1) === 0) release();
      isDisposed = true;
    };
    const call = (method: string | null, args: readonly unknown[]): Promise<unknown> =>
      isDisposed
        ? Promise.reject(new Error("RPC stub used after being disposed."))
        : callBack(
            runtime,
            link,
            () => invoke(runtime, link, target, method, args),
            () => owner.onEnd.has(inMemory),
          );
    return new Proxy(() => undefined, {
      apply: (_, __, args) => call(null, args),
      get: (_, name) => {
        if (name === Symbol.dispose) return dispose;
        if (name === "then" || typeof name === "symbol") return undefined;
        return name === "dup" ? create : (...args: unknown[]) => call(name, args);
      },
    }) as unknown as Disposable;
  };
  owner.onEnd.add(inMemory);
  holder.onEnd.add(release);
  return create();
}

/** The call of a stub uses the connection of its RPC, so it takes none of its caller's six. */
async function callBack(
  runtime: Runtime,
  { owner, holder }: Link,
  work: () => Promise<Outcome>,
  isKept: () => boolean,
): Promise<unknown> {
  const [before, arrival] = [owner.latest, Promise.withResolvers<void>()];
  owner.latest = arrival.promise;
  arrival.promise.catch(() => undefined);
  let outcome: Outcome | undefined;
  const receive = (): Server => {
    if (!isKept()) throw connectionLost();
    return serverOf(owner, async () => {
      await before;
      arrival.resolve();
      outcome = await work();
    });
  };
  const callee: Callee = { name: owner.name, receive };
  const sent = send(
    runtime,
    { from: holder.name, callee, what: "callback", url: "", init: {}, breaksAfterMs },
    holder.actor,
    1,
  );
  sent.catch(arrival.reject);
  await sent;
  return outcome?.();
}

function serverOf({ actor, onEnd }: End, work: () => Promise<void>): Server {
  return { actor, onEnd, serve: () => work().then(() => new VirtualResponse(null)) };
}
