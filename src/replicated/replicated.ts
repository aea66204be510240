/** The base of classes whose objects are replicated. */

import { DurableObject, env as workerEnv } from "cloudflare:workers";
import type { Env } from "../env.ts";
import type { SqlValue } from "../state-machine.ts";
import { log } from "../node/metrics/log-lines.ts";
import { hasTable } from "../sql/definitions.ts";
import { nextEvent } from "../support/observed.ts";
import { hasAsyncCode, loadAsyncNote, noteAsyncCode, storeAsyncNote } from "./sandbox/async-code.ts";
import { ClassMachine } from "./machine/class-machine.ts";
import { isAsync, isCallable, keepHandler, taken } from "./instance/class-members.ts";
import { ClassObject } from "./class-object.ts";
import { classStorage } from "./instance/class-storage.ts";
import { ConstructorSetup } from "./instance/constructor-setup.ts";
import {
  afterCall,
  deferCalls,
  knowWorkerEnv,
  real,
  replaceBindings,
  shutOutLateCode,
  watchLateCode,
} from "./sandbox/deferred-calls.ts";
import { checksMethods, circumstances, nodeEnvironment } from "./deployment.ts";
import type { Effect } from "./effects/effect.ts";
import { LeaderCheck, leaderCheckUrl } from "./caller/leader-check.ts";
import { groupTarget } from "../cluster/target.ts";
import { LeftCalls } from "./sandbox/deferred-call-queue.ts";
import { loopBreaker } from "./sandbox/loop-breaker.ts";
import { effectHost } from "./effects/effect-host.ts";
import { EffectRunner } from "./effects/effect-runner.ts";
import { forwardedHeader } from "./caller/forward.ts";
import { guardContext } from "./instance/guarded-context.ts";
import { isInRun, presentState, runAs } from "./sandbox/late-code.ts";
import { liveClients } from "./sockets/live-host.ts";
import type { CommandContext } from "./machine/parts.ts";
import type { Connection } from "./sockets/presence.ts";
import {
  type Clients,
  type Code,
  type Instance,
  type ReplicatedClass,
  type Scope,
  tableVersionIn,
} from "./machine/replicated-class.ts";
import { alarmMethod } from "./machine/schedules.ts";
import { stubOf } from "./caller/stub.ts";
import { refuseStatistics } from "./tables/fence.ts";
import { readStatements } from "./tables/statement.ts";
import { quiet } from "./machine/steps.ts";
import { thrownText } from "./sandbox/thrown-text.ts";
import { inTurn } from "./sandbox/turns.ts";
import { actsBeforeSuper, UnguardedWrites } from "./instance/unguarded-writes.ts";

/** What the static members of a subclass say. */
interface ClassOptions {
  readonly version?: number;
  readonly reads?: readonly string[];
  readonly deletes?: readonly string[];
}

