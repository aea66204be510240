/** The shipped Worker for a cluster of processes, optionally with a deliberate mistake. */

import app, { KeyValueNode as ShippedNode } from "../../../src/worker.ts";
import { installMutant } from "./mutants.ts";
import { type ProcessEnv, routed, serveProcess } from "./process-worker.ts";
import { standPath, stopClock } from "./standing-clock.ts";

interface ChaosEnv extends ProcessEnv {
  /** The name of a deliberate mistake; empty for none. */
  readonly CHAOS_MUTANT: string;
}

export class KeyValueNode extends ShippedNode {
  constructor(ctx: DurableObjectState, env: ChaosEnv) {
    installMutant(env.CHAOS_MUTANT);
    super(ctx, routed(env));
  }
}

export default serveProcess({
  fetch(request, env, ctx) {
    const { pathname } = new URL(request.url);
    if (!pathname.startsWith(standPath)) return app.fetch(request, env, ctx);
    stopClock(Number(pathname.slice(standPath.length)));
    return new Response(null, { status: 204 });
  },
});
