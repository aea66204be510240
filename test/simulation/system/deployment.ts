/** The deployed product in virtual time: isolates of the Worker and the objects of the nodes, over a given network. */

import { type Layout, presets, variablesFor } from "../../../src/tools/config/defaults.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { KeyValueNode } from "../../../src/store/node.ts";
import { crashes } from "../../../src/node/capacity/crash-history.ts";
import { internalOrigin } from "../../../src/node/protocol/calls.ts";
import { visitUrl } from "../../../src/classes/transfer/former-object.ts";
import { meetMethod } from "../../../src/classes/codec/claim.ts";
import { checkPredictions } from "../core/check/predictions.ts";
import { Random } from "../core/random.ts";
import { Breach } from "./breach.ts";
import { type Call, exchange, type Runtime } from "./exchange.ts";
import { Isolate } from "./isolate.ts";
import type { Network } from "./network.ts";
import { maxDeferralMs, StoredObject } from "./object.ts";
import { PlacementCheck } from "./placement.ts";
import { installPlatform } from "./platform.ts";
import { callMethod } from "./references.ts";
import type { Timeline } from "./timeline.ts";

export interface DeploymentSettings<Net extends Network, Time extends Timeline> {
  readonly seed: number;
  readonly timeline: Time;
  readonly network: Net;
  /** The layout of the new project. Default: Europe. */
  readonly layout?: Layout | undefined;
  /** Added to the variables of a new project. `undefined` removes one. */
  readonly vars?: object | undefined;
  /** The name of the nodes' binding. Default: `RAFT_NODE`. */
  readonly binding?: string;
  readonly nodeClass?: typeof KeyValueNode | undefined;
  /** How long the platform takes to confirm a write. Default: no time, so that no restart can lose one. */
  readonly commitMs?: number | undefined;
  /** Whether the test changes the tables of a node. */
  readonly mayDiffer?: boolean | undefined;
}

/** It replaces the globals of the process until `close`, so only one can be open at a time. */
export class Deployment<Net extends Network = Network, Time extends Timeline = Timeline> {
  readonly timeline: Time;
  readonly network: Net;
  readonly runtime: Runtime;
  /** By `group/node`. */
  readonly objects = new Map<string, StoredObject>();
  /** The location hint of the first call of each object. */
  readonly hints = new Map<string, string | undefined>();
  /** Those of `startIsolate`. */
  readonly isolates: Isolate[] = [];
  /** The variables and the class of the isolates and objects that are created from now on. */
  readonly variables: Record<string, unknown>;
  nodeClass: typeof KeyValueNode;
  /** Null while nodes of 0.3.0 run with location hints, because they fail it. */
  placement: PlacementCheck | null;
  /** Receives the trace of the run, with the logs of the nodes. */
  onNote: Runtime["note"] = () => undefined;
  onCall: (from: string, to: string, hint: string | undefined) => void = () => undefined;
  private readonly binding: string;
  private readonly commitMs: number;
  private readonly undo: () => void;

  constructor(settings: DeploymentSettings<Net, Time>) {
    const { seed, timeline, network, layout = presets.europe } = settings;
    this.timeline = timeline;
    this.network = network;
    this.runtime = { timeline, network, note: (actor, what) => this.onNote(actor, what) };
    // The simulated platform has no jurisdictions.
    const all = { ...variablesFor({ layout }), RAFT_OPEN: "loopback", ...settings.vars, RAFT_JURISDICTION: undefined };
    this.variables = Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
    this.nodeClass = settings.nodeClass ?? KeyValueNode;
    this.binding = settings.binding ?? "RAFT_NODE";
    this.commitMs = settings.commitMs ?? 0;
    this.placement = new PlacementCheck(timeline);
    network.gateOf = (name) => this.objects.get(name)?.gate;
    this.undo = installPlatform(timeline, new Random(seed, "platform"), this.runtime, settings.mayDiffer);
    // Earlier runs have used the same memory.
    crashes.forget();
    const differs = (message: string): void => timeline.fail(new Breach("a definite answer stays true", message));
    checkPredictions(settings.mayDiffer === true ? null : differs);
  }

  get nowMs(): number {
    return this.timeline.nowMs;
  }

  close(): void {
    for (const isolate of this.isolates) isolate.actor.alive = false;
    for (const object of this.objects.values()) object.close();
    this.undo();
  }

  /** The object `group/node`, created on first use. A node without a group belongs to the default group. */
  object(name: string): StoredObject {
    const whole = name.includes("/") ? name : `default/${name}`;
    return this.objects.get(whole) ?? this.create(whole);
  }

  startIsolate(): Isolate {
    const name = `worker${this.isolates.length + 1}`;
    const isolate = new Isolate(name, this.envOf(name), this.timeline);
    isolate.isEmbedded = this.isolates.length % 3 === 2;
    this.isolates.push(isolate);
    return isolate;
  }

  /** The environment of an isolate or object with this name. */
  envOf(from: string): Env {
    const open: Open = (name, hint) => {
      const reach = (): StoredObject => {
        const callee = this.object(name);
        this.called(from, callee, hint);
        return callee;
      };
      return {
        fetch: (url: string, init: Call["init"]) =>
          // No plain object exists here, and each object of a deployment counts as a node.
          url === visitUrl
            ? Promise.resolve(new Response(null, { status: 204 }))
            : exchange(this.runtime, { from, callee: reach(), what: url.slice(internalOrigin.length), url, init }),
        [meetMethod]: (...args: unknown[]) =>
          callMethod(this.runtime, { from, callee: reach(), method: meetMethod, args }),
      };
    };
    return { ...this.variables, [this.binding]: new DurableObjectNamespace(open) } as unknown as Env;
  }

  /**
   * Deploys the present `variables`, and the `nodeClass` of each object, with one of Cloudflare's two strategies. Its default is
   * `deferred`. Isolates that have started keep their variables.
   */
  updateObjects(strategy: "deferred" | "immediate"): void {
    for (const object of this.objects.values()) {
      object.env = this.envOf(object.name);
      if (strategy === "immediate") object.restart();
      else object.restartWhenIdle(maxDeferralMs);
    }
  }

  /** Ends all faults of the network, the objects and the alarms. */
  heal(): void {
    this.network.heal();
    for (const object of this.objects.values()) {
      object.resume();
      Object.assign(object, { isDown: false, alarmLagMs: 0 });
    }
  }

  protected create(name: string): StoredObject {
    const object = new StoredObject(name, this.runtime, this.envOf(name), (reason) => {
      this.timeline.fail(new Breach("a node stays whole", `${name} ended itself: ${reason}`));
    });
    object.nodeClass = this.nodeClass;
    object.commitMs = this.commitMs;
    this.objects.set(name, object);
    return object;
  }

  protected called(from: string, callee: StoredObject, hint: string | undefined): void {
    this.onCall(from, callee.name, hint);
    this.placement?.called(from, callee, hint);
    if (!this.hints.has(callee.name)) this.hints.set(callee.name, hint);
  }
}

/** Returns a stub. */
type Open = (name: string, hint: string | undefined) => object;

/** The product recognizes a binding by the name of this class. */
class DurableObjectNamespace {
  private readonly open: Open;

  constructor(open: Open) {
    this.open = open;
  }

  getByName(name: string, options?: { readonly locationHint?: string }): object {
    return this.open(name, options?.locationHint);
  }

  idFromName(name: string): { readonly name: string; equals(other: { readonly name: string }): boolean } {
    return { name, equals: (other) => other.name === name };
  }
}