// Later the Worker or a class can have added objects of its own.
knowWorkerEnv(workerEnv);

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

  #access: Scope | null = null;
  /** Whether a call only waits for the rest of the code that it has started. */
  #isLingering = false;
  /** What is wrong with the class. If the constructor threw it, callers would only see nodes that do not respond. */
  #mistake: Error | null = null;
  readonly #setup = new ConstructorSetup();
  readonly #nodeEnv: Env;
  readonly #node: ClassObject;
  readonly #leaderCheck = new LeaderCheck();
  readonly #leftCalls: LeftCalls;
  readonly #effects: EffectRunner;
  readonly #clients: Clients;
  /** The real storage. */
  readonly #storage: DurableObjectStorage;
  /** A class can keep it: it always reaches the tables of the present call. */
  readonly #sql: Pick<SqlStorage, "exec" | "databaseSize">;
  /** Whether the constructor of the class has returned. */
  #isBuilt = false;
  /** Whether code that the constructor has started can still be at work. */
  #isStarting = true;
  /** Whether code of the class has run on this instance, and whether the storage was erased since. */
  #past: "none" | "used" | "erased" = "none";
  readonly #instance: Instance;
  readonly #refusedLate: () => void;
  readonly #nextEvent: () => Promise<void>;
  /** How often code has reached for the storage outside of a call, and how many runs are watching for that. */
  readonly #strays = { count: 0, watchers: 0, reportedAtMs: 0 };

  constructor(ctx: DurableObjectState, env: Environment) {
    super(ctx, env);
    const exec = (statement: string, ...bindings: SqlValue[]): unknown => this.#exec(statement, bindings);
    const size = (): number => this.#storage.sql.databaseSize;
    this.#sql = {
      exec: exec as SqlStorage["exec"],
      get databaseSize() {
        return size();
      },
    };
    const own = guardContext(
      ctx,
      classStorage(this.#sql, () => this.#present()),
      () => !this.#isBuilt || this.#isClassCode(),
      () => this.#node.budget.cancelOwnCalls(),
    );
    this.#storage = own.storage;
    this.#nextEvent = () => nextEvent(own);
    const breakLoop = loopBreaker((reason) => {
      this.#report("method_failed", { method: "", reason });
      own.abort(reason);
    });
    this.#refusedLate = () => {
      this.#instance.lateRefusals += 1;
      breakLoop();
    };
    this.#takeEvents(own);
    const waitUntil = (work: Promise<unknown>): void => {
      // The query of a library runs each time that its `then` is called.
      const promise = Promise.resolve(work);
      this.#access?.unawaited.add(promise);
      own.waitUntil(promise);
    };
    Object.defineProperty(ctx, "waitUntil", { value: waitUntil, configurable: true, writable: true });
    this.#nodeEnv = nodeEnvironment(
      ctx.id,
      Object.fromEntries(Object.entries(env as object).map(([name, value]) => [name, real(value)])),
    );
    // The constructor of the class can keep bindings where no call finds them.
    const restoreBindings = replaceBindings(env as object, {});
    void Promise.resolve().then(async () => {
      restoreBindings();
      this.#isBuilt = true;
      await quiet();
      this.#isStarting = false;
    });
    const awaiting = new Set<string>();
    this.#node = new ClassObject(ctx, this.#nodeEnv, own, (sql) => {
      if (this.#past === "used" && !hasTable(sql, "replicated_state")) this.#past = "erased";
      loadAsyncNote(this.constructor, awaiting, sql);
      const unguarded = actsBeforeSuper(this.constructor, Replicated) ? new UnguardedWrites(sql) : undefined;
      return new ClassMachine(unguarded ?? sql, this.#asReplicatedClass(unguarded));
    });
    const restart = async (reason: string): Promise<void> => {
      if (this.#past !== "erased") storeAsyncNote(this.constructor, awaiting, own.storage.sql);
      await own.storage.sync();
      own.abort(`${reason}, so the class needs a new instance.`);
    };
    this.#instance = {
      hasMigrated: false,
      hasLed: false,
      isOutdated: false,
      hanging: new Set(),
      awaiting,
      cutOff: new Set(),
      lateRefusals: 0,
      restart,
    };
    const [group = ""] = (ctx.id.name ?? "").split("/");
    const { budget } = this.#node;
    const limitedEnv = { ...this.#nodeEnv, RAFT_NODE: this.#node.namespace };
    this.#effects = new EffectRunner(effectHost(limitedEnv, group, budget, () => this.#node.isLeader));
    this.#leftCalls = new LeftCalls(
      (namespace) => (namespace === this.#nodeEnv.RAFT_NODE ? limitedEnv.RAFT_NODE : budget.limit(namespace)),
      () => budget.maxEffects,
    );
    this.#clients = liveClients(limitedEnv, ctx.id.name ?? "");
  }

  /**
   * Creates the tables of version 1. Do not change it later: use `onMigrate`. By default it runs what the constructor has passed
   * to `blockConcurrencyWhile`, such as a migrator.
   */
  protected onCreate(): unknown {
    return this.#setup.awaits ? this.#setup.runCallbacks(this, this.#present()) : undefined;
  }

  /**
   * Brings the tables from one version to the next. A new object goes through all versions. By default it runs what the
   * constructor has passed to `blockConcurrencyWhile` again.
   */
  protected onMigrate(_from: number): unknown {
    return this.#setup.awaits ? this.#setup.runCallbacks(this, this.#present()) : undefined;
  }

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
    if (this.#access !== null) throw new Error("fetch() belongs to the node, so a method can't call it.");
    // Its fields remember the deleted object, such as a library that has created its tables once.
    if (this.#past === "erased") await this.#instance.restart("The storage was erased");
    if (this.#instance.isOutdated) await this.#instance.restart("Another node has written");
    if (request.headers.has(forwardedHeader)) return await this.#answer(request);
    if (request.url !== leaderCheckUrl) return await this.#node.fetch(request);
    const [group = ""] = (this.ctx.id.name ?? "").split("/");
    const own = groupTarget({ ...this.#nodeEnv, RAFT_NODE: this.#node.namespace }, group);
    return await this.#leaderCheck.answer({ ...own, hasFewCalls: true });
  }

  async #answer(request: Request): Promise<Response> {
    if (this.onRequest === undefined) return new Response("This class has no method onRequest().", { status: 501 });
    const [group = ""] = (this.ctx.id.name ?? "").split("/");
    const namespace = this.#node.namespace;
    const self = stubOf(namespace, this.#nodeEnv, group, {}, { hasFewCalls: true });
    // Requests to a node would hold all its calls, and wait for one.
    self.fetch = (input, init) => afterCall(() => this.#answer(new Request(input, init)));
    return await runAs({ state: "valid" }, () => this.onRequest?.(request, self as never) as Promise<Response>);
  }

  /** Define it to use `ctx.storage.setAlarm`. It then runs as a call, on one node. */
  override async alarm(info?: AlarmInvocationInfo): Promise<void> {
    if (!this.#isClassCode()) await this.#node.alarm(info);
  }

  /** A class can call its own `alarm()` like any method. Only the platform's event belongs to the node. */
  readonly #alarm = (info?: AlarmInvocationInfo): unknown => {
    const owner = this.#isClassCode() ? (Object.getPrototypeOf(this) as Replicated) : Replicated.prototype;
    return owner.alarm.call(this, info);
  };

  #isClassCode(): boolean {
    return this.#access !== null || isInRun();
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
  protected get sql(): Pick<SqlStorage, "exec" | "databaseSize"> {
    if (this.#isBuilt) this.#present();
    return this.#sql;
  }

  /** Constructors of plain objects often set it to `ctx.storage.sql`, which it is, or to a wrapper of their own. */
  protected set sql(value: Pick<SqlStorage, "exec" | "databaseSize">) {
    if (value !== this.#sql) Object.defineProperty(this, "sql", { value, writable: true, configurable: true });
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
    const access = this.#reach();
    if (access === null) throw new Error("connected() can only be used during a replicated call.");
    return access.parts.presence.in(topic);
  }

  /**
   * The version that the tables have at present, during a call. It can be behind `version` while nodes of 75fb1e0 remain, and
   * ahead of it after the code has gone back.
   */
  protected get tableVersion(): number {
    const access = this.#reach();
    if (access === null || access.changes === "tables") throw new Error("tableVersion is only known during a call.");
    return tableVersionIn(access);
  }

  /** The platform's events belong to the node, whatever methods the class has. */
  #takeEvents(own: DurableObjectState): void {
    for (const name of ["alarm", ...(Object.keys(taken) as (keyof typeof taken)[])] as const) {
      const mistake = (): Error =>
        new TypeError(
          name === "alarm"
            ? `Define alarm() as a method of ${this.constructor.name}. A field would take the alarm of the node.`
            : `Leave out ${name}() in ${this.constructor.name}, because the node needs it. Use ${taken[name]}.`,
        );
      if (name !== "alarm" && this.#defines(name)) this.#mistake ??= mistake();
      keepHandler(this, name, name === "alarm" ? this.#alarm : Reflect.get(Replicated.prototype, name), () => {
        this.#mistake ??= mistake();
        // No call would reach the node.
        if (name === "fetch") void own.blockConcurrencyWhile(() => Promise.reject(mistake())).catch(() => undefined);
      });
    }
    const block = <Result>(callback: () => Promise<Result>): Promise<Result | undefined> => {
      if (this.#access !== null) return inTurn(this.#access, callback);
      if (this.#isBuilt || this.#defines("onCreate")) return own.blockConcurrencyWhile(callback);
      this.#setup.addCallback(callback);
      return Promise.resolve(undefined);
    };
    Object.defineProperty(this.ctx, "blockConcurrencyWhile", { value: block, configurable: true });
    // It runs no `finally`, so the isolate would keep the globals of the call. And the next leader would run the same code.
    const abort = (...args: Parameters<DurableObjectState["abort"]>): void => {
      if (this.#access === null) return own.abort(...args);
      throw new Error("ctx.abort() can't be used in a replicated call. Throw an error to undo the call.");
    };
    Object.defineProperty(this.ctx, "abort", { value: abort, configurable: true });
  }

  #defines(name: string): boolean {
    return Reflect.get(Object.getPrototypeOf(this) as object, name) !== Reflect.get(Replicated.prototype, name);
  }

  /** A library may set up its tables only once, so no first try can find out whether the hook returns its promise. */
  #mayReturn(hook: string): boolean {
    return this.#defines(hook) && /\breturn\b(?!\s*[;}])/.test(String(Reflect.get(this, hook)));
  }

  #exec(statement: string, bindings: readonly SqlValue[]): unknown {
    if (this.#access === null) for (const one of readStatements(statement)) refuseStatistics(one);
    if (this.#access === null && localName.test(statement)) return this.#storage.sql.exec(statement, ...bindings);
    if (this.#access === null && !this.#isBuilt && this.#setup.addStatement(statement)) {
      return this.#storage.sql.exec("SELECT 1 WHERE 0");
    }
    if (this.#access === null && readStatements(statement).every(({ kind }) => kind === "read")) {
      if (!this.#isBuilt) {
        this.#setup.refusedRead(statement);
        throw this.#usedTooEarly();
      }
      // Tests and inspections read the copy of one node.
      if (this.ctx.id.name?.includes("/") === true) return this.#storage.sql.exec(statement, ...bindings);
    }
    return this.#present().sql.exec(statement, ...bindings);
  }

  /** Returns the scope of the present call. Without one the caller throws, and nothing may be there to catch that. */
  #reach(): Scope | null {
    // Another call can have woken it.
    const isOfOtherCall = this.#isLingering && presentState() === "failed" && this.#access?.run.state === "valid";
    if (presentState() === "abandoned" || isOfOtherCall) return null;
    this.#setup.isUnfinished ||= this.#isStarting && this.#access === null;
    if (this.#access !== null) {
      this.#access.used();
      this.#setup.used(this.#access);
    } else if (this.#strays.watchers > 0) this.#strays.count += 1;
    else if (this.#isBuilt && Math.abs(Date.now() - this.#strays.reportedAtMs) >= strayReportMs) {
      this.#strays.reportedAtMs = Date.now();
      this.#report("method_failed", { method: "", reason: "Code has used the storage outside of a call." });
    }
    return this.#access;
  }

  async #hasGoneOn(): Promise<boolean> {
    const { count } = this.#strays;
    this.#strays.watchers += 1;
    await this.#nextEvent();
    this.#strays.watchers -= 1;
    if (this.#strays.count === count) return false;
    noteAsyncCode(this.constructor);
    return true;
  }

  /** Another event comes only when all microtasks have run, however many there are. */
  async #linger(scope: Scope): Promise<void> {
    [this.#access, this.#isLingering] = [scope, true];
    watchLateCode(this.env as object, this);
    scope.run.deferred = scope.deferred;
    await this.#nextEvent();
    scope.run.deferred = undefined;
    [this.#access, this.#isLingering] = [null, false];
  }

  #present(): Scope {
    const access = this.#reach();
    if (access !== null) return access;
    if (this.#isBuilt) {
      this.#refusedLate();
      throw new Error(
        "The storage can only be used in onCreate(), onMigrate() and replicated calls: call this method through replicas(). " +
          "If a method has started this code, declare it as async and await the code. " +
          "A constructor's blockConcurrencyWhile() can use it only if the class has no onCreate().",
      );
    }
    const error = this.#usedTooEarly();
    // The constructor can catch it, and go on as if it had written.
    this.#mistake ??= error;
    throw error;
  }

  #usedTooEarly(): Error {
    return new Error(
      `The constructor of ${this.constructor.name} runs on every node, so it can't use the storage. ` +
        "Move that to onCreate(), and read values in the methods that need them.",
    );
  }

  /** What the present call can ask for. */
  #recording(name: string): Scope & { readonly command: CommandContext } {
    const access = this.#reach();
    if (access?.command !== undefined) return { ...access, command: access.command };
    if (access === null) this.#refusedLate();
    throw new Error(`${name}() can only be used during a replicated call that may write.`);
  }

  #requireMethod(name: unknown): void {
    if (typeof name !== "string") throw new TypeError("The name of a method must be a string.");
    if (!isCallable(this, Replicated.prototype, name)) throw new TypeError(`This class has no method ${name}().`);
  }

  #report(event: "method_failed" | "effect_failed", details: Readonly<Record<string, string>>): void {
    const [group = "", node = ""] = (this.ctx.id.name ?? "").split("/");
    log({ event, group, node, ...details });
  }

  #alarmCode(): Code {
    const method = Reflect.get(Object.getPrototypeOf(this) as object, "alarm") as (info: unknown) => unknown;
    const run = (retryCount: unknown): unknown => {
      const { schedules } = this.#present().parts;
      if (schedules.alarmMs === null) schedules.deleteAlarm();
      return method.call(this, { retryCount, isRetry: retryCount !== 0, scheduledTime: Date.now() });
    };
    return { run, isAsync: hasAsyncCode(this.constructor, Replicated) };
  }

  #asReplicatedClass(unguarded: UnguardedWrites | undefined): ReplicatedClass {
    const attempt = <Result>(work: () => Result): Result => this.#storage.transactionSync(work);
    const { version = 1, reads = [], deletes = [] } = this.constructor as ClassOptions;
    return {
      version,
      reads,
      deletes: deletes.map((name) => (name === "alarm" ? alarmMethod : name)),
      storedBytes: () => this.#storage.sql.databaseSize,
      methodOf: (name) => {
        if (name === alarmMethod) return this.#defines("alarm") ? this.#alarmCode() : undefined;
        const method: unknown = isCallable(this, Replicated.prototype, name) ? Reflect.get(this, name) : undefined;
        if (typeof method !== "function") return undefined;
        const mayGoOn = !reads.includes(name) && hasAsyncCode(this.constructor, Replicated);
        return { run: (...args) => method.apply(this, args) as unknown, isAsync: mayGoOn || isAsync(method) };
      },
      migration: (from) => ({
        run: () => {
          // Corrected code would not make up for a step that has counted as done.
          if (this.#setup.isUnfinished && !this.#defines("onCreate")) throw this.#usedTooEarly();
          this.#setup.runStatements(this.#present().sql);
          return from === 0 ? this.onCreate() : this.onMigrate(from);
        },
        isAsync:
          this.#setup.awaits ||
          hasAsyncCode(this.constructor, Replicated) ||
          ["onCreate", "onMigrate"].some((hook) => this.#mayReturn(hook)),
      }),
      migratesAtOnce: this.#setup.awaits || this.onMigrate.length === 0,
      instance: this.#instance,
      earlierValues: () => this.#storage.kv.list(),
      setupStatements: () => this.#setup.statements,
      mistake: () => this.#mistake ?? this.#setup.mistake,
      enter: (scope) => {
        const stopDeferring = deferCalls(scope.deferred, this.env as object, this);
        this.#access = scope;
        if (this.#past === "none") this.#past = "used";
        this.#instance.hasLed ||= this.#node.isSettledLeader;
        return () => {
          stopDeferring();
          this.#access = null;
          if (scope.run.state !== "valid") shutOutLateCode(this.env as object, this);
        };
      },
      refusedLate: this.#refusedLate,
      linger: (scope) => this.#linger(scope),
      nextEvent: this.#nextEvent,
      noteAsync: () => noteAsyncCode(this.constructor),
      hasGoneOn: () => this.#hasGoneOn(),
      sync: () => this.#storage.sync(),
      attemptAsync: (work) => this.#storage.transaction(work),
      checksMethods: checksMethods(this.#nodeEnv),
      clients: this.#clients,
      attempt: unguarded === undefined ? attempt : (work) => unguarded.attempt(attempt, work),
      ...(unguarded && { watchWrites: () => unguarded.watch() }),
      circumstances: () => circumstances(this.#nodeEnv),
      failed: (method, error) => this.#report("method_failed", { method, reason: thrownText(error) }),
      effectGivenUp: (effect, reason) => this.#report("effect_failed", { effect, reason }),
      callQueue: () => this.#leftCalls,
      makeEffects: (queue) => this.#effects.check(queue),
    };
  }
}

/** A loop would fill the log. */
const strayReportMs = 100;

/** Under `wrangler dev` a subclass stores the object's name through its context, at each start (Miniflare 5, 2026-12). */
const localName = /^(?:CREATE TABLE IF NOT EXISTS|INSERT OR REPLACE INTO) __miniflare_do_name [^;]*$/;
