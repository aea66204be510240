/** An application with replicated objects of the generated class, two isolates that call them, and a service outside. */

import { deployedProtocol, type Timing } from "../../../src/support/settings/timing.ts";
import type { KeyValueNode } from "../../../src/store/node.ts";
import { type Replicas, replicas } from "../../../src/classes/caller/replicas.ts";
import { Random } from "../../simulation/core/random.ts";
import { Deployment } from "../../simulation/system/deployment.ts";
import { Network } from "../../simulation/system/network.ts";
import type { StoredObject } from "../../simulation/system/object.ts";
import { platformContext } from "../../simulation/system/isolate.ts";
import { Actor, Timeline } from "../../simulation/system/timeline.ts";
import type { TraceHash } from "../../simulation/system/trace-hash.ts";
import { Generated, Renewed, serviceUrl } from "./generated.ts";
import { Service } from "./service.ts";

export const nodes = ["n1", "n2", "n3"];
const durations = { heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300, idleAfterMs: 400 };

/** Every fifth seed has a timing without the protocol's flags, as a user's own table can. */
export function timingOf(seed: number): Timing {
  return seed % 5 === 0 ? durations : { ...durations, ...deployedProtocol };
}

const renewed = Renewed as unknown as typeof KeyValueNode;

export interface Isolate {
  readonly actor: Actor;
  readonly env: Readonly<Record<string, unknown>>;
  readonly objects: Replicas<Generated>;
}

interface ApplicationSettings {
  readonly nodeClass?: unknown;
  readonly vars?: object;
  readonly mayDiffer?: boolean;
}

export class Application extends Deployment {
  readonly service: Service;
  private readonly realFetch = globalThis.fetch;
  private readonly clocks: Random;
  private readonly callers: readonly Isolate[];

  constructor(seed: number, trace: TraceHash, { nodeClass = Generated, vars, ...settings }: ApplicationSettings = {}) {
    super({
      ...settings,
      seed,
      timeline: new Timeline(),
      network: new Network(new Random(seed, "network"), { latencyMs: 3, jitterMs: 2, slowShare: 0 }),
      binding: "GENERATED",
      nodeClass: nodeClass as typeof KeyValueNode,
      vars: {
        RAFT_PROFILE: "simulated",
        RAFT_TIMINGS: { simulated: timingOf(seed) },
        // A node that is away for a moment needs a snapshot.
        RAFT_LOG: { keepEntries: 3, maxEntries: 6 },
        RAFT_EFFECT_HOSTS: [new URL(serviceUrl).host],
        ...vars,
      },
    });
    this.onNote = (actor, what) => trace.note(this.nowMs, actor, what);
    this.clocks = new Random(seed, "clocks");
    this.service = new Service(this.runtime, new Random(seed, "service"));
    Object.assign(globalThis, { fetch: this.service.fetch.bind(this.service) });
    this.callers = ["worker1", "worker2"].map((name) => {
      const env: Record<string, unknown> = { ...this.envOf(name) };
      const all = replicas(env["GENERATED"] as never, env) as unknown as Replicas<Generated>;
      // The calls of one isolate travel in bundles, and those of the other alone.
      const proof = name === "worker1" && { ctx: platformContext };
      const objects: Replicas<Generated> = { get: (object, options) => all.get(object, { ...options, ...proof }) };
      return { actor: new Actor(name), env: { ...env, RAFT_NODE: env["GENERATED"] }, objects };
    });
  }

  /** Sets the replicated class with which nodes begin. Its type hides that it is a class of nodes. */
  set firstClass(nodeClass: unknown) {
    this.nodeClass = nodeClass as typeof KeyValueNode;
  }

  override close(): void {
    Object.assign(globalThis, { fetch: this.realFetch });
    super.close();
  }

  /** One of the isolates that call the objects. Each remembers what it has learned of them. */
  isolate(random: Random): Isolate {
    return random.pick(this.callers);
  }

  /** Gives a node the code of the next deploy. */
  deploy(object: StoredObject): void {
    if (object.nodeClass === renewed) return;
    object.nodeClass = renewed;
    object.crash();
  }

  override heal(): void {
    super.heal();
    this.service.failureRate = 0;
  }

  protected override create(name: string): StoredObject {
    return Object.assign(super.create(name), { skewMs: this.clocks.pick([0, 0, 20_000, -20_000]) });
  }
}
