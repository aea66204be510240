/**
 * Decides what the code of a class reaches when it uses the storage: the present call, a draft, this node's copy, or
 * nothing.
 *
 * A class keeps one `ctx.storage` and can use it at any time, but a write is replicated only if it happens within a
 * call. So each use asks `Access`:
 *
 * - During a call, the code gets that call's `Scope`. A class from `replicate()` that may wait also gets one for each
 *   segment.
 * - The constructor that the platform runs gets a `Draft`, which stores nothing.
 * - Outside of a call, as in `onRequest`, a query reads the node's applied rows, its "copy".
 * - Anything else is refused, such as a write from a timer that a method has left behind.
 */

import { hasTable } from "../../support/sql/definitions.ts";
import type { SqlValue } from "../../support/sql/sql.ts";
import type { Scope } from "../base/replicated-class.ts";
import { quiet } from "../base/steps.ts";
import { deferCalls, replaceBindings, shutOutLateCode, watchLateCode } from "../sandbox/deferred-calls.ts";
import { checkLeftWork, isInRun, presentRun, presentState } from "../sandbox/late-code.ts";
import { refuseStatistics } from "../tables/fence.ts";
import { readStatements } from "../../support/sql/statement.ts";
import type { StorageScope } from "./class-storage.ts";
import { noRows } from "./constructor-sql.ts";
import { Draft } from "./draft.ts";
import { schedulerRefusal } from "./foreign-schedulers.ts";
import type { Instances } from "./instances.ts";
import type { InstanceGates } from "../wrapped/instance-gates.ts";
import { instanceGatesOf } from "../sandbox/instance-gates-of.ts";

/**
 * Matches the statements by which `wrangler dev` stores the object's name through its context at each start (Miniflare
 * 5, 2026-12). They are skipped.
 */
const localName = /^(?:CREATE TABLE IF NOT EXISTS|INSERT OR REPLACE INTO) __miniflare_do_name [^;]*$/;

export interface AccessHost {
  /** The real storage. */
  readonly storage: DurableObjectStorage;
  readonly env: object;
  /** Whether the class comes from `replicate()`. A field `env` of its instances can then be anything. */
  readonly isWrapped: boolean;
  readonly instances: Instances;
  readonly nextEvent: () => Promise<void>;
  /** Called before code reads this node's copy. */
  readonly beforeRead: () => void;
  /**
   * Called for each use of the storage that is refused outside of a call.
   *
   * @param isLost false if the call that started the code has failed, or runs again
   */
  readonly refusedLate: (error: Error, isLost: boolean) => void;
}

export class Access {
  scope: Scope | null = null;
  /** Whether the platform's run of the constructor has returned. */
  isBuilt = false;
  /**
   * Whether the constructor, or any method, was seen to use the storage after it had returned. From then on such code
   * runs in a transaction that can await.
   */
  constructorGoesOn = false;
  methodsGoOn = false;
  /** The storage of the constructor that the platform runs. Null once all code that it has started has ended. */
  draft: Draft | null;
  /** Resolves when `draft` becomes null. */
  readonly started: Promise<void>;
  private readonly host: AccessHost;
  /** Whether the present call is only waiting for code that its method has started and not awaited. */
  private isLingering = false;
  /** How often code has reached for the storage outside of a call, and how many batches are watching for that, or have ended. */
  private readonly strays = { count: 0, watchers: 0, ended: 0 };

  constructor(host: AccessHost) {
    this.host = host;
    let promises = 0;
    this.draft = new Draft(host.storage, () => {
      promises += 1;
      this.constructorGoesOn = true;
    });
    this.started = Promise.resolve().then(async () => {
      this.isBuilt = true;
      await quiet(() => promises);
      this.draft = null;
    });
  }

  get isClassCode(): boolean {
    return this.scope !== null || isInRun();
  }

  /**
   * The library's state for the instance to which the running code belongs, if its class may wait for the outside. The
   * async context of an instance's code always names that instance here, if need be through `instanceContext`. So only code
   * around the node, such as a test, falls back to the instance that runs the calls.
   */
  get gates(): InstanceGates | undefined {
    const own = presentRun()?.instance;
    return instanceGatesOf(own ?? this.scope?.instance ?? this.host.instances.writer);
  }

  /**
   * Runs a use of the storage. Code of a class that may wait can resume without the library seeing its wait end. A
   * segment is then begun for it here.
   */
  inSegment<Result>(work: () => Result, keys?: readonly string[]): Result {
    const { gates } = this;
    if (gates === undefined) return work();
    try {
      gates.admit();
    } catch (error) {
      this.host.refusedLate(error as Error, false);
      throw error;
    }
    return gates.inSegment(work, keys);
  }

