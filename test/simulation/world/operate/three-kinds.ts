/** A Worker with the store, a replicated class, a state machine and a plain class, and its operator. */

import { vi } from "vitest";
import { createApp } from "../../../../src/deployment/app.ts";
import { exitCodeOf, messageOf } from "../../../../src/tools/cli/exit.ts";
import { createProgram } from "../../../../src/tools/cli/program.ts";
import { Output } from "../../../../src/tools/cli/terminal/output.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import { exactlyOnce, KeyValueNode, raftGroup, replicas, Replicated } from "../../../../src/index.ts";
import { env as workerEnv } from "../../fuzz/durable-object.ts";
import { Invocation } from "../../system/invocation.ts";
import type { StoredObject } from "../../system/object.ts";
import { Actor } from "../../system/timeline.ts";
import { decode, journal, type NodeClass, nodeClassOf } from "../machines/scene.ts";
import { play, usualSettings, World } from "../world.ts";

class Room extends Replicated {
  override onCreate(): void {
    this.sql.exec("CREATE TABLE journal (number INTEGER PRIMARY KEY, text TEXT)");
  }

  say(text: string): void {
    this.sql.exec("INSERT INTO journal (text) VALUES (?)", text);
  }

  count(): number {
    return this.sql.exec("SELECT 1 FROM journal").toArray().length;
  }
}

const classes = {
  RAFT_NODE: KeyValueNode,
  ROOM: Room as unknown as NodeClass,
  BOOK: nodeClassOf((sql) => exactlyOnce(sql, journal(sql))),
  PLAIN: Object as unknown as NodeClass,
};
type Binding = keyof typeof classes;

/** The key of an object among those of all bindings. */
const keyOf = (binding: string, name: string): string => (binding === "RAFT_NODE" ? name : `${binding}:${name}`);

function idOf(key: string): object {
  return {
    name: key.replace(/^\w+:/, ""),
    toString: () => key,
    equals: (other: DurableObjectId) => other.toString() === key,
  };
}

/** The product recognizes a binding by the name of this class. */
class DurableObjectNamespace {
  readonly #binding: string;
  readonly #all: Env["RAFT_NODE"];

