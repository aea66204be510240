/**
 * Serves requests as Cloudflare's edge does: in many short-lived isolates, and with an end to each request's work.
 *
 * Locally, one isolate serves all requests, so what one request has learned, such as the leader of a group, helps all
 * later ones. That isolate also lets background work run for good. A deployment does neither, so bugs could hide here.
 * The emulated network therefore passes each request to `serveAtEdge`. That picks one of several pretended isolates in
 * the request's region, each with its own caches. It also drops the request's timers and calls 30 seconds after its
 * response.
 */

import { createApp } from "../../../deployment/app.ts";
import { Raft } from "../../../store/binding/entrypoint.ts";
import { KvNamespace } from "../../../store/binding/kv-namespace.ts";
import { ClusterClient } from "../../../group/client/cluster-client.ts";
import type { Env } from "../../../support/settings/env.ts";
import type { Handlers } from "../emulation.ts";
import { bucketOnNetwork } from "./bucket.ts";
import { namespaceOnNetwork } from "./calls.ts";
import { CallSlots, type Context, contexts, setRealTimer } from "./context.ts";
import { realTime } from "./real-time.ts";
import { isolates, isRegion, limits, places, type Region, regions } from "./rules.ts";
import { homeRegion, type Site, world } from "./world.ts";

/** The region in which a request enters. */
const regionHeader = "x-network-region";
/** Requests with the same value in this header share an isolate. A request without it gets a random isolate. */
const isolateHeader = "x-network-isolate";

/**
 * One pretended isolate. Its `app` has its caches of groups and tokens. Variables at the level of modules stay shared
 * with the other isolates.
 */
interface Isolate {
  readonly app: Handlers;
  readonly env: Env;
  readonly region: Region;
  /**
   * A project's modules are loaded once, so all isolates would share their `ClusterClient`s. This maps each such client
   * to the isolate's own replacement.
   */
  readonly clients: WeakMap<ClusterClient, ClusterClient>;
  readonly endsAtMs: number;
}

/** A project's Worker. It has one instance, which all isolates share. */
interface OwnWorker {
  readonly worker: Handlers;
  /** The bindings of its nodes. */
  readonly bindings: readonly string[];
}

const running = new Map<string, Isolate>();
/**
 * The isolate of the latest request. The async context is lost in an RPC, so a call of the store over a service binding
 * does not show which isolate has made it. It is attributed to this one.
 */
let latest: Isolate | undefined;

type Method<Self> = (this: Self, ...args: unknown[]) => unknown;

function wrapMethods<Self extends object>(
  prototype: Self,
  around: (self: Self, call: (self: Self) => unknown) => unknown,
): void {
  for (const [name, { value }] of Object.entries<PropertyDescriptor>(Object.getOwnPropertyDescriptors(prototype))) {
    if (name === "constructor" || typeof value !== "function") continue;
    const wrapped: Method<Self> = function (...args) {
      return around(this, (self) => (value as Method<Self>).apply(self, args));
    };
    Object.defineProperty(prototype, name, { value: wrapped });
  }
}

/**
 * Makes a user's Worker behave as if it ran in several isolates, although its modules are loaded once. Each call of a
 * `ClusterClient` is redirected to the current isolate's own client, so that isolates do not share what they know of
 * groups. The entrypoints `Raft` and `KvNamespace` get an isolate's `env`, whose bindings use the emulated network.
 */
export function separateIsolates(): void {
  const substitutes = new WeakSet<ClusterClient>();
  wrapMethods(ClusterClient.prototype, (shared, call) => {
    const context = contexts.getStore();
    if (!(context instanceof RequestContext) || substitutes.has(shared)) return call(shared);
    const { clients } = context.isolate;
    const own = clients.getOrInsertComputed(shared, () => new ClusterClient());
    substitutes.add(own);
    return call(own);
  });
  for (const { prototype } of [Raft, KvNamespace]) wrapMethods<object>(prototype, inLatestIsolate);
}

function inLatestIsolate(entrypoint: object, call: (self: object) => unknown): unknown {
  if (latest === undefined || contexts.getStore() !== undefined) return call(entrypoint);
  return contexts.run(new RequestContext(latest), call, Object.assign(entrypoint, { env: latest.env }));
}

