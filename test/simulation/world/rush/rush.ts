/** A group of any kind, or a plain object, whose objects have one thread each, and the isolates that rush it. */

import { connect } from "../../../../src/client/index.ts";
import { exactlyOnce, KeyValueNode, raftGroup, replicas, Replicated } from "../../../../src/index.ts";
import { Random } from "../../core/random.ts";
import { Client } from "../../system/client.ts";
import { PlatformError, type Server } from "../../system/exchange.ts";
import { Isolate, platformContext } from "../../system/isolate.ts";
import type { StoredObject } from "../../system/object.ts";
import { WorkerRequest } from "../../system/worker-request.ts";
import { quantile } from "../benchmark/scenes.ts";
import { journal, type NodeClass, nodeClassOf } from "../machines/scene.ts";
import { fetchOfIsolate, loadBinding, overBinding, overRpc } from "../transports.ts";
import { play, usualSettings, World } from "../world.ts";

class Hall extends Replicated {
  override onCreate(): void {
    journal(this.sql);
  }

  buy(buyer: string): void {
    this.sql.exec("INSERT INTO journal (text) VALUES (?)", buyer);
  }
}

class PlainHall {
  readonly #sql: SqlStorage;

  constructor({ storage }: DurableObjectState) {
    journal((this.#sql = storage.sql));
  }

  async fetch(request: Request): Promise<Response> {
    this.#sql.exec("INSERT INTO journal (text) VALUES (?)", await request.text());
    return new Response("");
  }
}

const classes = {
  store: KeyValueNode,
  class: Hall as unknown as NodeClass,
  machine: nodeClassOf((sql) => exactlyOnce(sql, journal(sql))),
  plain: PlainHall as unknown as NodeClass,
};

/** The ways into a group, with the kind of that group. */
export const doors = {
  "plain object": "plain",
  stubs: "class",
  "stubs with ctx": "class",
  "one stub": "class",
  raftGroup: "machine",
  "raftGroup with ctx": "machine",
  HTTP: "store",
  client: "store",
  binding: "store",
  RPC: "store",
} as const;
export type Door = keyof typeof doors;

export interface RushSettings {
  readonly seed: number;
  readonly door: Door;
  readonly isolates: number;
  /** The time that an object's thread needs for each request. Default 1, as on Cloudflare. */
  readonly requestMs?: number;
  /** The same for each write, on top of its request. Default 1. */
  readonly writeMs?: number;
}

export interface Purchase {
  readonly buyer: string;
  readonly startMs: number;
  readonly endMs: number;
  /** `served`, or the code of the error. */
  readonly code: string;
  readonly ambiguous: boolean;
}

/** Makes one write, in a request of its own. */
type Buy = (buyer: string, timeoutMs: number) => Promise<unknown>;

/** Assumed: the platform refuses a request that would wait for longer. */
const maxQueuedMs = 10_000;

export class Rush extends World {
  /** The requests that have reached any object from a Worker. */
  requests = 0;
  readonly #rush: Required<RushSettings>;
  readonly #isolates: Buy[] = [];
  readonly #arrivals: Random;
  #buyers = 0;

  constructor(settings: RushSettings) {
    const { seed, door } = settings;
    super({ ...usualSettings, seed, nodeClass: classes[doors[door]], vars: { RAFT_REPAIR: undefined } });
    this.timeline.isTracing = false;
    this.#rush = { requestMs: 1, writeMs: 1, ...settings };
    this.#arrivals = new Random(seed, "arrivals");
    this.onCall = (from) => (this.requests += Number(!from.includes("/")));
  }

  /** The writes a second of a leader that gets each in a request of its own, and has nothing else to do. */
  get capacity(): number {
    return 1000 / (this.#rush.requestMs + this.#rush.writeMs);
  }

  get elections(): number {
    return this.leaders.get("default")?.length ?? 0;
  }

  /** Leaves an active group. Only the first isolate has called it. */
  async prepare(bindings: readonly Binding[]): Promise<void> {
    for (let at = 0; at < this.#rush.isolates; at += 1) this.#isolates.push(this.#open(bindings[at]));
    await this.buy(10_000, 0);
    await this.sleep(9000);
    await this.buy(10_000, 0);
  }

  async buy(timeoutMs: number, isolate = this.#buyers): Promise<Purchase> {
    const [buyer, startMs] = [`buyer${(this.#buyers += 1)}`, this.nowMs];
    const { code, ambiguous = false } = await this.#isolates[isolate % this.#isolates.length]!(buyer, timeoutMs).then(
      () => ({ code: "served", ambiguous: false }),
      (error: unknown) => {
        const known = error as Partial<Purchase>;
        return { code: known.code ?? String(error), ambiguous: known.ambiguous };
      },
    );
    return { buyer, startMs, endMs: this.nowMs, code, ambiguous };
  }

  burst(count: number, timeoutMs: number): Promise<Purchase[]> {
    return Promise.all(Array.from({ length: count }, () => this.buy(timeoutMs)));
  }

  /** Starts calls at random times, whatever happens to earlier ones. Resolves when the last has begun. */
  async offer(perSecond: number, durationMs: number, timeoutMs = 10_000): Promise<Promise<Purchase>[]> {
    const purchases: Promise<Purchase>[] = [];
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs;) {
      purchases.push(this.buy(timeoutMs, this.#arrivals.below(this.#isolates.length)));
      await this.#pass((-Math.log(1 - this.#arrivals.next()) * 1000) / perSecond);
    }
    return purchases;
  }

  /** The buyers that the object has stored, in the order of their writes unless it is a store. */
  async stored(): Promise<string[]> {
    await this.#pass(3000);
    if (doors[this.#rush.door] === "store") {
      const raft = connect({ url: "http://localhost", fetch: fetchOfIsolate(this, "eu") });
      return (await Array.fromAsync(raft.list({ prefix: "buyer" }))).map(({ key }) => key);
    }
    const { sql } = this.object(this.leader() ?? "n1");
    return Array.from(sql.exec<{ text: string }>("SELECT text FROM journal ORDER BY number"), ({ text }) => text);
  }

  /** Requests wait for the thread. A write keeps the thread of a leader busy, and its messages leave after that. */
  protected override create(name: string): StoredObject {
    const object = super.create(name);
    const { timeline } = this;
    const { door, requestMs, writeMs } = this.#rush;
    const { onStatement } = object;
    const receive = object.receive.bind(object);
    const waiting: (() => void)[] = [];
    let [freeAtMs, index] = [0, 0];
    object.onStatement = (text, cursor) => {
      onStatement(text, cursor);
      const { role = "leader", log } = object.node?.driver.raft ?? {};
      const added = (log?.lastIndex ?? 0) - index;
      const writes = doors[door] === "store" ? added : Number(text.startsWith("INSERT INTO journal ("));
      index += added;
      if (role !== "leader" || writes <= 0) return;
      freeAtMs = Math.max(freeAtMs, timeline.nowMs) + writes * writeMs;
      object.gate.opensAtMs = Math.max(object.gate.opensAtMs, freeAtMs + object.commitMs);
    };
    let isIdle = true;
    const next = (): void => {
      isIdle = waiting.length === 0;
      if (isIdle) return;
      if (freeAtMs > timeline.nowMs) return timeline.at(freeAtMs, timeline.self, next);
      timeline.at((freeAtMs = timeline.nowMs + requestMs), timeline.self, () => {
        waiting.shift()?.();
        timeline.afterEvent(next);
      });
    };
    object.receive = (): Server => {
      if (waiting.length * requestMs > maxQueuedMs) {
        throw Object.assign(new PlatformError("Durable Object is overloaded."), { overloaded: true });
      }
      const server = receive();
      const serve: Server["serve"] = async (request, depth) => {
        await new Promise<void>((resolve) => {
          waiting.push(() => {
            timeline.current = server.actor;
            if (server.actor.alive) resolve();
          });
          if (isIdle) next();
        });
        return await server.serve(request, depth);
      };
      return { actor: server.actor, onEnd: server.onEnd, serve };
    };
    return object;
  }

  /** Waits outside of any request. */
  #pass(durationMs: number): Promise<void> {
    return new Promise((resolve) => this.timeline.after(durationMs, this.timeline.self, resolve));
  }

  #open(binding: Binding | undefined): Buy {
    const { door } = this.#rush;
    if (door === "client" || door === "binding") {
      const options = { url: "http://localhost", fetch: fetchOfIsolate(this, "eu") };
      const raft = door === "client" ? connect(options) : overBinding(this, "eu", binding!);
      return (buyer, timeoutMs) => raft.put(buyer, "", { timeoutMs });
    }
    if (door === "RPC") {
      // The timeout is among the props of the binding.
      const props = { timeoutMs: 0 };
      const raft = overRpc(this, "eu", binding!, props);
      return (buyer, timeoutMs) => {
        props.timeoutMs = timeoutMs;
        return raft.put(buyer, "");
      };
    }
    const name = this.nameIsolate("eu");
    const env = this.envOf(name);
    const isolate = new Isolate(name, env, this.timeline);
    if (door === "HTTP") {
      const client = new Client("eu.client", isolate, this.runtime, []);
      return async (buyer, timeoutMs) => {
        const response = await client.fetch("PUT", `kv/${buyer}?timeout=${timeoutMs}ms`, { body: "" });
        const text = await response.text();
        if (response.status >= 300) throw (JSON.parse(text) as { error: Error }).error;
      };
    }
    const proof = door.endsWith("ctx") && { ctx: platformContext };
    const hall = (timeoutMs: number) =>
      replicas(env.RAFT_NODE as unknown as DurableObjectNamespace<Hall>, env).get("default", { timeoutMs, ...proof });
    const stubs = new Map<number, ReturnType<typeof hall>>();
    const call: Buy = (buyer, timeoutMs) => {
      if (door === "plain object") {
        return env.RAFT_NODE.getByName("default/n1").fetch("https://plain/", { method: "POST", body: buyer });
      }
      if (door === "one stub") return stubs.getOrInsertComputed(timeoutMs, hall).buy(buyer);
      if (doors[door] === "class") return hall(timeoutMs).buy(buyer);
      return raftGroup(env.RAFT_NODE, "default", { env, timeoutMs, ...proof }).propose(buyer);
    };
    const lasting = new WorkerRequest(this.timeline);
    return (...inputs) => {
      const request = door === "one stub" ? lasting : new WorkerRequest(this.timeline);
      this.timeline.current = isolate.actor;
      const result = this.timeline.request.run(request, call, ...inputs);
      return request === lasting ? result : result.finally(() => request.release());
    };
  }
}

type Binding = Awaited<ReturnType<typeof loadBinding>>;

export async function inRush<Value>(settings: RushSettings, scene: (rush: Rush) => Promise<Value>): Promise<Value> {
  const length = settings.door === "binding" || settings.door === "RPC" ? settings.isolates : 0;
  const bindings = await Promise.all(Array.from({ length }, loadBinding));
  return await play(new Rush(settings), async (rush) => {
    await rush.prepare(bindings);
    return await scene(rush);
  });
}

export function medianMs(purchases: readonly Purchase[]): number {
  const timesMs = purchases.map(({ startMs, endMs }) => endMs - startMs);
  return Math.round(quantile(timesMs, 0.5));
}

/** How often each code occurs. */
export function tally(purchases: readonly Purchase[]): Record<string, number> {
  const byCode = Map.groupBy(purchases, ({ code, ambiguous }) => (ambiguous ? `${code}, ambiguous` : code));
  return Object.fromEntries([...byCode].map(([code, all]) => [code, all.length]));
}
