/** A deployment with two replicated objects of the generated class, whose nodes run in virtual time. */

import { deployedProtocol, type Timing } from "../../../src/settings/timing.ts";
import type { KeyValueNode } from "../../../src/kv-node.ts";
import { crashes } from "../../../src/node/capacity/crash-history.ts";
import { internalOrigin } from "../../../src/protocol/calls.ts";
import { type Replicas, replicas } from "../../../src/replicated/caller/replicas.ts";
import { Random } from "../../sim/random.ts";
import { exchange, type Runtime } from "../../system/exchange.ts";
import type { VirtualResponse } from "../../system/http.ts";
import { Network } from "../../system/network.ts";
import { StoredObject } from "../../system/object.ts";
import { platformContext } from "../../system/isolate.ts";
import { installPlatform } from "../../system/platform.ts";
import { Actor, Timeline } from "../../system/timeline.ts";
import type { TraceHash } from "../../system/trace-hash.ts";
import { Generated, Renewed, serviceUrl } from "./generated.ts";
import { Service } from "./service.ts";

export const nodes = ["n1", "n2", "n3"];
const durations = { heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300, idleAfterMs: 400 };

/** Every fifth seed has a timing without the protocol's flags, as a user's own table can. */
export function timingOf(seed: number): Timing {
  return seed % 5 === 0 ? durations : { ...durations, ...deployedProtocol };
}

const renewed = Renewed as unknown as typeof KeyValueNode;

type FetchOptions = Parameters<typeof exchange>[1]["init"];

/** The binding of the class, by whose name the product knows it. */
class DurableObjectNamespace {
  private readonly objectOf: (name: string) => StoredObject;
  private readonly runtime: Runtime;
  private readonly from: string;

  constructor(objectOf: (name: string) => StoredObject, runtime: Runtime, from: string) {
    this.objectOf = objectOf;
    this.runtime = runtime;
    this.from = from;
  }

  getByName(name: string): { fetch: (url: string, init: FetchOptions) => Promise<VirtualResponse> } {
    const { runtime, from } = this;
    return {
      fetch: (url, init) => {
        return exchange(runtime, {
          from,
          callee: this.objectOf(name),
          what: url.slice(internalOrigin.length),
          url,
          init,
        });
      },
    };
  }

  idFromName(name: string): { readonly name: string; equals: (other: { readonly name: string }) => boolean } {
    return { name, equals: (other) => other.name === name };
  }
}

export interface Isolate {
  readonly actor: Actor;
  readonly env: Readonly<Record<string, unknown>>;
  readonly objects: Replicas<Generated>;
}

export class Deployment {
  readonly timeline = new Timeline();
  readonly network: Network;
  readonly runtime: Runtime;
  readonly service: Service;
  readonly objects = new Map<string, StoredObject>();
  /** The class with which nodes begin. */
  firstClass: unknown = Generated;
  /** Further variables of the nodes that begin from now on. */
  variables: object = {};
  private readonly undo: (() => void)[] = [];
  private readonly timing: Timing;
  private readonly random: Random;
  private readonly isolates: readonly Isolate[];

  constructor(seed: number, trace: TraceHash, mayDiffer = false) {
    const { timeline } = this;
    this.timing = timingOf(seed);
    this.random = new Random(seed, "clocks");
    this.network = new Network(new Random(seed, "network"), { latencyMs: 3, jitterMs: 2, slowShare: 0 });
    this.runtime = { timeline, network: this.network, note: (actor, what) => trace.note(timeline.nowMs, actor, what) };
    this.undo.push(installPlatform(timeline, new Random(seed, "platform"), this.runtime, mayDiffer));
    this.service = new Service(this.runtime, new Random(seed, "service"));
    const { fetch } = globalThis;
    Object.assign(globalThis, { fetch: this.service.fetch.bind(this.service) });
    this.undo.push(() => Object.assign(globalThis, { fetch }));
    this.isolates = ["worker1", "worker2"].map((name) => {
      const env = this.envOf(name);
      const all = replicas(env["GENERATED"] as never, env) as unknown as Replicas<Generated>;
      // The calls of one isolate travel in bundles, and those of the other alone.
      const proof = name === "worker1" && { ctx: platformContext };
      const objects: Replicas<Generated> = { get: (object, options) => all.get(object, { ...options, ...proof }) };
      return { actor: new Actor(name), env: { ...env, RAFT_NODE: env["GENERATED"] }, objects };
    });
    // Earlier runs have used the same memory.
    crashes.forget();
  }

  close(): void {
    for (const object of this.objects.values()) object.close();
    for (const undo of this.undo.toReversed()) undo();
  }

  /** One of the isolates that call the objects. Each remembers what it has learned of them. */
  isolate(random: Random): Isolate {
    return random.pick(this.isolates);
  }

  object(name: string): StoredObject {
    const known = this.objects.get(name);
    if (known !== undefined) return known;
    const object = new StoredObject(name, this.runtime, this.envOf(name) as never, (reason) => {
      this.timeline.fail(new Error(`${name} ended itself: ${reason}`));
    });
    object.nodeClass = this.firstClass as typeof KeyValueNode;
    object.skewMs = this.random.pick([0, 0, 20_000, -20_000]);
    this.objects.set(name, object);
    return object;
  }

  /** Gives a node the code of the next deploy. */
  deploy(object: StoredObject): void {
    if (object.nodeClass === renewed) return;
    object.nodeClass = renewed;
    object.crash();
  }

  heal(): void {
    this.network.heal();
    this.service.failureRate = 0;
    for (const object of this.objects.values()) Object.assign(object, { isDown: false, alarmLagMs: 0 });
  }

  private envOf(from: string): Record<string, unknown> {
    return {
      GENERATED: new DurableObjectNamespace((name) => this.object(name), this.runtime, from),
      RAFT_MEMBERS: nodes.map((id) => ({ id, role: "voter" })),
      RAFT_PROFILE: "simulated",
      RAFT_TIMINGS: { simulated: this.timing },
      // A node that is away for a moment needs a snapshot.
      RAFT_LOG: { keepEntries: 3, maxEntries: 6 },
      RAFT_EFFECT_HOSTS: [new URL(serviceUrl).host],
      ...this.variables,
    };
  }
}
