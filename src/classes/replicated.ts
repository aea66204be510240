/**
 * The base of classes whose objects are replicated.
 *
 * Each Durable Object of such a class is one Raft node. This file has the interface for users, and `ClassHost` does the
 * work. The constructor runs in two roles: once when the platform starts the node, where it creates the host, and again
 * for each instance on which the host runs methods.
 */

import { DurableObject } from "cloudflare:workers";
import { workerEnv } from "../support/platform/worker-runtime.ts";
import { ClassHost } from "./class-host.ts";
import { commandEngine } from "./instance/command-engine.ts";
import { type Effect, thenOf } from "./effects/effect.ts";
import { keepHandler, readsError, taken } from "./instance/class-members.ts";
import { hibernationError } from "./base/hibernation.ts";
import type { Clock, CommandContext } from "./base/parts.ts";
import { type Scope, type SetupRuns, tableVersionIn } from "./base/replicated-class.ts";
import { knowWorkerEnv } from "./sandbox/deferred-calls.ts";
import { holdWaysOut } from "./sandbox/ways-out.ts";
import type { Connection } from "./sockets/presence.ts";

// The bindings are noted when this module loads, because later the Worker or a class can have added objects of its own
// to `env`.
knowWorkerEnv(workerEnv);
holdWaysOut(workerEnv);

/**
 * Extend it, and bind your class as a Durable Object with SQLite storage. Callers reach its methods through `replicas`. The
 * leader runs a method, and every node repeats what it has written, completely or not at all.
 *
 * Fields can cache rows: a node constructs the class again whenever the rows are not those that the instance has left.
 *
 * The constructor also runs once whenever a node starts, even on a follower, and the writes of that run are not
 * stored. A follower that serves stale reads constructs the class again after each write.
 */
export abstract class Replicated<Environment = unknown> extends DurableObject<Environment> {
  /**
   * The version of the tables. Raise it by one with each change of `onMigrate`.
   * Nodes can't tell versions above 250 apart, so from there on old code must work on the new tables. If deploys overlap while
   * a node is away, calls can wait until a majority has the same code.
   */
  static readonly version: number = 1;
  /**
   * When the setup runs, which is what the constructor passes to `blockConcurrencyWhile`.
   *
   * - `"every-start"`, the default: on each instance, as in a plain object. It can load fields, and its writes must be
   *   safe to repeat.
   * - `"once-per-version"`: in a new object, and when `version` rises. It fails if it sets a field.
   */
  static readonly setupRuns: SetupRuns | undefined;
  /** The methods that only read. They can await the storage, and add no entry to the log. Any node can answer them. */
  static readonly reads: readonly string[] = [];

  readonly #host: ClassHost;

