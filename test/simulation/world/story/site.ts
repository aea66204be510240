/** One deployment of the story: a store and two replicated classes, whose parts run a release or today's code. */

import { hash } from "node:crypto";
import type { Command } from "commander";
import { createApp } from "../../../../src/deployment/app.ts";
import { exitCodeOf } from "../../../../src/tools/cli/exit.ts";
import { createProgram } from "../../../../src/tools/cli/program.ts";
import { connect, type ConnectOptions, type RaftClient } from "../../../../src/client/index.ts";
import { type Layout, presets } from "../../../../src/tools/config/defaults.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import { type Replica, replicas, replicate, Replicated } from "../../../../src/index.ts";
import { KeyValueNode } from "../../../../src/store/node.ts";
import { type PrivateKind, privateKindOf, privateRoot } from "../../../../src/store/model/private-keys.ts";
import { latin1FromBytes } from "../../../../src/store/model/key-text.ts";
import { loadClient, loadRelease, loadReplicated, previousRelease } from "../../../releases/nodes.ts";
import { exchange } from "../../system/exchange.ts";
import { Invocation } from "../../system/invocation.ts";
import { Isolate } from "../../system/isolate.ts";
import { maxDeferralMs, type StoredObject } from "../../system/object.ts";
import { ObjectSocket } from "../../system/socket.ts";
import { Actor } from "../../system/timeline.ts";
import { activeObjects } from "../rest.ts";
import { usualSettings, World } from "../world.ts";
import { SimulatedProcess } from "./process.ts";
import { type Binding, bindings, classesOn, type Room, roomOf } from "./rooms.ts";

export type Strategy = "deferred" | "immediate";

export interface Code {
  readonly connect: typeof connect;
  readonly replicas: typeof replicas;
  readonly app: () => ReturnType<typeof createApp>;
  readonly nodeClass: typeof KeyValueNode;
  readonly classes: Record<Binding, unknown>;
}

export const presentCode: Code = {
  connect,
  replicas,
  app: createApp,
  nodeClass: KeyValueNode,
  classes: classesOn({ Replicated, replicate }),
};

/** @param name gives a Worker with memory of its own */
export async function loadFormerCode(
  name: string,
  commit: "524590e7" | typeof previousRelease = previousRelease,
): Promise<Code> {
  const [worker, client, library] = await Promise.all([
    loadRelease(commit, name),
    loadClient(commit),
    loadReplicated(commit),
  ]);
  return {
    connect: client.connect,
    replicas: library.replicas,
    app: () => worker.default,
    nodeClass: worker.KeyValueNode,
    classes: classesOn(library),
  };
}

/** A deploy reaches them at different times. */
export const parts = ["clients", "worker", "nodes"] as const;
type Part = (typeof parts)[number];

/** What the story has used of the product, in all its deployments. */
export class Usage {
  readonly methods = new Set<string>();
  /** Each command of raftctl, and the options of those that back up and restore. */
  readonly commands = new Set<string>();
  readonly kinds = new Set<PrivateKind>();
  /** The keys below `_raft/` that have no kind. */
  readonly strayKeys: string[] = [];
}

interface SiteSettings {
  readonly seed: number;
  readonly name: string;
  readonly code: Code;
  readonly bucket: R2Bucket;
  readonly usage: Usage;
  readonly isClosed: boolean;
  readonly layout?: Layout;
  /** The `RAFT_FORMAT` for the code of 0.9.0. */
  readonly format?: string;
}

const url = "http://localhost";
const rootToken = "root";

export class Site extends World {
  readonly name: string;
  /** The code of each part, once its deploy is complete. */
  readonly code: Record<Part, Code>;
  private startingNodes: Code;
  private readonly usage: Usage;
  /** The binding of each object that belongs to a class. */
  private readonly classNodes = new Map<string, Binding>();
  /** Tenants and the operator call from here. */
  private readonly office = new Actor("@weur.office");
  /** The commands that are running. */
  private readonly processes = new Set<SimulatedProcess>();
  private serving: { readonly isolate: Isolate; readonly env: Env };

  constructor({ seed, name, code, bucket, usage, isClosed, format, layout = presets.europe }: SiteSettings) {
    const plan = { groups: ["*"], classes: bindings };
    const vars = {
      API_TOKEN: rootToken,
      RAFT_BACKUPS: bucket,
      RAFT_BACKUP_PLAN: plan,
      ...(isClosed && { RAFT_MAINTENANCE: "all" }),
      ...(format !== undefined && { RAFT_FORMAT: format }),
    };
    super({ ...usualSettings, seed, layout, vars });
    this.timeline.isTracing = false;
    Object.assign(globalThis, { WebSocket: ObjectSocket });
    [this.name, this.usage] = [name, usage];
    this.code = { clients: code, worker: code, nodes: code };
    this.startingNodes = code;
    this.serving = this.startWorker();
  }

