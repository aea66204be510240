/** A deployment on a map or in Cloudflare's regions, under the rules of its network, with its callers, its operator and its bill. */

import { parse } from "smol-toml";
import { wranglerToml } from "../../../src/tools/cli/init/wrangler-toml.ts";
import { type Layout, presets } from "../../../src/tools/config/defaults.ts";
import type { KeyValueNode } from "../../../src/store/node.ts";
import { scheduled } from "../../../src/deployment/scheduled.ts";
import { profiles } from "../../../src/support/settings/timing.ts";
import { locationOf } from "../../../src/support/platform/distances.ts";
import { fakeBucket } from "../../store/backup/fake-bucket.ts";
import { Random } from "../core/random.ts";
import { RowMeter } from "../../harness/row-meter.ts";
import { Client, type Sent } from "../system/client.ts";
import { Deployment } from "../system/deployment.ts";
import { Invocation } from "../system/invocation.ts";
import { Isolate } from "../system/isolate.ts";
import type { StoredObject } from "../system/object.ts";
import { Actor } from "../system/timeline.ts";
import type { AppWorker } from "./app-worker.ts";
import { Geography } from "./geography.ts";
import { type MapName, maps, type Region } from "./map.ts";
import { type Fault, MapNetwork } from "./map-network.ts";
import { type Bill, dollarsOf, Meter } from "./meter.ts";
import { TracedTimeline } from "./traced-timeline.ts";

export const minute = 60_000;
export const hour = 60 * minute;
export const day = 24 * hour;

const triggerLimitMs = 15 * minute;
const messagesPerRequest = 20;

export interface WorldSettings {
  readonly seed: number;
  readonly map: MapName;
  /** Replaces the map with all regions, in which each object is where its first call puts it. */
  readonly layout?: Layout;
  readonly commitMs: number;
  /** These two replace the settings of the shipped timing. */
  readonly keepLeader: boolean;
  readonly idleWithLeases?: boolean;
  readonly nodeClass?: typeof KeyValueNode;
  /** Whether the scene changes the tables of a node. */
  readonly mayDiffer?: boolean;
  /** Added to the variables of a new project. `undefined` removes one. */
  readonly vars?: object;
}

export const usualSettings = { seed: 1, map: "A", commitMs: 15, keepLeader: true } as const;

interface Leadership {
  readonly node: string;
  readonly term: number;
}

type ParsedJson = ReturnType<typeof JSON.parse>;

export interface Reply {
  /** 0 for a broken connection. */
  readonly status: number;
  readonly text: string;
  readonly json: ParsedJson;
  readonly ms: number;
  readonly node: string | null;
}

/** The bill of the nodes for one operation. */
interface Metered<Result> extends Bill {
  readonly dollarsPerMillion: number;
  readonly result: Result;
}

export class World extends Deployment<MapNetwork, TracedTimeline> {
  readonly settings: WorldSettings;
  readonly random: Random;
  readonly geography: Geography;
  /** The nodes that have won an election, in order, by group. */
  readonly leaders = new Map<string, readonly Leadership[]>();
  /** The isolates of an application, which `onStage` starts. The first is `other`. */
  readonly appWorkers: AppWorker[] = [];
  /** The number of WebSocket messages from those to objects. */
  messages = 0;
  onLog: ((line: Record<string, ParsedJson>) => void) | null = null;
  /** Only these can be billed for duration. A scene with many objects removes those that have left memory. */
  protected readonly started = new Set<Meter>();
  private readonly allMeters: Meter[] = [];
  /** Null until the first bill, because few scenes need their rows counted. */
  private rowMeter: RowMeter | null = null;
  private billedToMs = 0;
  private namedIsolates = 0;

  constructor(settings: WorldSettings) {
    const { seed, map, layout } = settings;
    const timeline = new TracedTimeline();
    const geography = new Geography(layout === undefined ? map : null);
    const network = new MapNetwork(timeline, geography, new Random(seed, "map"));
    const vars = { ...timingOf(settings), ...settings.vars };
    super({ ...settings, timeline, network, layout: layout ?? { regions: maps[map] }, vars });
    this.settings = settings;
    this.geography = geography;
    this.random = new Random(seed, "scene");
    this.onNote = (_, line) => this.note(line);
    timeline.rules = { stepMs: 0.1 };
    timeline.beforeEvent = () => this.billDuration();
  }

  /** The region of each node on the map. */
  get regions(): Map<string, Region> {
    return this.geography.regions;
  }

  get bucket(): R2Bucket {
    const bucket = this.variables["RAFT_BACKUPS"];
    if (bucket === undefined) throw new Error("this world has no bucket");
    return bucket as R2Bucket;
  }

  /** An isolate of the application at the first place, to prepare and check a scene. */
  get other(): AppWorker {
    const [first] = this.appWorkers;
    if (first === undefined) throw new Error("only onStage starts the isolates of an application");
    return first;
  }

  get workers(): readonly AppWorker[] {
    return this.appWorkers.slice(1);
  }

  /** The workers in turn. */
  worker(number: number): AppWorker {
    return this.workers[number % this.workers.length]!;
  }