  constructor(binding: string, all: Env["RAFT_NODE"]) {
    [this.#binding, this.#all] = [binding, all];
  }

  getByName(name: string, options?: DurableObjectNamespaceGetDurableObjectOptions): object {
    return this.#all.getByName(keyOf(this.#binding, name), options);
  }

  idFromName(name: string): object {
    return idOf(keyOf(this.#binding, name));
  }

  idFromString(key: string): object {
    // The platform signs its ids, so the hash of a name is not one.
    if (/^[\da-f]{64}$/.test(key)) throw new TypeError("Durable Object ID is not valid for this namespace.");
    return this.idFromName(key.replace(/^\w+:/, ""));
  }
}

export interface Outcome {
  readonly code: number;
  /** Standard output, then the notes, then the error. */
  readonly text: string;
}

export class ThreeKinds extends World {
  /** Whether `RAFT_NODE` has the state machine in place of the store, as 0.9.0 required. */
  hasMachineAsStore = false;
  readonly #bindings: readonly Binding[];
  readonly #actor = new Actor(this.nameIsolate("@weur"));
  readonly #application: Record<Binding, never>;

  constructor(bindings: readonly Binding[], vars: object) {
    const layout = { regions: ["weur", "enam", "eeur"] } as const;
    const own = { API_TOKEN: "root", RAFT_REPAIR: undefined, RAFT_ACCESS: undefined, ...vars };
    super({ ...usualSettings, layout, vars: own, mayDiffer: true });
    this.timeline.isTracing = false;
    this.#bindings = bindings;
    this.#application = this.envOf(this.#actor.name) as never;
    Object.assign(workerEnv, this.envOf(this.nameIsolate("@weur")));
  }

  override close(): void {
    for (const name of Object.keys(workerEnv)) Reflect.deleteProperty(workerEnv, name);
    super.close();
  }

  override envOf(from: string): Env {
    const { RAFT_NODE: all, ...vars } = super.envOf(from);
    const bound = this.#bindings.map((binding) => [binding, new DurableObjectNamespace(binding, all)]);
    return { ...vars, ...Object.fromEntries(bound) } as Env;
  }

  /** A node of a group whose name needs no hash, such as `shop` or `BOOK/acme`. */
  node(group: string, id: string): StoredObject {
    return this.object(`${group.replace("/", ":")}/${id}`);
  }

  /** Adds a key or a row, as the application does. */
  async write(group: string, text: string): Promise<void> {
    const [env, name] = [this.#application, group.slice(5)];
    if (group.startsWith("ROOM/")) await this.#request(() => replicas<Room>(env.ROOM, env).get(name).say(text));
    else if (group.startsWith("BOOK/")) await this.#request(() => raftGroup(env.BOOK, name, { env }).propose(text));
    else if (this.hasMachineAsStore) await this.#request(() => raftGroup(env.RAFT_NODE, group, { env }).propose(text));
    else {
      const { status, text: body } = await this.ask("weur", "PUT", `groups/${group}/kv/${text}`, { body: text });
      if (status >= 300) throw new Error(body);
    }
  }

  /** The number of keys or rows. */
  async count(group: string): Promise<number> {
    const [env, name] = [this.#application, group.slice(5)];
    if (group.startsWith("ROOM/")) return await this.#request(() => replicas<Room>(env.ROOM, env).get(name).count());
    if (group.startsWith("BOOK/")) {
      return Number(decode(await this.#request(() => raftGroup(env.BOOK, name, { env }).query())));
    }
    return ((await this.ask("weur", "GET", `groups/${group}/kv`)).json as { items: unknown[] }).items.length;
  }

  /** Runs raftctl against a new isolate, which has called no group. */
  async raftctl(group: string | undefined, line: string, token = "root"): Promise<Outcome> {
    const [app, env] = [createApp(), this.envOf(this.#actor.name)];
    using _ = vi
      .spyOn(globalThis, "fetch")
      .mockImplementation((url, init) => this.#request(async () => await app.fetch(new Request(url, init), env)));
    using write = vi.spyOn(Output.prototype, "write").mockResolvedValue();
    using note = vi.spyOn(Output.prototype, "note").mockReturnValue();
    const words = [
      "--url",
      "http://localhost",
      "--token",
      token,
      ...(group === undefined ? [] : ["--group", group]),
      ...line.split(" "),
    ];
    const [code, message] = await this.#request(() => createProgram().parseAsync(words, { from: "user" })).then(
      () => [0, ""] as const,
      (error: unknown) => [exitCodeOf(error), messageOf(error)] as const,
    );
    return {
      code,
      text: [...[...write.mock.calls, ...note.mock.calls].map(([text]) => String(text)), message].join("\n"),
    };
  }

  /** The objects that have a table. */
  stored(): string[] {
    const hasTable = ({ sql }: StoredObject): boolean => sql.exec("SELECT 1 FROM sqlite_schema").toArray().length > 0;
    return [...this.objects.values()].filter(hasTable).map(({ name }) => name);
  }

  protected override create(key: string): StoredObject {
    const object = super.create(key);
    const binding = (/^(\w+):/.exec(key)?.[1] ?? (this.hasMachineAsStore ? "BOOK" : "RAFT_NODE")) as Binding;
    const nodeClass = new Proxy(classes[binding], {
      construct: (Class, [ctx, env]: [DurableObjectState, Env]) =>
        new Class(Object.assign(ctx, { id: idOf(key) }), env),
    });
    // A node ends itself after an exception.
    return Object.assign(object, { nodeClass, onAbort: () => object.crash() });
  }

  #request<Result>(work: () => Promise<Result>): Promise<Result> {
    this.timeline.current = this.#actor;
    return this.timeline.request.run(new Invocation(), work);
  }
}

export function inWorker(
  scene: (worker: ThreeKinds) => Promise<void>,
  bindings: readonly Binding[] = ["RAFT_NODE", "ROOM", "BOOK", "PLAIN"],
  vars: object = {},
): Promise<void> {
  return play(new ThreeKinds(bindings, vars), scene);
}
