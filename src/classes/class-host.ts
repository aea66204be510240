/**
 * Joins a class with its node, for the life of the Durable Object and through all instances of the class.
 *
 * The Durable Object that the platform constructs for a replicated class is one Raft node. It runs no methods itself.
 * Those run on separate instances of the user's class, which are constructed within a call.
 *
 * The host starts the node with a `ClassMachine`, and replaces the members of `ctx` so that the class's storage leads
 * to the present call.
 */

import { areObjectsClosed, closedObjectError } from "../group/base/maintenance.ts";
import { type Env, isNamespace, readMembers } from "../support/settings/env.ts";
import { log, type LogLine } from "../node/metrics/log-lines.ts";
import type { SqlValue } from "../support/sql/sql.ts";
import { nextEvent } from "../support/platform/observed.ts";
import { forwardedHeader } from "./caller/forward.ts";
import { callLibrary, type ReplicaConnections, stubOf } from "./caller/stub.ts";
import { ClassObject } from "./class-object.ts";
import { circumstances, nodeEnvironment } from "./calls/deployment.ts";
import { EffectBindings } from "./effects/effect-bindings.ts";
import { effectHost } from "./effects/effect-host.ts";
import { EffectRunner } from "./effects/effect-runner.ts";
import { cancelingRetry } from "./effects/schedules.ts";
import type { Engine, EngineKind } from "./engine.ts";
import { Access } from "./instance/access.ts";
import type { ClassDefinition } from "./instance/class-code.ts";
import { classStorage } from "./instance/class-storage.ts";
import { guardContext, type GuardedStorage, ofPlatform } from "./instance/guarded-context.ts";
import { type Instance, Instances } from "./instance/instances.ts";
import { RequestGate } from "./instance/request-gate.ts";
import { ClassMachine } from "./machine/class-machine.ts";
import { type ReplicatedClass, startMethod } from "./base/replicated-class.ts";
import { LeftCalls } from "./sandbox/deferred-call-queue.ts";
import { afterCall, holdBackExports, isHeldCall, real } from "./sandbox/deferred-calls.ts";
import { holdWaysOut } from "./sandbox/ways-out.ts";
import { loopBreaker } from "./sandbox/loop-breaker.ts";
import { endLostRun } from "../node/sandbox/lost-run.ts";
import { thrownText } from "./base/thrown-text.ts";
import { inSection } from "./sandbox/sections.ts";
import { liveClients } from "./sockets/live-host.ts";
import { DataSize } from "./tables/data-size.ts";
import { giveJurisdiction, identityIn, idWithText, missingName, nameIn, storedName } from "./calls/ids.ts";
import { isRehearsalGroup, plainGroupOf } from "./calls/object-names.ts";
import { indexedId } from "./caller/indexed-ids.ts";
import { instanceContext } from "./wrapped/instance-context.ts";
import { answerVisit, requireNamed, visitUrl } from "./transfer/former-object.ts";
import { elsewhereOf } from "./caller/elsewhere.ts";
import { answerSources, sourcesUrl } from "./caller/move-source.ts";
import { inOwnJurisdiction, displacement } from "../node/base/peer-binding.ts";
import { notifierOf } from "./transfer/catalog-entry.ts";

/**
 * The hosts that are constructing an instance at this moment, by the platform's context. The constructor of
 * `Replicated` looks here to tell such an instance from the object that the platform constructs.
 */
const constructing = new WeakMap<object, ClassHost>();

/**
 * `onRequest` needs an instance, and may have to wait for a command that constructs one. The next command can drop that
 * instance again, so it tries this many times.
 */
const maxStarts = 4;

interface Responder {
  onRequest?(request: Request, self: ReplicaConnections): Response | Promise<Response>;
}

