/** The example of a counter, with nodes that crash on demand. */

import { Counter } from "../../../docs/examples/src/counter.ts";
import type { Connection } from "../../../src/classes/sockets/presence.ts";
import type { Env } from "../../../docs/examples/src/env.ts";
import worker from "../../../docs/examples/src/worker.ts";

export class CrashingCounter extends Counter {
  /** Texts only go to all who watch. */
  protected override onMessage(player: Connection, message: number | string): void {
    if (typeof message === "number") super.onMessage(player, message);
    else this.send("value", message);
  }

  crash(): void {
    this.ctx.abort("crashed by the test");
  }
}

interface Remote {
  crash(): Promise<void>;
}

export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname !== "/crash") return await worker.fetch(request, env);
    const node = env.COUNTERS.getByName(`all/${searchParams.get("node")}`) as unknown as Remote;
    try {
      await node.crash();
    } catch {
      // The node has no time for an answer.
    }
    return new Response("crashed");
  },
};