  override envOf(from: string): Env {
    const namespaces = (["RAFT_NODE", ...bindings] as const).map(
      (binding) => [binding, super.envOf(from).RAFT_NODE] as const,
    );
    // The ids of a namespace tell one deployment from another, and an object finds its binding by them.
    for (const [binding, namespace] of namespaces) {
      const getByName = namespace.getByName.bind(namespace);
      namespace.getByName = (name, options) => {
        // All bindings share one set of names here, and the monitor must stay that of the store.
        if (binding !== "RAFT_NODE" && !name.startsWith("_system/")) this.classNodes.set(name, binding);
        return getByName(name, options);
      };
      const idFromName = namespace.idFromName.bind(namespace);
      const textOf = (name: string): string => hash("sha256", `${this.name} ${binding} ${name}`);
      const isOwn = (name: string): boolean => (this.classNodes.get(name) ?? "RAFT_NODE") === binding;
      namespace.idFromName = (name) =>
        Object.assign(
          idFromName(name),
          !isOwn(name) && { equals: () => false },
          !/\/\w+$/.test(name) && { toString: () => textOf(name) },
        );
    }
    return { ...super.envOf(from), ...Object.fromEntries(namespaces) };
  }

  /** Deploys code to one part, and waits until no earlier code can run there. */
  async install(part: Part, code: Code, strategy: Strategy): Promise<void> {
    if (part === "nodes") {
      this.startingNodes = code;
      for (const object of this.objects.values()) object.nodeClass = this.classOf(object.name);
      await (strategy === "deferred" ? this.update(strategy) : this.deploy(3000));
    }
    this.code[part] = code;
    if (part === "worker") this.serving = this.startWorker();
  }

  /** Deploys `RAFT_MAINTENANCE`, and waits until each object has it. */
  async setMaintenance(value: "all" | "true" | "false", strategy: Strategy): Promise<void> {
    this.variables["RAFT_MAINTENANCE"] = value;
    this.serving = this.startWorker();
    await this.update(strategy);
  }

  /** The objects that do not come to rest. A room keeps its guest's WebSocket. */
  activeObjects(): Promise<string[]> {
    return activeObjects(this, (name) => this.classNodes.has(name));
  }

  connect(options: ConnectOptions): RaftClient {
    return this.recording(this.code.clients.connect({ ...options, url, fetch: (to, init) => this.fetch(to, init) }));
  }

  /** Calls a room from a request to the Worker. */
  room<Result>(binding: Binding, call: (room: Replica<Room>) => Promise<Result>): Promise<Result> {
    const { isolate, env } = this.serving;
    const namespace = Reflect.get(env, binding) as DurableObjectNamespace<Room>;
    this.timeline.current = isolate.actor;
    return this.timeline.request.run(new Invocation(), () =>
      call(this.code.worker.replicas<Room>(namespace, env).get(roomOf(binding))),
    );
  }

  /** Lets an object wait for work of the office. It continues as its own actor, or it would outlive its restart. */
  callOffice(work: () => Promise<void>): Promise<void> {
    const [{ timeline }, caller] = [this, this.timeline.current];
    return new Promise((resolve) => {
      timeline.after(1, this.office, () => {
        const done = work();
        const reply = (): void => timeline.after(1, caller, () => resolve(done));
        done.then(reply, reply);
      });
    });
  }

  /**
   * Runs a command with `API_TOKEN`, and returns what it has printed. Throws unless it exits with 0.
   *
   * @param line its words, or a text with spaces between them
   * @param beforeRequest each request of the command waits for it
   */
  async raftctl(line: string | readonly string[], beforeRequest?: () => Promise<unknown>): Promise<string> {
    const words = typeof line === "string" ? line.split(" ") : line;
    const running = new SimulatedProcess({
      sleep: (durationMs) => this.sleep(durationMs),
      fetch: async (to, init) => {
        if (beforeRequest) await beforeRequest();
        return await this.fetch(to, init);
      },
    });
    using _ = this.waitingForFiles();
    const program = createProgram().hook("preAction", (__, command) => this.record(command));
    this.processes.add(running);
    try {
      await running.run(() => program.parseAsync([...words, "--url", url, "--token", rootToken], { from: "user" }));
      return running.said;
    } catch (error) {
      const message = `raftctl ${words.join(" ")} exits with ${exitCodeOf(error)}: ${String(error)}\n${running.said}`;
      throw new Error(message, { cause: error });
    } finally {
      this.processes.delete(running);
    }
  }