export class ClassHost<Started extends Engine = Engine> {
  readonly node: ClassObject;
  readonly access: Access;
  readonly engine: Started;
  readonly bindings: EffectBindings;
  /**
   * The class's `ctx.storage.sql`. A class can keep it in a field, because it always reaches the tables of the present
   * call.
   */
  readonly sql: GuardedStorage["sql"];
  /** The platform's context as it was before we replaced its members. The node uses it to reach the real storage. */
  readonly own: DurableObjectState;
  /**
   * The error that says what is invalid about the class, if anything. Each call fails with it. If the constructor threw
   * it, callers would only see nodes that do not respond.
   */
  validationError: Error | null = null;
  private readonly definition: ClassDefinition;
  private readonly env: Env;
  private readonly group: string;
  private readonly storage: DurableObjectStorage;
  private readonly instances = new Instances();
  private readonly ids = new WeakMap<object, DurableObjectId>();
  /** The cached `ctx.id` of the class. An object that has moved in from an ordinary class shows its old id instead. */
  private givenId: DurableObjectId | undefined;
  /** The name that a caller has sent, which is stored only after `onCreate` has run. */
  private offeredName: string | undefined;
  private machine: ClassMachine | null = null;
  /** How many asynchronous transactions are open. All that is written meanwhile is undone. */
  private transactions = 0;
  /** Created for the first request. */
  private gate: RequestGate | undefined;
  private readonly breakLoop = loopBreaker((reason) => {
    this.report("method_failed", { method: "", reason });
    this.own.abort(reason);
  });

  private readonly committed = (): void => this.engine.committed?.();

  /** Returns the host that is constructing an instance. Undefined if the platform runs the constructor. */
  static of(ctx: DurableObjectState): ClassHost | undefined {
    return constructing.get(ofPlatform(ctx));
  }

  /** @param chooseEngine is called once, with the environment of the node */
  constructor(
    ctx: DurableObjectState,
    env: object,
    definition: ClassDefinition,
    chooseEngine: (env: Env) => EngineKind<Started>,
  ) {
    endLostRun();
    requireNamed(ctx, env);
    this.definition = definition;
    const realEnv = Object.fromEntries(Object.entries(env).map(([name, one]) => [name, real(one)]));
    const given = nodeEnvironment(ctx.id, realEnv);
    this.env = inOwnJurisdiction(ctx.id, given);
    // Callers no longer reach an object in another jurisdiction, so its alarms and effects would run beside its successor's.
    const isDisplaced = displacement(ctx.id, given) !== null;
    const nodeId = ctx.id.name?.split("/")[1] ?? "";
    this.bindings = new EffectBindings(realEnv, this.env.RAFT_NODE, nodeId, (call) => this.node.budget.run("", call));
    // A test can change this variable without a restart. Callers read it at each call, and the node must agree with them.
    const maintenance = (): unknown => (isDisplaced ? "all" : (env as Env).RAFT_MAINTENANCE);
    for (const one of new Set([given, this.env])) Object.defineProperty(one, "RAFT_MAINTENANCE", { get: maintenance });
    this.group = ctx.id.name?.split("/")[0] ?? "";
    this.sql = this.createSql();
    const storage = classStorage(this.sql, () => this.access.storage(), this.committed);
    const kind = chooseEngine(this.env);
    this.own = guardContext(ctx, kind.storage?.(storage, () => this.access) ?? storage, {
      isClassCode: () => !this.access.isBuilt || this.access.isClassCode,
      beforeAbort: () => this.node.budget.cancelNestedCalls(),
      refused: (error) => this.engine.refused(error),
    });
    this.storage = ctx.storage;
    this.access = new Access({
      storage: this.own.storage,
      env,
      isWrapped: definition.isWrapped === true,
      instances: this.instances,
      nextEvent: () => nextEvent(this.own),
      beforeRead: () => void (this.gate !== undefined && this.transactions === 0 && this.node.applyCommitted()),
      refusedLate: (error, isLost) => this.refusedLate(error, isLost),
    });
    this.engine = kind.start({
      ctx,
      own: this.own,
      env: this.env,
      group: this.group,
      definition: { ...definition, construct: () => this.construct(ctx) },
      access: this.access,
      instances: this.instances,
      node: () => this.node,
      machine: () => this.machine as ClassMachine,
      isFree: () => this.transactions === 0,
      failed: (method, error) => this.report("method_failed", { method, reason: thrownText(error) }),
    });
    this.adaptContext(ctx);
    holdWaysOut(env, ctx.exports);
    holdBackExports(ctx.exports);
    this.node = new ClassObject(ctx, given, this.own, (sql) => {
      this.machine = new ClassMachine(sql, object);
      // Dropping an instance closes its sockets. The first machine after a start must not do that, because it finds the
      // rows that the last instance has left. So the callback is set only once that machine is constructed.
      this.instances.onReset = () => this.engine.reset?.();
      if (this.machine.isBehind && this.machine.firstUse.isUnchecked) void this.checkEarly(object, nodeId);
      return this.machine;
    });
    this.engine.attach?.(this.node);
    const object = this.asReplicatedClass();
  }

