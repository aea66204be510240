/** A service outside of the deployment that answers each request by its path, and fails at times. */

import type { Random } from "../../simulation/core/random.ts";
import type { Runtime } from "../../simulation/system/exchange.ts";
import { VirtualRequest, VirtualResponse } from "../../simulation/system/http.ts";
import { serviceUrl } from "./generated.ts";

export interface Arrival {
  readonly name: string;
  readonly key: string;
}

export class Service {
  /** In the order in which they arrived. */
  readonly arrivals: Arrival[] = [];
  failureRate = 0.3;
  /** Is called when a request leaves its caller. */
  onSent = (_name: string): void => undefined;
  private readonly runtime: Runtime;
  private readonly random: Random;

  constructor(runtime: Runtime, random: Random) {
    this.runtime = runtime;
    this.random = random;
  }

  /** Takes the place of the global `fetch`. */
  fetch(...request: ConstructorParameters<typeof VirtualRequest>): Promise<VirtualResponse> {
    const { url, headers } = new VirtualRequest(...request);
    const { runtime, random } = this;
    const caller = runtime.timeline.current;
    const name = url.slice(serviceUrl.length);
    this.onSent(name);
    const { promise, resolve, reject } = Promise.withResolvers<VirtualResponse>();
    runtime.timeline.after(random.between(1, 50), runtime.timeline.self, () => {
      this.arrivals.push({ name, key: headers.get("idempotency-key") ?? "" });
      runtime.note("service", `takes ${name}`);
      const fails = random.chance(this.failureRate);
      const isLost = random.chance(0.5);
      runtime.timeline.after(random.between(1, 50), caller, () => {
        if (fails && isLost) reject(new TypeError("Network connection lost."));
        else resolve(new VirtualResponse(fails ? "busy" : name, { status: fails ? 503 : 200 }));
      });
    });
    return promise;
  }
}
