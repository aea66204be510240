/**
 * Keeps calls to a region that hangs from filling the six calls of a request that reaches many objects.
 *
 * The platform lets a request wait for six calls at a time, and queues the rest. Suppose that a request calls fifty
 * replicated objects, each with a node in a region that hangs. Six calls to that region would block all others,
 * although every group still has a majority. So the calls that the stubs begin together form a `FanOut`. Before a large
 * one calls the nodes of a region, it sends one "probe" there, and the other calls to that region wait outside of the
 * platform's queue until a probe is answered.
 *
 * A probe costs a round trip. If only the probed object hangs, the others wait for the next probe, which can cost them
 * an election. Calls with an `await` between them, and those of `ClusterClient`, get no probe, so their request can
 * fail if six of its nodes hang.
 */

import { firstDiscoveryMs, maxDiscoveryMs } from "../../group/routing/retry-policy.ts";
import type { Target } from "../../group/base/target.ts";
import { internalOrigin } from "../../node/protocol/calls.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { pause, withTimeout } from "../../support/time/time.ts";
import { realBindings } from "../../group/client/binding-clients.ts";

/**
 * If the called objects have at most this many nodes in total, such as six objects of three nodes, no probe is sent.
 * That saves its round trip.
 */
const maxDirectNodes = 18;
const firstPollMs = 5;
const maxPollMs = 50;

/** The name of a group, or the promise of its hash. */
type Group = string | Promise<string>;

/** The nodes that have left a probe unanswered. Later probes prefer others. */
const silent = new BoundedMap<string, true>(256);
let present: FanOut | null = null;

/**
 * Adds a call to the fan-out of its request. The platform does not tell which request is running, but calls that begin
 * without an `await` between them belong to the same request.
 */
export function joinFanOut(namespace: object, group: Group): FanOut {
  // The fan-out ends with the next microtask. Each call queues that again, because the microtasks of an object that is
  // reset can be lost.
  void Promise.resolve().then(() => (present = null));
  present ??= new FanOut();
  present.add(namespace, group);
  return present;
}

/** Resolves when the object has responded, which needs no other node. */
export async function probe(stub: Pick<DurableObjectStub, "fetch">, timeoutMs: number): Promise<void> {
  const response = await withTimeout(timeoutMs, (signal) => stub.fetch(`${internalOrigin}/`, { signal }));
  await response.body?.cancel();
}

/**
 * The calls that one request has begun together. Its knowledge of regions ends with them, so objects that hang delay no
 * other request.
 */
export class FanOut {
  private objects = 0;
  private readonly groups = new Map<object, Set<Group>>();
  private readonly routes = new Map<string, Route>();

  add(namespace: object, group: Group): void {
    const groups = this.groups.getOrInsertComputed(namespace, () => new Set());
    if (!groups.has(group)) this.objects += 1;
    groups.add(group);
  }

  /**
   * Returns a target whose calls wait outside of the platform's queue until a node with the same node id and region has
   * answered a probe.
   */
  guard(target: Target): Target {
    if (this.objects < 2 || this.objects * target.members.length <= maxDirectNodes) return target;
    const guarded = this.guarding(target.env.RAFT_NODE);
    realBindings.set(guarded, target.env.RAFT_NODE);
    return { ...target, env: { ...target.env, RAFT_NODE: guarded } };
  }

  private guarding(namespace: DurableObjectNamespace): DurableObjectNamespace {
    const getByName = (name: string, options?: DurableObjectNamespaceGetDurableObjectOptions): object => {
      const key = `${options?.locationHint} ${name.slice(name.indexOf("/"))}`;
      const route = this.routes.getOrInsertComputed(key, () => new Route());
      const stub = (): DurableObjectStub => namespace.getByName(name, options);
      const fetch = async (...args: [RequestInfo, RequestInit?]): Promise<Response> => {
        const signal = args[1]?.signal;
        if (signal) await route.open(name, stub, signal);
        return await stub().fetch(...args);
      };
      return { fetch };
    };
    const jurisdiction = (name: DurableObjectJurisdiction): object => this.guarding(namespace.jurisdiction(name));
    return { getByName, jurisdiction } as DurableObjectNamespace;
  }
}

/**
 * The way to the nodes that have the same node id and region. While they hang, only its one probe occupies a
 * connection.
 */
class Route {
  private isOpen = false;
  private isProbing = false;
  /** The timeout of the next probe. It doubles each time, in case the region is only slow. */
  private probeMs = firstDiscoveryMs;
  private readonly stubs = new Map<string, () => DurableObjectStub>();

  /** Throws the reason of the signal if that comes first. */
  async open(name: string, stub: () => DurableObjectStub, signal: AbortSignal): Promise<void> {
    this.stubs.set(name, stub);
    for (let pollMs = firstPollMs; !this.isOpen; pollMs = Math.min(pollMs + firstPollMs, maxPollMs)) {
      // The other nodes are known after the first pause.
      if (!this.isProbing && (pollMs > firstPollMs || !silent.has(name))) void this.probeNext(name, stub);
      await pause(pollMs);
      signal.throwIfAborted();
    }
  }

  /** Single objects can hang, too, so each probe goes to another one. */
  private async probeNext(...own: [string, () => DurableObjectStub]): Promise<void> {
    const fresh = [...this.stubs].filter(([one]) => !silent.has(one));
    const [name, stub] = fresh[Math.floor(fresh.length / 2)] ?? own;
    this.isProbing = true;
    try {
      await probe(stub(), this.probeMs);
      this.isOpen = true;
      silent.delete(name);
    } catch (error) {
      // Calls that fail do not stay open, and their callers need the error.
      this.isOpen = !(error instanceof Error && error.name === "TimeoutError");
      if (!this.isOpen) silent.set(name, true);
    }
    this.isProbing = false;
    this.probeMs = Math.min(2 * this.probeMs, maxDiscoveryMs);
  }
}