  /** The first member usually wins a new group's election, so it asks the bucket meanwhile. The first command gets any error. */
  private async checkEarly({ elsewhere }: ReplicatedClass, nodeId: string): Promise<void> {
    const check = (): Promise<void> | undefined =>
      readMembers(this.env)[0]?.id === nodeId ? elsewhere?.requireStart() : undefined;
    await Promise.try(check).catch(() => undefined);
  }

  /** A wrapper of the class can derive another context for each instance. See `ofPlatform`. */
  adopt(ctx: DurableObjectState): void {
    Object.defineProperty(ctx, "storage", { get: () => this.storage, configurable: true });
  }

  fetch(request: Request): Promise<Response> {
    if (this.access.scope !== null) throw new Error("fetch() belongs to the node, so a method can't call it.");
    return request.headers.has(forwardedHeader) ? this.answer(request) : this.fetchOfNode(request);
  }

  /** A visit reaches this object under the name of a plain object, and must start no node on its data. */
  fetchOfNode(request: Request): Promise<Response> {
    if (request.url === sourcesUrl) return answerSources(request, this.own.storage);
    return request.url === visitUrl ? answerVisit(this.own.storage) : this.node.fetch(request);
  }

  private async answer(request: Request): Promise<Response> {
    const sample: Responder = this.definition.sample;
    if (sample.onRequest === undefined) return new Response("This class has no method onRequest().", { status: 501 });
    if (areObjectsClosed(this.env)) return new Response(closedObjectError().message, { status: 503 });
    this.gate ??= new RequestGate({
      instances: this.instances,
      isInTransaction: () => this.transactions > 0,
      nextEvent: () => nextEvent(this.own),
      checkBatch: () => this.checkBatch(),
      instance: () => this.instanceForRequest(this.stub()),
    });
    const self = this.stub();
    // `self.fetch` is answered here. Requests to a node could occupy all its connections, and then wait for a free one.
    self.fetch = (input, init) => afterCall(() => this.answer(new Request(input, init)));
    const instance = await this.instanceForRequest(self);
    const object: Responder = instance.object;
    return await this.gate.answer(instance, () => object.onRequest?.(request, self) as Promise<Response>);
  }

  private stub(): ReplicaConnections {
    return stubOf(this.node.namespace, this.env, this.group, {}, { hasFewCalls: true });
  }

  /** A node that no longer leads may never learn what has become of its batch, so that counts as lost too. */
  private checkBatch(): void {
    const isUnderWay = this.node.applyCommitted() || this.machine?.isPreparing === true;
    if (this.instances.isAhead && !(isUnderWay && this.node.isLeader)) this.instances.drop("lost");
  }

  /** Only a command can create the tables, or store what the constructor writes. */
  private async instanceForRequest(self: ReplicaConnections): Promise<Instance> {
    const { instances, node } = this;
    for (let tries = 0; tries < maxStarts; tries += 1) {
      this.checkBatch();
      const hasTables = this.machine?.isBehind === false && !this.machine.firstUse.isUnchecked;
      if (instances.writer === null && hasTables) await this.machine?.reads.construct();
      const instance = instances.writer ?? (node.isLeader && tries === 0 ? null : instances.forReads);
      if (instance !== null && (hasTables || tries > 0)) return instance;
      await callLibrary(self, startMethod);
    }
    throw instances.failure ?? new Error("This node is behind its leader, so the request has not run. Send it again.");
  }

  private construct(ctx: DurableObjectState): object {
    const { gates } = this.access;
    constructing.set(ofPlatform(ctx), this);
    try {
      return this.definition.construct(gates && instanceContext(ctx, gates));
    } finally {
      constructing.delete(ofPlatform(ctx));
    }
  }

  private createSql(): GuardedStorage["sql"] {
    const exec = (statement: string, ...bindings: SqlValue[]): unknown => this.access.exec(statement, bindings);
    let data: DataSize | undefined;
    const measure = (): number => (data ??= new DataSize(this.own.storage.sql)).bytes;
    const size = (): number => (this.access.isClassCode ? this.access.inSegment(measure) : measure());
    const sql = {
      exec: exec as SqlStorage["exec"],
      get databaseSize() {
        return size();
      },
    };
    return Object.defineProperties(sql, {
      Cursor: { get: () => this.own.storage.sql.Cursor },
      Statement: { get: () => this.own.storage.sql.Statement },
    });
  }

