/** A new isolate of the Worker, with a client in the same data center. */

import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { StoreClient } from "../../../src/store/service/store.ts";
import { groupTarget } from "../../../src/group/base/target.ts";
import type { KeyValueNode } from "../../../src/store/node.ts";
import { putOperation, single } from "../../../src/store/model/operations.ts";
import { replicas } from "../../../src/classes/caller/replicas.ts";
import { Replicated } from "../../../src/classes/replicated.ts";
import { replicate } from "../../../src/classes/replicate.ts";
import { pause } from "../../../src/support/time/time.ts";
import { Client, type Sent } from "../system/client.ts";
import { Invocation } from "../system/invocation.ts";
import { Isolate, platformContext } from "../system/isolate.ts";
import { callers, type Place } from "./map.ts";
import type { Chain } from "./traced-timeline.ts";
import type { World } from "./world.ts";

class Cart extends Replicated {
  static override reads = ["size"];

  override onCreate(): void {
    this.sql.exec("CREATE TABLE items (id INTEGER PRIMARY KEY, count INTEGER NOT NULL)");
  }

  size(): number {
    return this.sql.exec("SELECT id FROM items").toArray().length;
  }

  add(id: number): void {
    this.sql.exec("INSERT INTO items VALUES (?, 1) ON CONFLICT DO UPDATE SET count = count + 1", id);
  }
}

class PlainCart {
  readonly #sql: SqlStorage;

  constructor({ storage }: DurableObjectState) {
    this.#sql = storage.sql;
    this.#sql.exec("CREATE TABLE IF NOT EXISTS items (id INTEGER PRIMARY KEY, count INTEGER NOT NULL)");
  }

  size(): number {
    return this.#sql.exec("SELECT id FROM items").toArray().length;
  }

  add(id: number): void {
    this.#sql.exec("INSERT INTO items VALUES (?, 1) ON CONFLICT DO UPDATE SET count = count + 1", id);
  }
}

export const wrappedCartClass = replicate(PlainCart) as unknown as typeof KeyValueNode;
export const cartClass = Cart as unknown as typeof KeyValueNode;

export interface Answer extends Chain {
  readonly status: number;
  readonly text: string;
  /** The node that served it. */
  readonly node: string | null;
}

export interface Watch extends Answer {
  /** Resolves at the next change. */
  next(): Promise<Answer>;
}

type Headers = NonNullable<Sent["headers"]>;

export class User {
  /** Whether this caller of a replicated object proves to be a Worker. */
  passesContext = (_caller: unknown): boolean => false;
  private readonly world: World;
  private readonly isolate: Isolate;
  readonly client: Client;
  /** As a user of the library has it, without `keepAlive`. */
  private readonly store: StoreClient;
  private readonly carts: ReturnType<typeof replicas<Cart>>;

  constructor(world: World, place: Place) {
    const name = world.nameIsolate(place);
    const env = world.envOf(name);
    this.world = world;
    this.isolate = new Isolate(name, env, world.timeline);
    this.isolate.cf = callers[place];
    this.client = new Client(`${place}.client`, this.isolate, world.runtime, []);
    this.store = new StoreClient(new ClusterClient(), groupTarget(env, "default"));
    const carts = replicas(env.RAFT_NODE as unknown as DurableObjectNamespace<Cart>, env);
    const proof = () => this.passesContext(world.timeline.request.getStore()) && { ctx: platformContext };
    this.carts = { get: (cart, options) => carts.get(cart, { ...options, ...proof() }) };
  }

  ask(method: string, path: string, sent: Sent = {}): Promise<Answer> {
    return this.timed(async () => {
      const response = await this.client.fetch(method, path, sent);
      return { status: response.status, text: await response.text(), node: response.headers.get("x-raft-served-by") };
    });
  }

  put(key = "k", headers: Headers = {}): Promise<Answer> {
    return this.ask("PUT", `kv/${key}`, { body: "v".repeat(100), headers });
  }

