/** The base of ordinary classes whose objects are replicated. */

import { DurableObject } from "cloudflare:workers";
import type { Env } from "../env.ts";
import { tokensOf } from "../sql/tokens.ts";
import type { SqlRow, SqlValue } from "../state-machine.ts";
import { log } from "../node/metrics/log-lines.ts";
import { ClassMachine } from "./class-machine.ts";
import { ClassObject } from "./class-object.ts";
import { checksMethods, circumstances, nodeEnvironment } from "./deployment.ts";
import type { Effect } from "./effect.ts";
import { effectHost } from "./effect-host.ts";
import { EffectRunner } from "./effect-runner.ts";
import { requireClassNames } from "./fence.ts";
import { forwardedHeader } from "./forward.ts";
import { guardContext } from "./guarded-context.ts";
import { liveClients } from "./live-host.ts";
import type { CommandContext } from "./parts.ts";
import type { Connection } from "./presence.ts";
import { ReadCursor } from "./read-cursor.ts";
import { requireRepeatable } from "./repeatable-sql.ts";
import { replicas } from "./replicas.ts";
import {
  type Clients,
  isStorageFailure,
  type ReplicatedClass,
  type Scope,
  StorageFailure,
  tableVersionIn,
} from "./replicated-class.ts";
import { readStatement } from "./statement.ts";
import { createImports, importMethod, importPage, type TablePage } from "./table-import.ts";

/** What the static members of a subclass say. */
interface ClassOptions {
  readonly version?: number;
  readonly reads?: readonly string[];
  readonly deletes?: readonly string[];
}

interface Access extends Scope {
  /** Set when the storage has failed, even if the method caught the error. */
  failure: StorageFailure | null;
}

/** What the node needs itself, and what takes its place in a class. */
const taken = {
  fetch: "onRequest()",
  alarm: "this.schedule()",
  webSocketMessage: "onMessage()",
  webSocketClose: "this.connected()",
  webSocketError: "this.connected()",
} as const;

/**
 * Extend it, and bind your class as a Durable Object with SQLite storage. Callers reach its methods through `replicas`. The
 * leader runs a method, and every node repeats what it has written, completely or not at all.
 */
export abstract class Replicated<Environment = unknown> extends DurableObject<Environment> {
  /** The version of the tables. Raise it by one with each change of `onMigrate`. */
  static readonly version: number = 1;
  /** The methods that only read. Any node can answer them. */
  static readonly reads: readonly string[] = [];
  /** The methods that delete more than they write. An object whose storage is nearly full still runs them, and no others. */
  static readonly deletes: readonly string[] = [];

  #access: Access | null = null;
  readonly #nodeEnv: Env;
  readonly #node: ClassObject;
  readonly #effects: EffectRunner;
  readonly #clients: Clients;
  /** The real storage. */
  readonly #storage: DurableObjectStorage;
  /** A class can keep it: it always reaches the tables of the present call. */
  readonly #sql: Pick<SqlStorage, "exec"> = {
    exec: (statement, ...bindings) => {
      if (this.#access === null && localName.test(statement)) {
        return this.#storage.sql.exec(statement, ...(bindings as SqlValue[]));
      }
      // Tests and inspections read the copy of one node.
      if (this.#access === null && this.#isBuilt && this.ctx.id.name?.includes("/") === true) {
        const { writes, changesTables } = readStatement(statement);
        if (!writes && !changesTables) return this.#storage.sql.exec(statement, ...(bindings as SqlValue[]));
      }
      return execute(this.#present(), statement, bindings as SqlValue[]);
    },
  };
  /** Whether the constructor of the class has returned. */
  #isBuilt = false;