  private adaptContext(ctx: DurableObjectState): void {
    const { own } = this;
    const access: Access = this.access;
    const waitUntil = (work: Promise<unknown>): void => {
      // The node makes a held call after the commit, and no code of the class waits for it.
      if (isHeldCall(work)) return;
      // The query of a library runs each time that its `then` is called.
      const promise = Promise.resolve(work);
      const end = access.isClassCode ? access.gates?.busy() : undefined;
      if (end === undefined) access.scope?.unawaited.add(promise);
      else promise.then(end, end);
      own.waitUntil(promise);
    };
    // An abort by the class must not reset the node, because the next leader would run the same code.
    const abort = (...args: Parameters<DurableObjectState["abort"]>): void => {
      const gates = access.isClassCode ? access.gates : undefined;
      if (access.scope === null && gates === undefined) return own.abort(...args);
      if (this.definition.isWrapped !== true) {
        access.refuse("ctx.abort() can't be used in a replicated call. Throw an error to undo the call.");
      }
      const error = new Error(args[0] ?? "ctx.abort() was called.");
      const owner = gates ?? access.scope;
      const givenUp = args[1]?.retryAlarm === false ? owner?.instance.alarm : null;
      owner?.abort(error, givenUp ? [cancelingRetry(givenUp.retryCount, givenUp.scheduledTime)] : []);
      throw error;
    };
    Object.defineProperties(ctx, {
      id: { get: () => (access.isClassCode ? this.classId() : own.id), configurable: true },
      waitUntil: { value: waitUntil, configurable: true, writable: true },
      blockConcurrencyWhile: { value: (work: () => Promise<unknown>) => this.block(ctx, work), configurable: true },
      abort: { value: abort, configurable: true },
    });
  }

  /**
   * Returns the `ctx.id` that the class sees. A move or a restore can change it, but not within the life of an
   * instance.
   */
  private classId(): DurableObjectId {
    const owner = this.access.gates ?? this.access.scope?.instance;
    const id = (owner && this.ids.get(owner)) ?? this.readId();
    if (owner !== undefined) this.ids.set(owner, id);
    return id;
  }

  private readId(): DurableObjectId {
    const moved = identityIn(this.own.storage.sql);
    const { env } = this;
    if (moved !== undefined) return idWithText(moved.id, Object.values(env).filter(isNamespace), moved.name);
    return (this.givenId ??=
      this.definition.isWrapped === true ? indexedId(env.RAFT_NODE, env, this.name()) : this.firstNodeId());
  }

  /**
   * A `Replicated` class sees the id of its first node, whose text programs have stored, with the name of the object.
   * An object that lacks its name fails only the calls that read it. Their stubs then send the name, and call again.
   */
  private firstNodeId(): DurableObjectId {
    let name: string | undefined;
    const get = (): string => {
      name ??= this.storedName() ?? this.offeredName;
      if (name !== undefined) return name;
      const error = missingName();
      this.access.scope?.refused(error);
      throw error;
    };
    const id = giveJurisdiction(this.env.RAFT_NODE.idFromName(`${this.group}/n1`), this.env);
    return Object.defineProperty(id, "name", { get, enumerable: true });
  }

  private storedName(): string | null {
    return plainGroupOf(this.group) ?? storedName(this.own.storage.sql);
  }

  private name(): string {
    return nameIn(this.own.storage.sql, this.group);
  }

  /**
   * The class's `ctx.blockConcurrencyWhile`. A callback that a constructor passes to it runs after that constructor has
   * returned. It never runs for the object that the platform constructs, which only serves as the node.
   */
  private block(ctx: DurableObjectState, callback: () => Promise<unknown>): Promise<unknown> {
    const { scope, isBuilt } = this.access;
    if (isBuilt && ClassHost.of(ctx) === undefined) {
      const gates = this.access.isClassCode ? this.access.gates : undefined;
      if (gates !== undefined) return gates.block(callback).finally(this.committed);
      if (scope === null) return this.own.blockConcurrencyWhile(callback);
      const result = inSection(scope, callback);
      // The platform resets a plain object whose callback throws.
      const reset = (error: unknown): void => void (this.access.scope === scope && scope.abort(error as Error));
      if (this.definition.isWrapped === true) result.then(this.committed, reset);
      return result;
    }
    this.engine.code.hasCallbacks = true;
    if (scope === null) return this.access.started;
    if (this.engine.code.setupRuns === "once-per-version" && scope.changes !== "tables") return Promise.resolve();
    // An error fails the construction, and not this promise, which constructors rarely await.
    return new Promise((resolve) => {
      const { gates } = this.access;
      if (gates !== undefined) return void gates.block(callback).then(resolve, () => undefined);
      scope.instance.callbacks.push(async () => resolve(await callback()));
    });
  }