  get(query = "", headers: Headers = {}): Promise<Answer> {
    return this.ask("GET", `kv/k${query}`, { headers });
  }

  /** A read with a maximum age that asks the nearest node, because its page is too long for a majority. */
  listRecent(maxAge: string, more = ""): Promise<Answer> {
    return this.ask("GET", `kv?limit=1000&consistency=stale&max_staleness=${maxAge}${more}`);
  }

  /** Calls a replicated object. The world must have `cartClass`. */
  add(id: number): Promise<Answer> {
    return this.timed(async () => {
      this.world.timeline.current = this.isolate.actor;
      const error = await this.carts.get("cart").add(id).catch(String);
      return { status: error === undefined ? 200 : 503, text: error ?? "", node: null };
    });
  }

  /** Calls so many objects at once, within the six calls of one request. Returns the errors. */
  async addToEach(count: number, callsEach = 1): Promise<string[]> {
    const { timeline } = this.world;
    timeline.current = this.isolate.actor;
    const add = (_: unknown, at: number) =>
      this.carts
        .get(`cart${at % count}`)
        .add(1)
        .catch(String);
    const outcomes = await timeline.request.run(new Invocation(), () =>
      Promise.all(Array.from({ length: count * callsEach }, add)),
    );
    return outcomes.filter((outcome) => typeof outcome === "string");
  }

  /** Makes calls within the six of one request, with an `await` between them. Returns the errors. */
  async callOften(kind: "write" | "stale read" | "put", length = 20): Promise<unknown[]> {
    const { timeline } = this.world;
    const call = {
      write: () => this.carts.get("cart0").add(1),
      "stale read": () => this.carts.get("cart0", { consistency: "stale" }).size(),
      put: () => this.store.txn(single(putOperation({ key: Uint8Array.of(107), value: Uint8Array.of(49) }))),
    }[kind];
    timeline.current = this.isolate.actor;
    const outcomes = await timeline.request.run(new Invocation(), () =>
      Promise.allSettled(Array.from({ length }, (_, at) => pause(at).then<unknown>(call))),
    );
    return outcomes.flatMap((outcome) => (outcome.status === "rejected" ? [String(outcome.reason)] : []));
  }

  /** Starts a call within the six of this request or object. Returns whether it succeeds. */
  async callFrom(caller: Invocation, cart: number, kind: "write" | "stale read"): Promise<boolean> {
    const { timeline } = this.world;
    timeline.current = this.isolate.actor;
    const stub = () => this.carts.get(`cart${cart}`, kind === "write" ? {} : { consistency: "stale" });
    const [{ status }] = await Promise.allSettled([
      timeline.request.run(caller, () => (kind === "write" ? stub().add(1) : stub().size())),
    ]);
    return status === "fulfilled";
  }

  /** Replaces a node of that object. */
  replaceNode(old: string, id: string): Promise<void> {
    this.world.timeline.current = this.isolate.actor;
    return this.carts.get("cart", { timeoutMs: 60_000 }).$admin.replaceNode(old, { id });
  }

  async watch(): Promise<Watch> {
    let onChange = (): void => {};
    const read = async (body: ReadableStream<Uint8Array> | null): Promise<void> => {
      for await (const chunk of body ?? []) if (new TextDecoder().decode(chunk).includes("event: put")) onChange();
    };
    const opened = await this.timed(async () => {
      const { status, headers, body } = await this.client.fetch("GET", "watch?key=k");
      read(body).catch(() => undefined);
      return { status, text: "", node: headers.get("x-raft-served-by") };
    });
    const changed = (): Promise<Watch | Answer> => new Promise((resolve) => (onChange = () => resolve(opened)));
    return { ...opened, next: () => this.timed(changed) };
  }

  private async timed(work: () => Promise<Omit<Answer, keyof Chain>>): Promise<Answer> {
    const sinceMs = this.world.nowMs;
    return { ...(await work()), ...this.world.timeline.chainSince(sinceMs) };
  }
}