  /**
   * The object that the platform constructs only receives the platform's events. Its `ClassHost` constructs the
   * instances that run the methods.
   *
   * @hidden
   */
  constructor(ctx: DurableObjectState, env: Environment) {
    super(ctx, env);
    const host = ClassHost.of(ctx);
    const { version, setupRuns, reads: listed } = new.target;
    const reads = Array.isArray(listed) ? (listed as readonly string[]) : [];
    const construct = (): object => Reflect.construct(new.target, [ctx, env]) as object;
    const definition = { sample: this, base: Replicated.prototype, version, setupRuns, reads, construct };
    this.#host = host ?? new ClassHost(ctx, env as object, definition, () => commandEngine);
    if (host === undefined) this.#takeEvents();
    else host.adopt(ctx);
    if (![undefined, "once-per-version", "every-start"].includes(setupRuns)) {
      this.#host.validationError ??= new TypeError(
        `${new.target.name}.setupRuns must be "once-per-version" or "every-start".`,
      );
    }
    // Each object would count as migrated, and skip the step once its name is corrected.
    if (host === undefined && version > 1 && !this.#host.engine.code.defines("onMigrate")) {
      const mistyped = Object.getOwnPropertyNames(new.target.prototype).find((name) => /^onMigrat/i.test(name));
      if (mistyped !== undefined) this.#host.validationError ??= new TypeError(`Rename ${mistyped}() to onMigrate().`);
    }
    // The class sets its fields after this constructor has returned.
    const checkFields = (): void => {
      this.#host.validationError ??= readsError(this, Replicated.prototype, listed) ?? hibernationError(this);
    };
    if (host === undefined) void Promise.resolve().then(checkFields);
    // The methods would write to tables that they take for migrated.
    if (host === undefined && this.#host.engine.code.hasOnMigrate && !statesVersion(new.target)) {
      this.#host.validationError ??= new TypeError(
        `${new.target.name} has no static version, so onMigrate() never runs. ` +
          "Add `static readonly version = 2;` for its first step, or 1 if it has no step yet.",
      );
    }
  }

  /**
   * Creates the tables of version 1. Do not change it later: use `onMigrate`. By default it runs what the constructor has passed
   * to `blockConcurrencyWhile`, such as a migrator.
   *
   * This method and `onMigrate` can set the alarm and use `schedule`. To use `after` or `send`, schedule a method.
   */
  protected onCreate(): unknown {
    return this.#runCallbacks();
  }

  /**
   * Brings the tables from one version to the next. A new object goes through all versions. By default it runs what the
   * constructor has passed to `blockConcurrencyWhile` again.
   * Each step runs on a new instance, so a migrator can remember in a field that it is done.
   */
  protected onMigrate(_from: number): unknown {
    return this.#runCallbacks();
  }

  /**
   * Takes a message that a client has sent over its connection, as a call: once, in order, on all nodes. The client gets what it
   * returns or throws.
   */
  protected onMessage?(connection: Connection<never>, message: never): unknown;

  /**
   * Answers a request that a Worker has passed on with `replicas(…).get(name).fetch(request)`. It runs once, on the leader
   * and outside of a call. So it can wait and call other services, and writes through its second argument alone.
   * Its response leaves when the calls that have changed the fields are committed, and fails if they are lost.
   * A node counts as hanging after `timeoutMs`, and at least 10 s. Without a majority, the nearest node gets the request after
   * about 10 s. Reading `ctx.storage.sql` here during an uncommitted call drops the instance. WebSockets that this method has
   * accepted close with 1012 when the instance is dropped.
   *
   * If the node hangs, the stub repeats only a GET or HEAD request. A request that fails may still have taken effect.
   *
   * @param self the object, with the type `Replica` of your class
   */
  protected onRequest?(request: Request, self: never): Response | Promise<Response>;

  /** Nodes, and this library's Worker, call it. @hidden */
  override async fetch(request: Request): Promise<Response> {
    return await this.#host.fetch(request);
  }

  /** Define it to use `ctx.storage.setAlarm`. It then runs as a call, on one node. */
  override alarm(info?: AlarmInvocationInfo): void | Promise<void> {
    return this.#host.access.isClassCode ? Promise.resolve() : this.#host.node.alarm(info);
  }

  /** @hidden */
  override async webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): Promise<void> {
    await this.#host.node.webSocketMessage(socket, message);
  }

  /** @hidden */
  override webSocketClose(socket: WebSocket): void {
    this.#host.node.webSocketClose(socket);
  }

  /** @hidden */
  override webSocketError(socket: WebSocket): void {
    this.#host.node.webSocketError(socket);
  }

  /** The tables, during a call. */
  protected get sql(): Pick<SqlStorage, "exec" | "databaseSize"> {
    this.#host.access.storage();
    return this.#host.sql;
  }

  /** Constructors of plain objects often set it to `ctx.storage.sql`, which it is, or to a wrapper of their own. */
  protected set sql(value: Pick<SqlStorage, "exec" | "databaseSize">) {
    if (value !== this.#host.sql) Object.defineProperty(this, "sql", { value, writable: true, configurable: true });
  }

  /**
   * Runs a method of this object at a later time, even if the object is idle until then. If the method throws or is
   * missing, it has no effect and is retried with backoff, until it returns or `unschedule` cancels it. Later schedules can
   * overtake it. If it outlasts an election, calls wait until each node has run it.
   *
   * If a scheduled method or the alarm crashes its node by exceeding Cloudflare's memory or CPU limit, the nodes pause
   * both for 30 seconds to 10 minutes.
   *
   * @param when a time, or milliseconds from now
   * @returns an id for `unschedule`
   */
  protected schedule(when: Date | number, method: string, ...args: readonly unknown[]): number {
    const planning = this.#planning("schedule");
    this.#requireMethod(method);
    return planning?.parts.schedules.add(when, method, args, planning.clock) ?? 0;
  }

  /** Cancels a method that `schedule` has planned. Returns false if it has already succeeded or was cancelled. */
  protected unschedule(id: number): boolean {
    return this.#planning("unschedule")?.parts.schedules.remove(id) ?? false;
  }

  /**
   * Makes an effect outside of this object after the call has taken effect: a request to a URL, a message to a queue, or a
   * call of another Worker, a replicated object, a state machine or the store. If the call throws, nothing happens. The last
   * three take effect once. The others can happen more than once, always with the same id.
   *
   * @returns the id of the effect: the header `Idempotency-Key` of its request
   */
  protected after(effect: Effect): string {
    const { parts, command } = this.#recording("after");
    const then = thenOf(effect);
    if (then !== undefined) this.#requireMethod(then[0]);
    this.#host.bindings.require(effect);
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
    return this.#host.access.present("connected()").parts.presence.in(topic);
  }

  /**
   * The version that the tables have at present, during a call. It can be ahead of `version` after a rollback of your
   * code.
   */
  protected get tableVersion(): number {
    const access = this.#host.access.present("tableVersion");
    if (access.changes === "tables") throw new Error("tableVersion is only known during a call.");
    return tableVersionIn(access);
  }

  /** The platform's events belong to the node, whatever methods the class has. */
  #takeEvents(): void {
    const host = this.#host;
    for (const name of ["alarm", ...(Object.keys(taken) as (keyof typeof taken)[])] as const) {
      const validationError = (): Error =>
        new TypeError(
          name === "alarm"
            ? `Define alarm() as a method of ${this.constructor.name}. A field would take the alarm of the node.`
            : `Leave out ${name}() in ${this.constructor.name}, because the node needs it. Use ${taken[name]}.`,
        );
      if (name !== "alarm" && host.engine.code.defines(name)) host.validationError ??= validationError();
      keepHandler(this, name, Reflect.get(Replicated.prototype, name), () => {
        host.validationError ??= validationError();
        // No call would reach the node.
        if (name === "fetch") {
          void host.own.blockConcurrencyWhile(() => Promise.reject(validationError())).catch(() => undefined);
        }
      });
    }
  }

  #runCallbacks(): Promise<void> | undefined {
    const { instance } = this.#host.access.present();
    return instance.callbacks.length > 0 ? instance.runCallbacks() : undefined;
  }

  /** What the present call can ask for. */
  #recording(name: string): Pick<Scope, "parts"> & { readonly command: CommandContext } {
    const { parts, command, changes } = this.#host.access.present(`${name}()`);
    if (command !== undefined) return { parts, command };
    const advice = changes === "tables" ? " In onCreate() or onMigrate(), schedule a method that uses it." : "";
    return this.#host.access.refuse(`${name}() can only be used during a replicated call that may write.${advice}`);
  }

  /** The same for schedules, which a migration and a setup can have too. Undefined where a setup's writes are skipped. */
  #planning(name: string): (Pick<Scope, "parts"> & { readonly clock: Clock }) | undefined {
    const { parts, clock, mayWrite } = this.#host.access.present(`${name}()`);
    return mayWrite() ? { parts, clock: clock ?? this.#recording(name).command } : undefined;
  }

  #requireMethod(name: unknown): void {
    if (typeof name !== "string") throw new TypeError("The name of a method must be a string.");
    if (!this.#host.engine.code.isCallable(name)) throw new TypeError(`This class has no method ${name}().`);
  }
}

function statesVersion(target: object): boolean {
  if (target === Replicated) return false;
  return Object.hasOwn(target, "version") || statesVersion(Object.getPrototypeOf(target) as object);
}