  private refusedLate({ message: reason }: Error, isLost: boolean): void {
    const refusals = this.machine?.refusals;
    if (isLost && refusals?.add("", reason) === true) {
      this.report("method_failed", { method: "", reason });
      if (this.transactions === 0) refusals.store();
    }
    this.breakLoop();
  }

  private report(event: LogLine["event"], details: Readonly<Record<string, string>>): void {
    log({ event, group: this.group, node: this.own.id.name?.split("/")[1] ?? "", ...details });
  }

  private async transaction<Result>(work: () => Promise<Result>): Promise<Result> {
    this.transactions += 1;
    try {
      if (this.transactions > 1) return await this.own.storage.transaction(work);
      // Only `blockConcurrencyWhile` is documented to keep other events out, whose writes the transaction would undo.
      // An error within it would reset the object.
      const [outcome] = await this.own.blockConcurrencyWhile(() =>
        Promise.allSettled([this.own.storage.transaction(work)]),
      );
      if (outcome.status === "rejected") throw outcome.reason;
      return outcome.value;
    } finally {
      this.transactions -= 1;
      this.engine.freed?.();
    }
  }

  private asReplicatedClass(): ReplicatedClass {
    const { access, definition, env, node } = this;
    const { code, traits } = this.engine;
    const [{ storage }, { budget }] = [this.own, node];
    const limitedEnv = { ...env, RAFT_NODE: node.namespace };
    const leads = (): boolean => node.isLeader;
    const effects = new EffectRunner(effectHost(limitedEnv, this.bindings, this.group, budget, leads));
    node.isWorking = () => effects.isWorking || this.instances.writer?.isInAlarm === true;
    const leftCalls = new LeftCalls(
      (namespace) => (namespace === env.RAFT_NODE ? limitedEnv.RAFT_NODE : budget.limit(namespace)),
      budget,
      (reason) => this.report("calls_queued", { reason }),
    );
    return {
      ...(definition.isWrapped === true
        ? { isWrapped: true, requireName: () => void this.name() }
        : { naming: { isStored: () => this.storedName() !== null, offer: (name) => void (this.offeredName = name) } }),
      ...traits,
      version: definition.version,
      reads: definition.reads,
      code,
      instances: this.instances,
      leads,
      storedBytes: () => storage.sql.databaseSize,
      elsewhere: elsewhereOf({ env, group: this.group, budget }, () => node.startsEmpty),
      notifier: notifierOf(env, this.group, node),
      methodOf: (name) => code.methodOf(name),
      migration: (from) => code.migration(from),
      earlierValues: () => storage.kv.list(),
      definitions: access.draft?.definitions ?? [],
      validationError: () => this.validationError,
      enter: (scope) => access.enter(scope),
      refusedLate: this.breakLoop,
      linger: (scope, until) => access.linger(scope, until),
      nextEvent: () => nextEvent(this.own),
      hasGoneOn: () => access.hasGoneOn(),
      watchLeftWork: () => access.watchLeftWork(),
      sync: () => storage.sync(),
      attempt: (work) => storage.transactionSync(work),
      attemptAsync: (work) => this.transaction(work),
      isRehearsal: isRehearsalGroup(this.group),
      isClosed: () => areObjectsClosed(env),
      clients: liveClients(limitedEnv, this.own.id.name ?? ""),
      circumstances: () => circumstances(env),
      failed: (method, error) => this.report("method_failed", { method, reason: thrownText(error) }),
      effectFailed: (report) => this.report("effect_failed", report),
      confirmEffects: () => this.bindings.confirm(),
      callQueue: () => leftCalls,
      makeEffects: (queue) => effects.check(queue),
    };
  }
}