  /** Returns the scope of the present call, or throws an error. */
  present(what = "The storage"): Scope {
    const { scope, strays } = this;
    const state = presentState();
    this.gates?.requireAlive();
    // Code of a failed call can resume during a later one, which has woken it. It must not get that call's scope.
    const isOfOtherCall = state === "failed" && this.isLingering && scope?.run.state === "valid";
    if (scope !== null && state !== "abandoned" && !isOfOtherCall) {
      scope.used();
      return scope;
    }
    const error = new Error(
      `${what} can only be used during a replicated call: call this method through replicas(). ` +
        "If a method has started this code, declare it as async and await the code.",
    );
    if (state !== "abandoned" && !isOfOtherCall) strays.count += 1;
    this.host.instances.drop("undone", presentRun()?.instance);
    this.host.refusedLate(error, state === "valid" && strays.watchers === 0);
    throw error;
  }

  /** Throws a refusal, which fails the present call even if its code catches the error. */
  refuse(message: string): never {
    const error = new Error(message);
    this.refused(error);
    throw error;
  }

  refused(error: Error): void {
    checkLeftWork();
    this.scope?.refused(error);
  }

  /** See `ReplicatedClass.watchLeftWork`. */
  watchLeftWork(): () => void {
    const { strays } = this;
    const { ended } = strays;
    return () => {
      if (strays.watchers === 0 || strays.ended !== ended) return;
      strays.count += 1;
      throw new Error("This method has left work behind, so its call runs again.");
    };
  }

  storage(): StorageScope {
    if (this.draft === null || this.isClassCode) return this.present();
    if (this.isBuilt) this.draft.promised();
    return this.draft;
  }

  exec(text: string, bindings: readonly SqlValue[]): unknown {
    const { storage, instances } = this.host;
    if (localName.test(text)) return storage.sql.exec(noRows);
    const mayCreate = (table: string): boolean => this.scope?.changes === "tables" || hasTable(storage.sql, table);
    const refusal = this.host.isWrapped || this.scope === null ? null : schedulerRefusal(text, mayCreate);
    if (refusal !== null) this.refuse(refusal);
    if (!this.readsCopy(text)) return this.storage().sql.exec(text, ...bindings);
    for (const statement of readStatements(text)) refuseStatistics(statement);
    this.host.beforeRead();
    // The applied rows lack the writes of the instance's last batch. The code could cache those outdated rows in a
    // field, so its instance is dropped.
    if (instances.isAhead) instances.drop("undone", presentRun()?.instance);
    return storage.sql.exec(text, ...bindings);
  }

  /** See `ReplicatedClass.enter`. */
  enter(scope: Scope): () => void {
    const [env, { object }] = [this.envOf(scope), scope.instance];
    // A constructor gets proxies too, because it can keep bindings where no call finds them.
    const restore = scope.deferred === null ? replaceBindings(env, {}) : deferCalls(scope.deferred, env, object);
    this.scope = scope;
    return () => {
      restore();
      this.scope = null;
      if (scope.run.state !== "valid") shutOutLateCode(env, object);
    };
  }

  /** Another event comes only when all microtasks have run, however many there are. */
  async linger(scope: Scope, until: Promise<unknown> = this.host.nextEvent()): Promise<void> {
    [this.scope, this.isLingering] = [scope, true];
    watchLateCode(this.envOf(scope), scope.instance.object);
    scope.run.deferred = scope.deferred ?? undefined;
    try {
      await until;
    } finally {
      scope.run.deferred = undefined;
      [this.scope, this.isLingering] = [null, false];
    }
  }

  /** See `ReplicatedClass.hasGoneOn`. */
  async hasGoneOn(): Promise<boolean> {
    const { count } = this.strays;
    this.strays.watchers += 1;
    await this.host.nextEvent();
    this.strays.watchers -= 1;
    this.strays.ended += 1;
    this.methodsGoOn ||= this.strays.count > count;
    return this.strays.count > count;
  }

  /**
   * Whether this SQL reads the node's applied rows outside of a call, as tests, inspections and `onRequest` do. The
   * remaining code of a method that has just returned does not, because it belongs to its call.
   */
  private readsCopy(text: string): boolean {
    if (this.scope !== null || (this.draft !== null && !isInRun())) return false;
    if (this.strays.watchers > 0 && presentRun()?.timers !== undefined) return false;
    return readStatements(text).every(({ kind }) => kind === "read");
  }

  private envOf({ instance }: Scope): object {
    if (this.host.isWrapped) return this.host.env;
    return (instance.object as { readonly env?: object }).env ?? this.host.env;
  }
}
