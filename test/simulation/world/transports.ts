/** The shipped client and binding, each in a new isolate of a world. */

import { registerHooks } from "node:module";
import type { Raft } from "../../../src/store/binding/entrypoint.ts";
import { connect, type Fetch, type RaftClient } from "../../../src/client/index.ts";
import { findModule } from "../../harness/source-tree.ts";
import { type Callee, exchange } from "../system/exchange.ts";
import { Invocation } from "../system/invocation.ts";
import { Isolate, platformContext } from "../system/isolate.ts";
import { Actor } from "../system/timeline.ts";
import { callers, type Place } from "./map.ts";
import type { World } from "./world.ts";

// The binding keeps its view of the groups in these modules, so each isolate needs a copy of them.
registerHooks({
  resolve(specifier, context, next) {
    const found = next(specifier, context);
    const [copy = ""] = /\?isolate=\d+$/.exec(context.parentURL ?? "") ?? [];
    return /\/binding\/(?:session|client-requests)\.ts$/.test(found.url) ? { ...found, url: found.url + copy } : found;
  },
});

const bindingPath = `../../../${findModule("binding/entrypoint.ts")}`;
let copies = 0;

/** Call it once for each isolate, before its world begins. */
export async function loadBinding(): Promise<typeof Raft> {
  copies += 1;
  return ((await import(`${bindingPath}?isolate=${copies}`)) as { Raft: typeof Raft }).Raft;
}

/** A request of the client as it arrives. */
interface Arriving {
  readonly method: string;
  readonly body: Uint8Array;
  readonly headers: Record<string, string>;
  readonly signal?: AbortSignal;
}

export function withLength({ method = "GET", headers, body, signal }: RequestInit): Arriving {
  const bytes = body instanceof Uint8Array ? body : new TextEncoder().encode((body ?? "") as string);
  const all = { ...(headers as Record<string, string>), "content-length": String(bytes.length) };
  return { method, body: bytes, headers: all, ...(signal && { signal }) };
}

export function fetchFrom(world: World, place: Place, callee: Callee) {
  const actor = new Actor(`${place}.client`);
  return async (url: string, given: RequestInit): Promise<Response> => {
    // The client can't use the simulated WebSocket, so its watches are streams.
    if ("upgrade" in Object(given.headers)) return new Response(null, { status: 426 });
    const init = withLength(given);
    world.timeline.current = actor;
    return (await exchange(world.runtime, { from: actor.name, callee, what: init.method, url, init })) as never;
  };
}

/** Sends requests to the HTTP API of a new isolate. */
export function fetchOfIsolate(world: World, place: Place): Fetch {
  const name = world.nameIsolate(place);
  const isolate = new Isolate(name, world.envOf(name), world.timeline);
  isolate.cf = callers[place];
  return fetchFrom(world, place, isolate);
}

export function overHttp(world: World, place: Place, token?: string): RaftClient {
  return connect({
    url: "http://localhost",
    fetch: fetchOfIsolate(world, place),
    ...(token !== undefined && { token }),
  });
}

/** Each call of a method is a request with six calls of its own. */
export function overRpc(world: World, place: Place, Binding: typeof Raft, props?: object): Raft {
  const actor = new Actor(world.nameIsolate(place));
  const env = world.envOf(actor.name);
  const call = (method: PropertyKey, inputs: unknown[]): unknown => {
    const context = Object.assign(Object.create(platformContext) as object, props && { props: { ...props } });
    const entrypoint = new Binding(context as never, env);
    world.timeline.current = actor;
    return world.timeline.request.run(new Invocation(), (): unknown =>
      Reflect.apply(Reflect.get(entrypoint, method) as () => unknown, entrypoint, inputs),
    );
  };
  return new Proxy({} as Raft, {
    get:
      (_, method) =>
      (...inputs: unknown[]) =>
        call(method, inputs),
  });
}

/** `connect(env.RAFT)`. */
export function overBinding(world: World, place: Place, Binding: typeof Raft): RaftClient {
  const name = world.nameIsolate(place);
  const env = world.envOf(name);
  const fetch = (request: Request) => new Binding(Object.create(platformContext) as never, env).fetch(request);
  const isolate = new Isolate(name, env, world.timeline, { fetch });
  return connect({ fetch: fetchFrom(world, place, isolate), connect: () => {} } as never);
}