  constructor(ctx: DurableObjectState, env: Environment) {
    super(ctx, env);
    for (const [name, instead] of Object.entries(taken)) {
      if (Reflect.get(this, name) === Reflect.get(Replicated.prototype, name)) continue;
      throw new TypeError(
        `Leave out ${name}() in ${this.constructor.name}, because the node needs it. Use ${instead}.`,
      );
    }
    const own = guardContext(ctx, { sql: this.#sql, transactionSync: (work) => this.#present().attempt(work) });
    this.#storage = own.storage;
    void Promise.resolve().then(() => (this.#isBuilt = true));
    this.#nodeEnv = nodeEnvironment(ctx.id, env as object);
    this.#node = new ClassObject(ctx, this.#nodeEnv, own, (sql) => {
      createImports(sql);
      return new ClassMachine(sql, this.#asReplicatedClass());
    });
    const [group = ""] = (ctx.id.name ?? "").split("/");
    this.#effects = new EffectRunner(effectHost(this.#nodeEnv, group, () => this.#node.isLeader));
    this.#clients = liveClients(this.#nodeEnv, ctx.id.name ?? "");
  }

  /** Creates the tables of version 1. Do not change it later: use `onMigrate`. */
  protected abstract onCreate(): void;

  /** Brings the tables from one version to the next. A new node goes through all versions. */
  protected onMigrate(_from: number): void {}

  /**
   * Takes a message that a client has sent over its connection, as a call: once, in order, on all nodes. The client gets what it
   * returns or throws.
   */
  protected onMessage?(connection: Connection<never>, message: never): unknown;

  /**
   * Answers a request that a Worker has passed on with `replicas(…).get(name).fetch(request)`. It runs once, on one of the nodes
   * and outside of a call. So it can wait and call other services, and reaches the object through its second argument alone.
   *
   * @param self the object, with the type `Replica` of your class
   */
  protected onRequest?(request: Request, self: never): Response | Promise<Response>;

  /** Nodes, and this library's Worker, call it. */
  override async fetch(request: Request): Promise<Response> {
    if (!request.headers.has(forwardedHeader)) return await this.#node.fetch(request);
    if (this.onRequest === undefined) return new Response("This class has no method onRequest().", { status: 501 });
    const [group = ""] = (this.ctx.id.name ?? "").split("/");
    const namespace = this.#nodeEnv.RAFT_NODE as unknown as DurableObjectNamespace<Replicated>;
    return await this.onRequest(request, replicas(namespace, this.#nodeEnv).get(group) as never);
  }

  override async alarm(): Promise<void> {
    await this.#node.alarm();
  }

  override async webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): Promise<void> {
    await this.#node.webSocketMessage(socket, message);
  }

  override webSocketClose(socket: WebSocket): void {
    this.#node.webSocketClose(socket);
  }

  override webSocketError(socket: WebSocket): void {
    this.#node.webSocketError(socket);
  }

  /** The tables, during a call. */
  protected get sql(): Pick<SqlStorage, "exec"> {
    this.#present();
    return this.#sql;
  }

  /**
   * Runs a method of this object once at a later time, also if the object rests until then. If the method throws, it has no
   * effect and does not run again.
   *
   * @param when a time, or milliseconds from now
   * @returns an id for `unschedule`
   */
  protected schedule(when: Date | number, method: string, ...args: readonly unknown[]): number {
    const { parts, command } = this.#recording("schedule");
    this.#requireMethod(method);
    return parts.schedules.add(when, method, args, command);
  }

  /** Returns whether the method was still to run. */
  protected unschedule(id: number): boolean {
    return this.#recording("unschedule").parts.schedules.remove(id);
  }

  /**
   * Makes an effect outside of this object after the call has taken effect: a request to a URL, a message to a queue, or a
   * call of another Worker or of another replicated object. If the call throws, nothing happens. An effect can happen more
   * than once, always with the same id.
   *
   * @returns the id of the effect: the header `Idempotency-Key` of its request
   */
  protected after(effect: Effect): string {
    const { parts, command } = this.#recording("after");
    if (effect.then !== undefined) this.#requireMethod(effect.then);
    return parts.effects.add(effect, command);
  }

  /**
   * Sends a message to all clients that are connected to this topic, after the call has taken effect. They get the messages of
   * all calls in one order. If the call throws, nothing is sent.
   *
   * @param message any value that JSON can have
   */
  protected send(topic: string, message: unknown): void {
    const { parts, command } = this.#recording("send");
    parts.messages.send(topic, message, command);
  }

  /** The clients that are connected to a topic, if the Worker has connected them with `present`. */
  protected connected(topic: string): Connection[] {
    const access = this.#access;
    if (access === null) throw new Error("connected() can be used during a replicated call only.");
    return access.parts.presence.in(topic);
  }

  /**
   * The version that the tables have at present, during a call. In a deploy it stays behind `version` until every node runs the
   * new code, and it is the same on all of them. So let a method do new things from the version on that brought them.
   */
  protected get tableVersion(): number {
    const access = this.#access;
    if (access === null || access.changes === "tables") throw new Error("tableVersion is known during a call only.");
    return tableVersionIn(access);
  }

  #present(): Access {
    if (this.#access !== null) return this.#access;
    throw new Error(
      "The tables can be used in onCreate(), onMigrate() and replicated calls only: call this method through replicas().",
    );
  }

  /** What the present call can ask for. */
  #recording(name: string): Scope & { readonly command: CommandContext } {
    const access = this.#access;
    if (access?.command !== undefined) return { ...access, command: access.command };
    throw new Error(`${name}() can be used during a replicated call that may write only.`);
  }

  #requireMethod(name: string): void {
    if (!isCallable(this, name)) throw new TypeError(`This class has no method ${name}().`);
  }

  #report(event: "method_failed" | "effect_failed", details: Readonly<Record<string, string>>): void {
    const [group = "", node = ""] = (this.ctx.id.name ?? "").split("/");
    log({ event, group, node, ...details });
  }

  #asReplicatedClass(): ReplicatedClass {
    const { version = 1, reads = [], deletes = [] } = this.constructor as ClassOptions;
    return {
      version,
      isRead: (name) => reads.includes(name),
      makesRoom: (name) => deletes.includes(name),
      methodOf: (name) => {
        if (name === importMethod) return (page) => importPage(this.#recording(name).sql, page as TablePage);
        const method = isCallable(this, name) ? (this as unknown as Record<string, unknown>)[name] : undefined;
        return typeof method === "function" ? (...args) => method.apply(this, args) as unknown : undefined;
      },
      create: () => this.onCreate(),
      migrate: (from) => this.onMigrate(from),
      use: (scope, work) => {
        const access: Access = { ...scope, failure: null };
        this.#access = access;
        try {
          return work();
        } finally {
          this.#access = null;
          // Whatever the method has made of it, the other nodes have another result.
          // oxlint-disable-next-line eslint/no-unsafe-finally
          if (access.failure !== null) throw access.failure;
        }
      },
      checksMethods: checksMethods(this.#nodeEnv),
      clients: this.#clients,
      attempt: (work) => this.#storage.transactionSync(work),
      circumstances: () => circumstances(this.#nodeEnv),
      failed: (method, error) => this.#report("method_failed", { method, reason: String(error) }),
      effectGivenUp: (effect, reason) => this.#report("effect_failed", { effect, reason }),
      makeEffects: (queue) => this.#effects.look(queue),
    };
  }
}

const hooks: readonly string[] = ["constructor", "onCreate", "onMigrate", "onRequest"];

/** Whether a subclass has defined this method, and not one of the object's own classes. */
function isCallable(object: Replicated, name: string): boolean {
  if (hooks.includes(name)) return false;
  let owner: unknown = Object.getPrototypeOf(object);
  while (owner !== null && owner !== Replicated.prototype) {
    const found = Object.getOwnPropertyDescriptor(owner, name);
    if (found !== undefined) return typeof found.value === "function" && !(name in Replicated.prototype);
    owner = Object.getPrototypeOf(owner);
  }
  return false;
}

/** Returns the platform's cursor, as the class of a plain object knows it. */
function execute<Row extends SqlRow>(
  access: Access,
  statement: string,
  bindings: (SqlValue | Uint8Array)[],
): SqlStorageCursor<Row> {
  const { sql, changes } = access;
  const { writes, changesTables, returnsRows, undoesAll } = readStatement(statement);
  if (writes) requireClassNames(tokensOf(statement));
  if (changes !== "tables" && changesTables) {
    throw new Error("Tables can be changed in onCreate() and onMigrate() only, so that all nodes have the same ones.");
  }
  if (undoesAll) throw new Error("ROLLBACK would undo other calls, too. Throw an error to undo this one.");
  requireRepeatable(statement, bindings);
  const cursor = orFail(access, () => sql.exec<Row>(statement, ...bindings));
  if (changes === "nothing" && cursor.rowsWritten > 0) {
    throw new Error("This method is one of the class's reads, so it may not write.");
  }
  const found = cursor as SqlStorageCursor<Row>;
  // SQLite changes no table while rows are still to be read.
  return returnsRows || changes === "tables" ? new ReadCursor(found) : found;
}

function orFail<Result>(access: Access, work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    if (isStorageFailure(error)) access.failure = new StorageFailure(String(error), { cause: error });
    throw error;
  }
}

/** Under `wrangler dev` a subclass stores the object's name through its context, at each start (Miniflare 5, 2026-12). */
const localName = /^(?:CREATE TABLE IF NOT EXISTS|INSERT OR REPLACE INTO) __miniflare_do_name [^;]*$/;
