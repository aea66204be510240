/** The shipped Worker and nodes on a map, in virtual time and under the rules of Cloudflare's network. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "smol-toml";
import { profiles } from "../../src/settings/timing.ts";
import type { Env } from "../../src/env.ts";
import { KeyValueNode } from "../../src/kv-node.ts";
import { crashes } from "../../src/node/capacity/crash-history.ts";
import { internalOrigin } from "../../src/protocol/calls.ts";
import { Random } from "../sim/random.ts";
import { type Call, exchange, type Runtime } from "../system/exchange.ts";
import { StoredObject } from "../system/object.ts";
import { installPlatform } from "../system/platform.ts";
import { type MapName, maps, type Region, roundTripMs } from "./map.ts";
import { MapNetwork } from "./map-network.ts";
import { type Bill, Meter } from "./meter.ts";
import { TracedTimeline } from "./traced-timeline.ts";

export interface WorldSettings {
  readonly seed: number;
  readonly map: MapName;
  readonly commitMs: number;
  /** These two replace the settings of the shipped timing. */
  readonly keepLeader: boolean;
  readonly idleWithLeases?: boolean;
  readonly nodeClass?: typeof KeyValueNode;
  /** Whether the scene changes the tables of a node. */
  readonly mayDiffer?: boolean;
  /** Added to the shipped variables. */
  readonly vars?: Partial<Env>;
}

interface Leadership {
  readonly node: string;
  readonly term: number;
}

export interface MeteredObject {
  readonly object: StoredObject;
  readonly meter: Meter;
}

const shipped = JSON.stringify(parse(readFileSync(join(import.meta.dirname, "../../wrangler.toml"), "utf8"))["vars"]);

export class World {
  readonly settings: WorldSettings;
  readonly timeline = new TracedTimeline();
  readonly random: Random;
  readonly network: MapNetwork;
  readonly runtime: Runtime;
  /** By node. */
  readonly regions: Map<string, Region>;
  /** The nodes that have won an election, in order, by group. */
  readonly leaders = new Map<string, readonly Leadership[]>();
  protected readonly objects = new Map<string, MeteredObject>();
  /** Only these can be billed for duration. A scene with many objects removes those that have left memory. */
  protected readonly started = new Set<MeteredObject>();
  private readonly vars: object;
  private readonly undo: () => void;
  private billedToMs = 0;
  private isolates = 0;

  constructor(settings: WorldSettings) {
    const { timeline } = this;
    this.settings = settings;
    this.regions = new Map(maps[settings.map].map((region, at) => [`n${at + 1}`, region]));
    const members = [...this.regions].map(([id, locationHint]) => ({ id, locationHint, role: "voter" }));
    const vars = JSON.parse(shipped) as object;
    const { keepLeader, idleWithLeases = false } = settings;
    const world = { ...profiles.world, keepLeader, idleWithLeases: keepLeader && idleWithLeases };
    // Nodes of earlier releases have no default profile.
    const timing = { RAFT_PROFILE: "world", RAFT_TIMINGS: { world } };
    this.vars = { ...vars, ...timing, RAFT_MEMBERS: members, RAFT_OPEN: "loopback", ...settings.vars };
    this.random = new Random(settings.seed, "scene");
    this.network = new MapNetwork(this, new Random(settings.seed, "map"));
    this.runtime = { timeline, network: this.network, note: (_, line) => this.note(line) };
    timeline.rules = { stepMs: 0.1 };
    timeline.beforeEvent = () => this.billDuration();
    this.undo = installPlatform(timeline, new Random(settings.seed, "platform"), this.runtime, settings.mayDiffer);
    crashes.forget();
  }

  get nowMs(): number {
    return this.timeline.nowMs;
  }

  close(): void {
    for (const { object } of this.objects.values()) object.close();
    this.undo();
  }

  leader(group = "default"): string | undefined {
    return this.leaders.get(group)?.at(-1)?.node;
  }

  /** An object is named `group/node`, and an isolate or a client `place.name`. */
  placeOf(name: string): string {
    const [first = "", node] = name.split("/");
    if (node === undefined) return first.slice(0, first.indexOf("."));
    return this.regions.get(node) ?? maps[this.settings.map][0];
  }