  leader(group = "default"): string | undefined {
    return this.leaders.get(group)?.at(-1)?.node;
  }

  placeOf(name: string): string {
    return this.geography.placeOf(name);
  }

  routeMs(from: string, to: string): number {
    return this.geography.routeMs(from, to);
  }

  nameIsolate(place: string): string {
    this.namedIsolates += 1;
    return `${place}.worker${this.namedIsolates}`;
  }

  /** Within a request of the application this is a timer of that request, and ends with it. */
  sleep(durationMs: number): Promise<void> {
    const { timeline } = this;
    if (this.appWorkers.length > 0 && timeline.request.getStore() !== undefined) {
      return new Promise((resolve) => void timeline.startTimer(durationMs, resolve));
    }
    timeline.nextTrip = null;
    return new Promise((resolve) => timeline.after(durationMs, timeline.self, resolve));
  }

  async timed(work: () => Promise<unknown>): Promise<number> {
    const sinceMs = this.nowMs;
    await work();
    return this.nowMs - sinceMs;
  }

  /** Times one call from each worker, to a group that is active and has nothing else to do. */
  async fromEach(act: (worker: AppWorker) => Promise<unknown>): Promise<number[]> {
    const timesMs: number[] = [];
    for (const worker of this.workers) {
      await this.keepActive(3);
      timesMs.push(await this.timed(() => act(worker)));
    }
    return timesMs;
  }

  /** Writes another key so many times, about twice a second. */
  async keepActive(count: number): Promise<void> {
    const writes: Promise<unknown>[] = [];
    while (writes.length < count) {
      writes.push(this.other.request((raft) => raft.put("other", "")));
      await this.sleep(450);
    }
    await Promise.all(writes);
  }

  /** A client with a new isolate. */
  caller(region: string): Client {
    const name = this.nameIsolate(`@${region}`);
    const isolate = new Isolate(name, this.envOf(name), this.timeline);
    const [longitude, latitude] = Object.values(locationOf(region) ?? {}).map(String);
    isolate.cf = { longitude, latitude };
    return new Client(`@${region}.client`, isolate, this.runtime, []);
  }

  /** Sends a request with `API_TOKEN`, from a client or from a new isolate in a region. */
  async ask(from: Client | string, method: string, path: string, sent: Sent = {}): Promise<Reply> {
    const client = typeof from === "string" ? this.caller(from) : from;
    const headers = { authorization: "Bearer root", ...sent.headers };
    const sentAtMs = this.nowMs;
    try {
      const response = await client.fetch(method, path, { ...sent, headers });
      const text = await response.text();
      const json: unknown = response.headers.get("content-type") === "application/json" ? JSON.parse(text) : null;
      const node = response.headers.get("x-raft-served-by");
      return { status: response.status, text, json, node, ms: this.nowMs - sentAtMs };
    } catch (error) {
      return { status: 0, text: String(error), json: null, node: null, ms: this.nowMs - sentAtMs };
    }
  }

  /** Fires the cron trigger. Returns its error, or null. */
  trigger(region = "enam"): Promise<string | null> {
    const { timeline } = this;
    const name = this.nameIsolate(`@${region}`);
    const actor = new Actor(name);
    return new Promise((resolve) => {
      const run = async (): Promise<void> => {
        let failure: string | null = null;
        try {
          await scheduled(null as never, this.envOf(name), null as never);
        } catch (error) {
          failure = String(error);
        }
        timeline.after(0, timeline.self, () => resolve(failure));
      };
      timeline.after(0, actor, () => void timeline.request.run(new Invocation(), run));
      timeline.after(triggerLimitMs, timeline.self, () => {
        actor.alive = false;
        resolve("ended by the platform");
      });
    });
  }

  /** Restarts each object at a moment of its own. */
  async deploy(withinMs = 10_000): Promise<void> {
    const { timeline, random } = this;
    for (const object of this.objects.values()) {
      timeline.after(random.next() * withinMs, timeline.self, () => object.crash());
    }
    await this.sleep(withinMs + 1);
  }

  /** A `dark` region is down, and its objects don't run. */
  fail(region: string, fault: Fault | "dark"): void {
    this.network.faults.set(region, fault === "dark" ? "down" : fault);
    if (fault === "dark") for (const object of this.objectsIn(region)) object.suspend();
  }

  /** Ends the faults of one region, or else all faults. */
  override heal(region?: string): void {
    if (region === undefined) return super.heal();
    this.network.faults.delete(region);
    for (const object of this.objectsIn(region)) object.resume();
  }

  /** Takes all regions of the map down. */
  async outage(durationMs: number): Promise<void> {
    for (const region of this.regions.values()) this.network.faults.set(region, "down");
    await this.sleep(durationMs);
    this.network.faults.clear();
  }

  /** The ids, with those of learners in parentheses. */
  async members(group = "default"): Promise<string[]> {
    const reply = await this.ask("enam", "GET", `groups/${group}/cluster/members`);
    if (reply.status !== 200) return [reply.text];
    const { members } = reply.json as { members: { id: string; role: string }[] };
    return members.map(({ id, role }) => (role === "voter" ? id : `(${id})`));
  }

