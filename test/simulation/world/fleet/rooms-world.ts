/** A Worker with plain rooms, replicated rooms and a bucket, whose versions run side by side. */

import type { Env } from "../../../../src/support/settings/env.ts";
import { movable, replicate } from "../../../../src/index.ts";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { exchange } from "../../system/exchange.ts";
import { Actor } from "../../system/timeline.ts";
import { type Place, placesOf } from "../map.ts";
import type { Meter } from "../meter.ts";
import { WorkerRequest } from "../../system/worker-request.ts";
import { World } from "../world.ts";
import { hosting, PlainNamespace } from "./plain-objects.ts";
import { PlainRoom } from "./room.ts";

// `movable` marks its target's name for the whole process, which other test files share. So no other test has a binding of this name.
class OldRoom extends movable(PlainRoom, { to: "SAFE_ROOM" }) {}
class SafeRoom extends replicate(PlainRoom) {}

/** `plain` is the Worker without the library, `in` has `movable` and `movingFrom`, and `back` adds `RAFT_MOVE_BACK`. */
export type Version = "plain" | "in" | "back";

export interface RoomsEnv extends Env {
  readonly OLD_ROOM: DurableObjectNamespace<OldRoom>;
  readonly SAFE_ROOM: DurableObjectNamespace<SafeRoom>;
}

/** Assumed, for any call of R2 from any place. */
const bucketMs = 60;
/** Looking at thousands of objects before each event would take most of a run, so duration is sampled. */
const sampleMs = 20;
const evictEveryMs = 2000;

export class RoomsWorld extends World {
  readonly bucketCalls: Record<string, number> = {};
  /** A staged fault: plain objects receive each call twice. */
  repeatsCalls = false;
  /** Both are by the name of the object. */
  private readonly plainIds = new Map<string, DurableObjectId>();
  private readonly versions = new Map<string, Version>();
  private readonly roomWorkers = new Map<string, { readonly actor: Actor; readonly env: RoomsEnv }>();
  private evictedMs = 0;

  constructor(seed: number) {
    const vars = { RAFT_BACKUP_PLAN: { classes: ["SAFE_ROOM"] } };
    super({ seed, map: "A", commitMs: 15, keepLeader: true, nodeClass: SafeRoom as never, vars });
    this.variables["RAFT_BACKUPS"] = fakeBucket((method) => {
      const { timeline } = this;
      this.bucketCalls[method] = (this.bucketCalls[method] ?? 0) + 1;
      return new Promise<void>((resolve) => timeline.after(bucketMs, timeline.current, timeline.forRequest(resolve)));
    });
    this.timeline.isTracing = false;
    this.timeline.beforeEvent = () => {
      this.billDuration(this.nowMs - (this.nowMs % sampleMs));
      if (this.nowMs - this.evictedMs >= evictEveryMs) this.evictIdle();
    };
  }

  /** Plain objects are spread over the regions of the nodes. */
  plainObjectOf(id: string): string {
    return `plain.${id}/n${1 + (Number.parseInt(id.slice(0, 4), 16) % this.regions.size)}`;
  }

  nodesOf(group: string): string[] {
    return [...this.regions.keys()].map((node) => `${group}/${node}`);
  }

  /** Restarts one object with this version. */
  deployOn(name: string, version: Version): void {
    this.versions.set(name, version);
    this.objects.get(name)?.crash();
  }

  /** Serves a request in the isolate that this version has at a place. */
  request<Result>(
    version: Version,
    handle: (env: RoomsEnv) => Promise<Result>,
    place: Place = this.random.pick(placesOf("A")),
  ): Promise<Result> {
    const name = `${place}.${version}`;
    const worker = this.roomWorkers.get(name) ?? { actor: new Actor(name), env: this.envWith(name, version) };
    this.roomWorkers.set(name, worker);
    const { timeline } = this;
    const request = new WorkerRequest(timeline);
    return new Promise<Result>((resolve) => {
      timeline.after(0, worker.actor, () => resolve(timeline.request.run(request, handle, worker.env)));
    }).finally(() => request.release());
  }

  storedBytes(side: "plain" | "replicated"): number {
    let bytes = 0;
    for (const [name, object] of this.objects) {
      if (this.plainIds.has(name) !== (side === "plain")) continue;
      bytes += object.sql.databaseSize;
      if (object.evict()) object.sql.park();
    }
    return bytes;
  }

  /** Each instance is in a new isolate, which knows no leader. */
  protected override start(meter: Meter): void {
    super.start(meter);
    const { object } = meter;
    const [id, version = "plain"] = [this.plainIds.get(object.name), this.versions.get(object.name)];
    object.env = this.envWith(object.name, version);
    if (id !== undefined) {
      object.nodeClass = hosting(version === "plain" ? PlainRoom : OldRoom, id, object);
    }
  }

  private envWith(from: string, version: Version): RoomsEnv {
    const { RAFT_NODE: SAFE_ROOM, ...vars } = this.envOf(from);
    const OLD_ROOM = new PlainNamespace(async (id, body) => {
      const callee = this.object(this.plainObjectOf(String(id)));
      this.plainIds.set(callee.name, id);
      const call = { from, callee, what: "rpc", url: "", init: { body } };
      if (this.repeatsCalls) await exchange(this.runtime, call);
      return await exchange(this.runtime, call);
    });
    const direction = version === "back" && { RAFT_MOVE_BACK: ["SAFE_ROOM"] };
    return { ...vars, ...direction, SAFE_ROOM, OLD_ROOM } as unknown as RoomsEnv;
  }

  private evictIdle(): void {
    this.evictedMs = this.nowMs;
    for (const meter of this.started) {
      if (!meter.object.evict()) continue;
      meter.object.sql.park();
      // The caches of an isolate live as long as its bindings.
      meter.object.env = {} as Env;
      this.started.delete(meter);
    }
  }
}
