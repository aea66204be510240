/** Keeps calls to a region that hangs from filling the six calls of a request that reaches many objects. */

import { promptMs } from "../cluster/routing/group-view.ts";
import type { KeepAlive } from "../cluster/routing/node-call.ts";
import { internalOrigin } from "../protocol/calls.ts";
import { BoundedMap } from "../support/bounded-map.ts";
import { pause } from "../support/time.ts";

/** With the probe, calls to so many objects leave half of the six free. */
const maxUnanswered = 2;
const maxRegions = 64;
/** A probe of a node that hangs holds one of its caller's six calls for so long. */
const probeMs = 3000;
/** A call polls, because it must not wait for a promise of another request. */
const firstPollMs = 5;
const maxPollMs = 50;

/** Resolves when the object has responded, which needs no other node. */
export async function probe(stub: Pick<DurableObjectStub, "fetch">): Promise<void> {
  const response = await stub.fetch(`${internalOrigin}/`, { signal: AbortSignal.timeout(probeMs) });
  await response.body?.cancel();
}

/**
 * Returns a namespace whose calls wait outside of the platform's queue while several objects of their region are silent. One probe
 * at a time takes their place, and any response from that region lets all go on.
 */
export function avoidingSilentRegions(namespace: DurableObjectNamespace, keepAlive: KeepAlive): DurableObjectNamespace {
  const regions = new BoundedMap<string, Region>(maxRegions);
  const getByName = (name: string, options?: DurableObjectNamespaceGetDurableObjectOptions): object => {
    const region = regions.ensure(options?.locationHint ?? name.slice(name.indexOf("/")), () => new Region(keepAlive));
    const stub = (): DurableObjectStub => namespace.getByName(name, options);
    const fetch = async (...args: [RequestInfo, RequestInit?]): Promise<Response> => {
      const signal = args[1]?.signal;
      if (signal && region.isSilent) await region.awaitResponse(stub, signal);
      return await region.watch(name, stub().fetch(...args));
    };
    return { fetch };
  };
  const jurisdiction = (name: DurableObjectJurisdiction): DurableObjectNamespace => namespace.jurisdiction(name);
  return { getByName, jurisdiction } as DurableObjectNamespace;
}

class Region {
  /** The objects that were called since the last response, except in the second after it. */
  private readonly unanswered = new Set<string>();
  private heardAtMs = Number.NEGATIVE_INFINITY;
  private probedAtMs = Number.NEGATIVE_INFINITY;
  private readonly keepAlive: KeepAlive;

  constructor(keepAlive: KeepAlive) {
    this.keepAlive = keepAlive;
  }

  get isSilent(): boolean {
    return this.unanswered.size >= maxUnanswered;
  }

  watch(name: string, sent: Promise<Response>): Promise<Response> {
    const ended = sent.then(this.heard, this.failed);
    if (Date.now() - this.heardAtMs > promptMs && !this.isSilent) {
      this.unanswered.add(name);
      // A request can end before a far node responds, which would look like silence.
      this.keepAlive(ended);
    }
    return sent;
  }

  /** Throws the reason of the signal if that comes first. */
  async awaitResponse(stub: () => DurableObjectStub, signal: AbortSignal): Promise<void> {
    for (let pollMs = firstPollMs; this.isSilent; pollMs = Math.min(pollMs + firstPollMs, maxPollMs)) {
      if (Date.now() - this.probedAtMs >= probeMs) {
        this.probedAtMs = Date.now();
        this.keepAlive(probe(stub()).then(this.heard, this.failed));
      }
      await pause(pollMs);
      signal.throwIfAborted();
    }
  }

  private readonly heard = (): void => {
    this.heardAtMs = Date.now();
    this.probedAtMs = Number.NEGATIVE_INFINITY;
    if (this.unanswered.size > 0) this.unanswered.clear();
  };

  /** Calls that fail by themselves do not stay open, and their callers need the error. */
  private readonly failed = (error: unknown): void => {
    if (!(error instanceof Error && ["TimeoutError", "AbortError"].includes(error.name))) this.heard();
  };
}
