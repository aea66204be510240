/** A deployed project of `raftctl init` in virtual time, with all regions, a bucket and a cron trigger. */

import { gunzipSync, gzipSync } from "node:zlib";
import { parse } from "smol-toml";
import { concatenate } from "../../src/bytes/records.ts";
import { type Layout, presets } from "../../src/config/defaults.ts";
import { wranglerToml } from "../../src/cli/init/wrangler-toml.ts";
import { type Region, roundTripMs } from "../../src/emulator/network/rules.ts";
import type { Env } from "../../src/env.ts";
import { scheduled } from "../../src/scheduled.ts";
import { locationOf } from "../../src/support/distances.ts";
import { fakeBucket } from "../backup/fake-bucket.ts";
import { Client, type Sent } from "../system/client.ts";
import { Invocation } from "../system/invocation.ts";
import { Isolate } from "../system/isolate.ts";
import type { StoredObject } from "../system/object.ts";
import { PlacementCheck } from "../system/placement.ts";
import { Actor } from "../system/timeline.ts";
import type { Fault } from "./map-network.ts";
import { play, World, type WorldSettings } from "./world.ts";

export const minute = 60_000;
export const hour = 60 * minute;
export const day = 24 * hour;

const triggerLimitMs = 15 * minute;
const withinRegionMs = 8;

type ParsedJson = ReturnType<typeof JSON.parse>;

export interface Reply {
  /** 0 for a broken connection. */
  readonly status: number;
  readonly text: string;
  readonly json: ParsedJson;
  readonly ms: number;
  readonly node: string | null;
}

interface ProjectSettings extends Partial<Pick<WorldSettings, "seed" | "mayDiffer" | "nodeClass">> {
  readonly layout?: Layout;
  /** Added to the variables of `raftctl init`. */
  readonly vars?: object;
}

/** The place of an object is its region. That of a Worker is `@region`, so that it outlasts the faults of the objects. */
export class Project extends World {
  readonly bucket = fakeBucket();
  /** The objects by name. */
  readonly all = new Map<string, StoredObject>();
  /** The region of each object: the hint of its first call, or else the region of that caller. */
  readonly homes = new Map<string, string>();
  /** Null while nodes of 0.3.0 run, which fail it. */
  placement: PlacementCheck | null = new PlacementCheck(this.timeline);
  onLog: (line: Record<string, ParsedJson>) => void = () => undefined;
  onCall: (from: string, to: string, hint: string | undefined) => void = () => undefined;

  constructor({ layout = presets.europe, vars, ...settings }: ProjectSettings) {
    super({ seed: 1, map: "A", commitMs: 15, keepLeader: true, ...settings, vars: { ...varsOf(layout), ...vars } });
    this.timeline.isTracing = false;
  }

  override placeOf(name: string): string {
    return this.homes.get(name) ?? super.placeOf(name);
  }

  override routeMs(from: string, to: string): number {
    const [here, there] = [this.regionOf(from), this.regionOf(to)];
    if (here !== there) return roundTripMs(here, there);
    return from.includes("/") || to.includes("/") ? withinRegionMs : 0;
  }

  override object(name: string): StoredObject {
    const object = super.object(name);
    this.all.set(name, object);
    return object;
  }

  override envOf(from: string): Env {
    const env = super.envOf(from);
    const getByName = env.RAFT_NODE.getByName.bind(env.RAFT_NODE);
    env.RAFT_NODE.getByName = (name, options) => {
      this.onCall(from, name, options?.locationHint);
      this.placement?.called(from, this.object(name), options?.locationHint);
      if (!this.homes.has(name)) this.homes.set(name, options?.locationHint ?? this.regionOf(from));
      return getByName(name, options);
    };
    return { ...env, RAFT_BACKUPS: this.bucket };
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
    for (const object of this.all.values()) {
      timeline.after(random.next() * withinMs, timeline.self, () => object.crash());
    }
    await this.sleep(withinMs + 1);
  }

  /** A `dark` region is down, and its objects don't run. */
  fail(region: string, fault: Fault | "dark"): void {
    this.network.faults.set(region, fault === "dark" ? "down" : fault);
    if (fault === "dark") for (const object of this.objectsIn(region)) object.suspend();
  }

  heal(region: string): void {
    this.network.faults.delete(region);
    for (const object of this.objectsIn(region)) object.resume();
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
    const objects = [...this.all.values()].filter(
      (object) => object.name.startsWith(`${group}/`) && hasEntries(object),
    );
    return objects.map(({ name }) => name.slice(group.length + 1)).toSorted();
  }

  protected override note(line: string): void {
    if (!line.startsWith("{")) return;
    super.note(line);
    this.onLog(JSON.parse(line) as Record<string, unknown>);
  }

  private regionOf(name: string): Region {
    return this.placeOf(name).replace("@", "") as Region;
  }

  private objectsIn(region: string): StoredObject[] {
    return [...this.all.values()].filter(({ name }) => this.placeOf(name) === region);
  }
}

/** Plays a scene in a new project. */
export async function inProject<Value>(
  settings: ProjectSettings,
  scene: (project: Project) => Promise<Value>,
): Promise<Value> {
  // The streams of Node.js work on another thread, in real time.
  const threaded = { CompressionStream, DecompressionStream };
  Object.assign(globalThis, { CompressionStream: streamOf(gzipSync), DecompressionStream: streamOf(gunzipSync) });
  try {
    return await play(new Project(settings), scene);
  } finally {
    Object.assign(globalThis, threaded);
  }
}

/** The built-in profile replaces the table of a `World`. The model has no jurisdictions. */
function varsOf(layout: Layout): object {
  const written = JSON.stringify(parse(wranglerToml("app", { template: "store", layout }))["vars"]);
  const unset = { RAFT_PROFILE: undefined, RAFT_TIMINGS: undefined, RAFT_JURISDICTION: undefined };
  return { ...(JSON.parse(written) as object), ...unset, API_TOKEN: "root" };
}

function streamOf(convert: (whole: Uint8Array) => Uint8Array): new () => TransformStream<Uint8Array, Uint8Array> {
  return class extends TransformStream<Uint8Array, Uint8Array> {
    constructor() {
      const chunks: Uint8Array[] = [];
      super({
        transform: (chunk) => void chunks.push(chunk.slice()),
        flush: (output) => output.enqueue(new Uint8Array(convert(concatenate(chunks)))),
      });
    }
  };
}
