/** A Worker without a bucket, whose books are replicated objects, state machines or groups of the store. */

import { createApp } from "../../../../src/deployment/app.ts";
import type { DeploymentHealth, RegisteredGroupPage } from "../../../../src/client/index.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import { exactlyOnce, raftGroup, replicas, Replicated } from "../../../../src/index.ts";
import { scheduled } from "../../../../src/deployment/scheduled.ts";
import { Invocation } from "../../system/invocation.ts";
import { Actor } from "../../system/timeline.ts";
import { KeyValueNode } from "../../../../src/store/node.ts";
import { encode, type NodeClass, nodeClassOf } from "../machines/scene.ts";
import { placesOf } from "../map.ts";
import { usualSettings, World } from "../world.ts";

export const registry = "_system/_monitor";
export type Kind = "object" | "machine" | "store";
export type Release = "sound" | "failing migration" | "failing setup" | "failing apply" | "failing work";

function bookClass(release: Release) {
  return class Book extends Replicated {
    static override readonly version = release === "failing migration" ? 2 : 1;

    constructor(...args: ConstructorParameters<typeof Replicated>) {
      super(...args);
      if (release === "failing setup") void this.ctx.blockConcurrencyWhile(() => Promise.reject(new Error("orderz")));
    }

    override onCreate(): void {
      this.sql.exec("CREATE TABLE orders (text)");
    }

    override onMigrate(): void {
      this.sql.exec("ALTER TABLE orderz ADD COLUMN fee");
    }

    place(text: string): void {
      if (text === "invalid") throw new Error("This order is invalid.");
      if (text === "schedule") this.schedule(1000, "remind");
      if (text === "alarm") void this.ctx.storage.setAlarm(Date.now() + 1000);
      if (text === "effect") this.after({ fetch: "https://pay.invalid/charges", method: "POST" });
      if (text === "clear") this.sql.exec("DELETE FROM orders");
      else this.sql.exec("INSERT INTO orders VALUES (?)", text);
    }

    remind(): void {
      if (release === "failing work") throw new Error("The reminder has no address.");
    }

    override alarm(): void {
      this.remind();
    }
  };
}

function codeOf(kind: Kind, release: Release): NodeClass {
  if (kind === "store") return KeyValueNode;
  if (kind === "object") return bookClass(release) as never;
  return nodeClassOf((sql) => {
    sql.exec("CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, text)");
    if (release === "failing migration" || release === "failing setup") sql.exec("ALTER TABLE orderz ADD COLUMN fee");
    const place = (index: number, text: string): Uint8Array => {
      if (text === "invalid") throw new Error("This order is invalid.");
      if (text === "poison" && release === "failing apply") sql.exec("SELECT 'poison'");
      if (text === "clear") sql.exec("DELETE FROM orders");
      else sql.exec("INSERT INTO orders VALUES (?, ?)", index, text);
      return encode("");
    };
    return exactlyOnce(sql, {
      tables: ["orders"],
      apply: (commands) => commands.map(({ index, command }) => place(index, new TextDecoder().decode(command))),
      query: () => encode(""),
    });
  });
}

/** Each request runs in a new isolate, and passes no `ctx`. */
export class Books extends World {
  readonly kind: Kind;
  readonly bindingName: string;
  /** The callees of all calls since the last look. */
  readonly callees: string[] = [];
  /** Returns the error with which a call fails before it reaches its object. */
  refuse: (callee: string) => Error | undefined = () => undefined;
  /** Further bindings of the Worker's isolates. */
  others: object = {};

  constructor(kind: Kind, { seed = 1, vars = {}, binding = "BOOK", mayDiffer = false } = {}) {
    super({ ...usualSettings, seed, nodeClass: codeOf(kind, "sound"), vars, mayDiffer });
    this.timeline.isTracing = false;
    [this.kind, this.bindingName] = [kind, kind === "store" ? "RAFT_NODE" : binding];
  }

  override envOf(from: string): Env {
    const { RAFT_NODE: nodes, ...vars } = super.envOf(from);
    const getByName = nodes.getByName.bind(nodes);
    nodes.getByName = (name, options) => {
      this.callees.push(name);
      const error = this.refuse(name);
      return error === undefined ? getByName(name, options) : ({ fetch: () => Promise.reject(error) } as never);
    };
    // The simulated ids do not let a node find its own binding.
    const own = this.kind === "machine" && from.includes("/") && { RAFT_NODE: nodes };
    return { ...vars, ...own, [this.bindingName]: nodes } as unknown as Env;
  }

  request<Result>(work: (env: Env, books: DurableObjectNamespace) => Promise<Result>): Promise<Result> {
    const actor = new Actor(this.nameIsolate(placesOf("A")[0]));
    const env = { ...this.envOf(actor.name), ...this.others };
    this.timeline.current = actor;
    return this.timeline.request.run(new Invocation(), work, env, Reflect.get(env, this.bindingName) as never);
  }

  /** Returns whether the call has succeeded. */
  place(name: string, text = "order"): Promise<boolean> {
    if (this.kind === "store") {
      const key = `order-${this.random.next()}`;
      const [path, init] =
        text === "clear" ? ["?prefix=o", { method: "DELETE" }] : [`/${key}`, { method: "PUT", body: text }];
      return this.get(`/v1/groups/${name}/kv${path}`, init).then(({ status }) => status < 300);
    }
    return this.request((env, books): Promise<unknown> => {
      if (this.kind === "machine") return raftGroup(books, name, { env }).propose(text);
      type Book = InstanceType<ReturnType<typeof bookClass>>;
      return replicas(books as DurableObjectNamespace<Book>, env)
        .get(name)
        .place(text);
    }).then(
      () => true,
      () => false,
    );
  }

  /** @param objects those that get the code. Default: all */
  release(release: Release, objects = [...this.objects.keys()]): void {
    this.nodeClass = codeOf(this.kind, release);
    for (const name of objects) Object.assign(this.object(name), { nodeClass: this.nodeClass }).restart();
  }

  stop(...objects: string[]): void {
    for (const name of objects) Object.assign(this.object(name), { isDown: true, alarmLagMs: 30_000 }).crash();
  }

  get(path: string, init?: RequestInit): Promise<{ readonly status: number; readonly text: string }> {
    return this.request(async (env) => {
      const response = await createApp().fetch(new Request(`http://localhost${path}`, init), env);
      return { status: response.status, text: await response.text() };
    });
  }

  post(path: string, body: object): ReturnType<Books["get"]> {
    return this.get(path, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    });
  }

  async health(query = ""): Promise<DeploymentHealth> {
    return JSON.parse((await this.get(`/v1/deployment/health${query}`)).text) as DeploymentHealth;
  }

  async list(query = ""): Promise<RegisteredGroupPage> {
    return JSON.parse((await this.get(`/v1/deployment/groups${query}`)).text) as RegisteredGroupPage;
  }

  /** Such as "BOOK/acme no_majority". */
  async findings(): Promise<string[]> {
    return (await this.health()).findings.map(({ group, code }) => `${group ?? "deployment"} ${code}`).toSorted();
  }

  runCron(): Promise<void> {
    return this.request(async (env) => await scheduled({} as never, env, {} as never));
  }
}