  /** Interrupts the commands that are running. */
  pressControlC(): void {
    for (const running of this.processes) running.interrupt();
  }

  override close(): void {
    for (const running of this.processes) running.end();
    const statement = "SELECT key, length(value) AS bytes FROM kv_revisions WHERE version > 0";
    for (const { name, sql } of this.objects.values()) {
      const hasKeys =
        this.classNodes.get(name) === undefined &&
        sql.exec("SELECT 1 FROM sqlite_schema WHERE name = 'kv_revisions'").toArray().length > 0;
      for (const row of hasKeys ? sql.exec<{ key: ArrayBuffer; bytes: number }>(statement).toArray() : []) {
        const key = latin1FromBytes(row.key);
        const kind = privateKindOf({ key, valueBytes: row.bytes });
        if (kind !== undefined) this.usage.kinds.add(kind);
        else if (key.startsWith(privateRoot)) this.usage.strayKeys.push(key);
      }
    }
    super.close();
  }

  protected override create(name: string): StoredObject {
    return Object.assign(super.create(name), { nodeClass: this.classOf(name) });
  }

  private classOf(name: string): typeof KeyValueNode {
    const [{ classes, nodeClass }, binding] = [this.startingNodes, this.classNodes.get(name)];
    return binding === undefined ? nodeClass : (classes[binding] as typeof KeyValueNode);
  }

  private async update(strategy: Strategy): Promise<void> {
    this.updateObjects(strategy);
    await this.sleep(strategy === "deferred" ? maxDeferralMs + 1000 : 1000);
  }

  private startWorker(): Site["serving"] {
    const name = this.nameIsolate("@weur");
    const env = this.envOf(name);
    return { isolate: new Isolate(name, env, this.timeline, this.code.worker.app()), env };
  }

  async fetch(
    to: string,
    { method = "GET", headers = {}, body = null, signal = null }: RequestInit,
  ): Promise<Response> {
    // The client then watches over a stream of events. A virtual socket has another interface than a real one.
    if (new Headers(headers).has("upgrade")) throw new Error("no WebSocket");
    const bytes = new Uint8Array(await new Response(body).arrayBuffer());
    const sent = { ...Object.fromEntries(new Headers(headers)), "content-length": String(bytes.length) };
    const call = { from: this.office.name, callee: this.serving.isolate, what: method, url: to };
    this.timeline.current = this.office;
    const response = (await exchange(this.runtime, {
      ...call,
      init: { method, headers: sent, body: bytes, signal },
    })) as unknown as Response;
    if (!to.includes("/watch?") || !response.ok) return response;
    const stream = response.body?.pipeThrough(new TransformStream(), signal ? { signal } : {});
    return new Response(stream, { headers: Object.fromEntries(response.headers) });
  }

  /** raftctl reads and writes real files. Virtual time stands meanwhile, or a timeout would pass in an instant. */
  private waitingForFiles(): Disposable {
    const { timeline } = this;
    const { beforeEvent } = timeline;
    const wait = (): void => {
      const isBusy = process
        .getActiveResourcesInfo()
        .some((name) => /^(?:FSReq|CloseReq|FileHandleCloseReq)/.test(name));
      if (isBusy) timeline.after(0, timeline.self, () => {});
    };
    timeline.beforeEvent = () => timeline.afterEvent(wait);
    timeline.afterEvent(wait);
    timeline.after(0, timeline.self, () => {});
    return { [Symbol.dispose]: () => void (timeline.beforeEvent = beforeEvent) };
  }

  private record(command: Command): void {
    const name = (command.parent?.parent === null ? command : command.parent)?.name() ?? "";
    this.usage.commands.add(name);
    const given = command.options.filter((option) => command.getOptionValueSource(option.attributeName()) === "cli");
    if (command.name() === name) for (const { long } of given) this.usage.commands.add(`${name} ${long}`);
  }

  private recording(client: RaftClient): RaftClient {
    const get = (_: unknown, name: string): unknown => {
      const member: unknown = Reflect.get(client, name);
      if (typeof member !== "function") return member;
      this.usage.methods.add(name);
      return name === "partition" ? (tenant: string) => this.recording(client.partition(tenant)) : member.bind(client);
    };
    return new Proxy<RaftClient>(client, { get });
  }
}
