/** An isolate of the Worker, with its own view of the groups. */

import { variablesOf } from "../../releases/nodes.ts";
import { createApp } from "../../../src/deployment/app.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { currentRequest } from "../fuzz/durable-object.ts";
import { type Callee, connectionLost, type Server } from "./exchange.ts";
import type { VirtualRequest, VirtualResponse } from "./http.ts";
import { Actor, type Timeline } from "./timeline.ts";
import { WorkerRequest } from "./worker-request.ts";

type App = Pick<ReturnType<typeof createApp>, "fetch">;

export class Isolate implements Callee, Server {
  readonly name: string;
  readonly actor: Actor;
  readonly onEnd = new Set<() => void>();
  /** What the platform tells of the place of its requests. */
  cf: object | undefined;
  /** Whether other code calls the API with a context of its own, so that requests may share their six calls. */
  isEmbedded = false;
  private readonly app: App;
  private readonly env: Env;
  private readonly timeline: Timeline;

  constructor(name: string, env: Env, timeline: Timeline, app: App = createApp()) {
    this.app = app;
    this.timeline = timeline;
    this.name = name;
    this.actor = new Actor(name);
    this.env = env;
  }

  receive(): Server {
    if (!this.actor.alive) throw connectionLost();
    return this;
  }

  serve(request: VirtualRequest, depth: number): Promise<VirtualResponse> {
    const { timeline } = this;
    if (timeline.rules === null) return this.fetch(request);
    const invocation = new WorkerRequest(timeline);
    invocation.received(depth);
    const disconnect = (): void => {
      if (!this.actor.alive) return;
      timeline.current = this.actor;
      invocation.disconnect();
    };
    const release = (): void => timeline.afterEvent(() => invocation.release());
    request.signal.addEventListener("abort", disconnect);
    Object.assign(request, { signal: invocation.disconnection.signal });
    return timeline.request.run(invocation, async () => {
      const response = await this.fetch(request);
      // A stream or a WebSocket keeps its request open.
      if (response.bytes === null) response.sender = { onSent: release, onCancel: disconnect };
      else if (response.webSocket === null) release();
      return response;
    });
  }

  private async fetch(request: VirtualRequest): Promise<VirtualResponse> {
    Object.assign(request, { cf: this.cf });
    const context = this.isEmbedded ? instanceContext : platformContext;
    return (await this.app.fetch(
      request as unknown as Request,
      variablesOf(this.app, this.env),
      context,
    )) as unknown as VirtualResponse;
  }

  end(): void {
    this.actor.alive = false;
    for (const ended of this.onEnd) ended();
    this.onEnd.clear();
  }
}

/** Without the rules of the network, work continues after its request until its isolate ends. */
const instanceContext = {
  waitUntil: (work: Promise<unknown>) => currentRequest.waitUntil(work),
  passThroughOnException: () => {},
} as unknown as ExecutionContext;
export const platformContext = Object.create(instanceContext, {
  [Symbol.toStringTag]: { value: "ExecutionContext" },
}) as ExecutionContext;