  /** The nodes whose storage has entries of a group, whether they are members or not. */
  holders(group = "default"): string[] {
    const hasEntries = ({ sql }: StoredObject): boolean =>
      ["sqlite_schema WHERE name = 'raft_state' AND type = 'table'", "raft_state WHERE applied_index > 0"].every(
        (rows) => sql.exec(`SELECT 1 FROM ${rows}`).toArray().length > 0,
      );
    const objects = [...this.objects.values()].filter(
      (object) => object.name.startsWith(`${group}/`) && hasEntries(object),
    );
    return objects.map(({ name }) => name.slice(group.length + 1)).toSorted();
  }

  meters(): readonly Meter[] {
    return this.allMeters;
  }

  /** Of all objects so far. Rows count from the first bill on, so subtract one bill from another. */
  bill(): Bill {
    if (this.rowMeter === null) {
      this.rowMeter = new RowMeter();
      for (const meter of this.allMeters) meter.countRows(this.rowMeter);
    }
    this.rowMeter.settle();
    this.billDuration();
    const sumOf = (item: keyof Bill): number => this.allMeters.reduce((sum, meter) => sum + meter[item], 0);
    const requests = sumOf("requests") + this.messages / messagesPerRequest;
    return { requests, rows: sumOf("rows"), rowsRead: sumOf("rowsRead"), activeMs: sumOf("activeMs") };
  }

  /** Saves the time that counting takes, until the next bill. */
  stopCountingRows(): void {
    for (const meter of this.allMeters) meter.stopCountingRows();
    this.rowMeter = null;
  }

  /** @param count the number of operations that `work` makes */
  async metered<Result>(count: number, work: () => Promise<Result>): Promise<Metered<Result>> {
    const before = this.bill();
    const result = await work();
    const after = this.bill();
    const of = (item: keyof Bill): number => (after[item] - before[item]) / count;
    const each = { requests: of("requests"), rows: of("rows"), rowsRead: of("rowsRead"), activeMs: of("activeMs") };
    return { ...each, dollarsPerMillion: 1e6 * dollarsOf(each), result };
  }

  protected override create(name: string): StoredObject {
    const object = super.create(name);
    const meter = new Meter(object);
    this.allMeters.push(meter);
    if (this.rowMeter !== null) meter.countRows(this.rowMeter);
    object.onStart = () => this.start(meter);
    return object;
  }

  protected override called(from: string, callee: StoredObject, hint: string | undefined): void {
    super.called(from, callee, hint);
    this.geography.called(from, callee.name, hint);
  }

  protected start(meter: Meter): void {
    this.started.add(meter);
  }

  protected note(line: string): void {
    if (line.startsWith("{")) this.onLog?.(JSON.parse(line) as Record<string, unknown>);
    if (!line.includes('"role":"leader"')) return;
    const { group, node, term } = JSON.parse(line) as Leadership & { readonly group: string };
    const known = this.leaders.get(group) ?? [];
    if (term > (known.at(-1)?.term ?? 0)) this.leaders.set(group, [...known, { node, term }]);
  }

  protected billDuration(toMs = this.nowMs): void {
    if (toMs <= this.billedToMs) return;
    for (const meter of this.started) meter.pass(this.billedToMs, toMs);
    this.billedToMs = toMs;
  }

  private objectsIn(region: string): StoredObject[] {
    return [...this.objects.values()].filter(({ name }) => this.placeOf(name) === region);
  }
}

/** Only a world on a map has a table of its own, which nodes of earlier releases need: they have no default profile. */
function timingOf({ layout, keepLeader, idleWithLeases = false }: WorldSettings): object {
  if (layout !== undefined) return {};
  const world = { ...profiles.world, keepLeader, idleWithLeases: keepLeader && idleWithLeases };
  return { RAFT_PROFILE: "world", RAFT_TIMINGS: { world } };
}

/** Plays a scene in a new world. */
export function inWorld<Value>(settings: WorldSettings, scene: (world: World) => Promise<Value>): Promise<Value> {
  return play(new World(settings), scene);
}

/** Plays a scene in a project of `raftctl init`: in all regions, with all variables of its wrangler.toml, `API_TOKEN` and a bucket. */
export function inProject<Value>(
  { layout = presets.europe, vars, ...given }: Partial<Omit<WorldSettings, "map" | "keepLeader" | "idleWithLeases">>,
  scene: (project: World) => Promise<Value>,
): Promise<Value> {
  const written = JSON.stringify(parse(wranglerToml("app", { template: "store", layout }))["vars"]);
  const own = { ...(JSON.parse(written) as object), API_TOKEN: "root", RAFT_BACKUPS: fakeBucket(), ...vars };
  const project = new World({ ...usualSettings, ...given, layout, vars: own });
  project.timeline.isTracing = false;
  return play(project, scene);
}

/** Closes the world when the scene ends. */
export async function play<Kind extends World, Value>(
  world: Kind,
  scene: (world: Kind) => Promise<Value>,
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