/** @param own a project's Worker, which serves the request instead of this package's Worker */
export async function serveAtEdge(
  given: Request,
  env: Env,
  execution: ExecutionContext,
  own?: OwnWorker,
): Promise<Response> {
  const region = given.headers.get(regionHeader) ?? homeRegion;
  if (!isRegion(region)) {
    return new Response(`${regionHeader} must be one of ${regions.join(", ")}.\n`, { status: 400 });
  }
  const isolate = isolateFor(region, given.headers.get(isolateHeader), env, own);
  latest = isolate;
  const context = new RequestContext(isolate);
  given.signal.addEventListener("abort", () => context.responded());
  const request = normalize(given, region);
  const response = await contexts.run(context, async () => isolate.app.fetch(request, isolate.env, execution));
  // The work of an upgraded request lasts as long as its socket.
  if (response.webSocket) return response;
  if (response.body === null) {
    context.responded();
    return response;
  }
  const { readable, writable } = new IdentityTransformStream();
  const sent = (): void => context.responded();
  contexts.run(context, () => void response.body?.pipeTo(writable).then(sent, sent));
  return new Response(readable, response);
}

/** Runs the handler of a cron trigger in an isolate of its own. */
export async function triggerAtEdge(
  controller: ScheduledController,
  env: Env,
  execution: ExecutionContext,
  own: OwnWorker,
): Promise<void> {
  const isolate = startIsolate(homeRegion, env, realTime.nowMs(), own);
  latest = isolate;
  await contexts.run(new RequestContext(isolate), async () =>
    isolate.app.scheduled?.(controller, isolate.env, execution),
  );
}

function isolateFor(region: Region, name: string | null, env: Env, own?: OwnWorker): Isolate {
  const nowMs = realTime.nowMs();
  for (const [key, { endsAtMs }] of running) {
    if (endsAtMs <= nowMs) running.delete(key);
  }
  const key = `${region} ${name === null ? Math.floor(Math.random() * isolates.perRegion.value) : `named ${name}`}`;
  return running.getOrInsertComputed(key, () => startIsolate(region, env, nowMs, own));
}

function startIsolate(region: Region, env: Env, nowMs: number, own?: OwnWorker): Isolate {
  world.counts.isolates += 1;
  // The runtime calls some callbacks of streams outside of their request's context.
  const callerOf = (): Context => contexts.getStore() ?? new RequestContext(isolate);
  const onNetwork = (name: string): [string, Env["RAFT_NODE"]] => [
    name,
    namespaceOnNetwork(Reflect.get(env, name) as Env["RAFT_NODE"], callerOf),
  ];
  const bindings = {
    ...Object.fromEntries((own?.bindings ?? ["RAFT_NODE"]).map(onNetwork)),
    ...(env.RAFT_BACKUPS !== undefined && { RAFT_BACKUPS: bucketOnNetwork(env.RAFT_BACKUPS) }),
  };
  const isolate: Isolate = {
    region,
    clients: new WeakMap(),
    app: own?.worker ?? createApp(),
    env: { ...env, ...bindings },
    endsAtMs: nowMs + isolates.lifetimeMs.value,
  };
  return isolate;
}

/** The edge folds repeated slashes in a path and adds the caller's place. Cloudflare Access turns its cookie into a header. */
function normalize(given: Request, region: Region): Request {
  const url = given.url.replace(/(?<=\/\/[^/]*)\/[^?]*/, (path) => path.replaceAll(/\/{2,}/g, "/"));
  const jwt = /(?:^|;\s*)CF_Authorization=([^;]+)/.exec(given.headers.get("cookie") ?? "")?.[1];
  const [longitude, latitude] = places.value[region].map(String);
  const request = new Request(new Request(url, given), { cf: { longitude, latitude } });
  if (jwt !== undefined) request.headers.set("cf-access-jwt-assertion", jwt);
  return request;
}

class RequestContext implements Context {
  readonly object = null;
  readonly isolate: Isolate;
  readonly site: Site;
  readonly slots = new CallSlots();
  private endsAtMs = Number.POSITIVE_INFINITY;

  constructor(isolate: Isolate) {
    this.isolate = isolate;
    this.site = { region: isolate.region, durableAtMs: 0 };
  }

  /** Called when the whole response is sent, or the client has left. */
  responded(): void {
    this.endsAtMs = Math.min(this.endsAtMs, realTime.nowMs() + limits.workAfterResponseMs.value);
  }

  depth(): number {
    return 1;
  }

  dropsWork(): boolean {
    const isOver = realTime.nowMs() >= this.endsAtMs;
    if (isOver) world.counts.ended_work += 1;
    return isOver;
  }

  nowMs(): number {
    return realTime.nowMs();
  }

  setTimer(work: () => void, afterMs: number): () => void {
    return setRealTimer(() => {
      if (!this.dropsWork()) work();
    }, afterMs);
  }
}
