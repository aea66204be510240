/** An isolate of the Worker, with its own view of the groups. */

import { createApp } from "../../src/app.ts";
import type { Env } from "../../src/env.ts";
import { type Callee, connectionLost, type Server } from "./exchange.ts";
import type { VirtualRequest, VirtualResponse } from "./http.ts";
import { Actor } from "./timeline.ts";

export class Isolate implements Callee, Server {
  readonly name: string;
  readonly actor: Actor;
  readonly onEnd = new Set<() => void>();
  private readonly app = createApp();
  private readonly env: Env;

  constructor(name: string, env: Env) {
    this.name = name;
    this.actor = new Actor(name);
    this.env = env;
  }

  receive(): Server {
    if (!this.actor.alive) throw connectionLost();
    return this;
  }

  async serve(request: VirtualRequest): Promise<VirtualResponse> {
    return (await this.app.fetch(request as unknown as Request, this.env, context)) as unknown as VirtualResponse;
  }

  end(): void {
    this.actor.alive = false;
    for (const ended of this.onEnd) ended();
    this.onEnd.clear();
  }
}

/** Work continues after its request, until its isolate ends. */
const context = { waitUntil: () => {}, passThroughOnException: () => {} } as unknown as ExecutionContext;