  routeMs(from: string, to: string): number {
    return roundTripMs(this.placeOf(from), this.placeOf(to));
  }

  durableAtMs(name: string): number {
    return this.objects.get(name)?.meter.durableAtMs ?? 0;
  }

  nameIsolate(place: string): string {
    this.isolates += 1;
    return `${place}.worker${this.isolates}`;
  }

  sleep(durationMs: number): Promise<void> {
    const { timeline } = this;
    timeline.nextTrip = null;
    return new Promise((resolve) => timeline.after(durationMs, timeline.self, resolve));
  }

  object(name: string): StoredObject {
    const known = this.objects.get(name);
    if (known !== undefined) return known.object;
    const fail = (reason: string): void => this.timeline.fail(new Error(`${name} ended itself: ${reason}`));
    const object = new StoredObject(name, this.runtime, this.envOf(name), fail);
    const meter = new Meter(this.timeline, this.settings.commitMs);
    object.nodeClass = meter.metered(this.settings.nodeClass ?? KeyValueNode);
    const metered = { object, meter };
    object.onStart = () => this.start(metered);
    this.objects.set(name, metered);
    return object;
  }

  meters(): readonly Meter[] {
    return [...this.objects.values()].map(({ meter }) => meter);
  }

  /** Of all objects so far. */
  bill(): Bill {
    this.billDuration();
    const sumOf = (item: "rows" | "rowsRead" | "activeMs"): number =>
      this.meters().reduce((sum, meter) => sum + meter[item], 0);
    const requests = [...this.objects.values()].reduce((sum, { object }) => sum + object.requests, 0);
    return { requests, rows: sumOf("rows"), rowsRead: sumOf("rowsRead"), activeMs: sumOf("activeMs") };
  }

  envOf(from: string): Env {
    const send = (name: string, url: string, init: Call["init"]): unknown =>
      exchange(this.runtime, { from, callee: this.object(name), what: url.slice(internalOrigin.length), url, init });
    return { ...this.vars, RAFT_NODE: new DurableObjectNamespace(send) } as unknown as Env;
  }

  protected start(metered: MeteredObject): void {
    this.started.add(metered);
  }

  protected note(line: string): void {
    if (!line.includes('"role":"leader"')) return;
    const { group, node, term } = JSON.parse(line) as Leadership & { readonly group: string };
    const known = this.leaders.get(group) ?? [];
    if (term > (known.at(-1)?.term ?? 0)) this.leaders.set(group, [...known, { node, term }]);
  }

  /** An object is billed while it has a request, a timer or a commit under way. */
  protected billDuration(toMs = this.nowMs): void {
    const passedMs = toMs - this.billedToMs;
    if (passedMs <= 0) return;
    for (const { object, meter } of this.started) {
      const committingMs = Math.min(passedMs, Math.max(0, meter.durableAtMs - this.billedToMs));
      meter.activeMs += object.isBusy ? passedMs : committingMs;
    }
    this.billedToMs = toMs;
  }
}

/** A replicated class finds its binding by the name of this class. */
class DurableObjectNamespace {
  private readonly send: (name: string, url: string, init: Call["init"]) => unknown;

  constructor(send: DurableObjectNamespace["send"]) {
    this.send = send;
  }

  getByName(name: string): { fetch(url: string, init: Call["init"]): unknown } {
    return { fetch: (url, init) => this.send(name, url, init) };
  }

  idFromName(name: string): { readonly name: string; equals(other: { readonly name: string }): boolean } {
    return { name, equals: (other) => other.name === name };
  }
}

/** Plays a scene in a new world. */
export function inWorld<Value>(settings: WorldSettings, scene: (world: World) => Promise<Value>): Promise<Value> {
  return play(new World(settings), scene);
}

/** Closes the world when the scene ends. */
export async function play<Stage extends World, Value>(
  world: Stage,
  scene: (world: Stage) => Promise<Value>,
): Promise<Value> {
  let hasEnded = false;
  const played = scene(world).finally(() => (hasEnded = true));
  played.catch(() => undefined);
  try {
    if (!(await world.timeline.run(Number.MAX_SAFE_INTEGER, () => hasEnded))) throw new Error("the scene did not end");
  } finally {
    world.close();
  }
  return await played;
}
