/**
 * Finds the constructor, the methods and the hooks of a class, for any of its instances.
 *
 * The state machine knows a call only by the name of its method. It asks this class for the `Code` of that name: a
 * function that runs the method on the instance of the present call, and whether it may await. This version serves
 * classes that extend `Replicated`, and `WaitingCode` adapts it to those from `replicate()`.
 */

import { type ClassConstructor, type Code, type SetupRuns, startMethod } from "../base/replicated-class.ts";
import { alarmMethod } from "../effects/schedules.ts";
import { GlobalPatch } from "../../node/sandbox/global-patch.ts";
import { presentRun } from "../sandbox/late-code.ts";
import type { Access } from "./access.ts";
import { hasAsyncMethod, isAsync, isCallable } from "./class-members.ts";
import type { Instance } from "./instances.ts";

export interface ClassDefinition {
  /** See `ReplicatedClass.isWrapped`. */
  readonly isWrapped?: boolean;
  /** An object with the prototype of the class. */
  readonly sample: object;
  /** The prototype at which the class's own members end. */
  readonly base: object;
  readonly version: number;
  readonly setupRuns?: SetupRuns | undefined;
  readonly reads: readonly string[];
  /** @param own replaces the platform's context */
  readonly construct: (own?: DurableObjectState) => object;
}

export class ClassCode implements ClassConstructor {
  /** Whether the constructor is known to use `blockConcurrencyWhile`. */
  hasCallbacks = false;
  setupWaits: boolean;
  readonly hasOnCreate: boolean;
  readonly hasOnMigrate: boolean;
  protected readonly definition: ClassDefinition;
  protected readonly access: Access;
  private readonly hasAsyncMethod: boolean;

  constructor(definition: ClassDefinition, access: Access) {
    this.definition = definition;
    this.access = access;
    this.hasOnCreate = this.defines("onCreate");
    this.setupWaits = this.hasOnCreate && definition.isWrapped !== true;
    this.hasOnMigrate = this.defines("onMigrate");
    this.hasAsyncMethod = hasAsyncMethod(definition.sample, definition.base);
  }

  get construct(): Code {
    const run = (): void => {
      const { instance } = this.access.present();
      instance.object = withTimersOf(instance, this.definition.construct);
    };
    return { run, isAsync: this.hasCallbacks || this.access.constructorGoesOn, reachesOutside: true };
  }

  get setupRuns(): SetupRuns | undefined {
    return this.definition.setupRuns;
  }

  get setupOwnsTables(): boolean {
    const hasSteps = this.hasOnCreate || this.hasOnMigrate || this.setupRuns === "once-per-version";
    return !hasSteps && this.definition.isWrapped !== true;
  }

  defines(name: string): boolean {
    return this.member(name) !== Reflect.get(this.definition.base, name);
  }

  isCallable(name: string): boolean {
    return isCallable(this.definition.sample, this.definition.base, name);
  }

  methodOf(name: string): Code | undefined {
    if (name === startMethod) return { run: () => undefined, isAsync: false };
    const mayGoOn = (this.hasAsyncMethod || this.access.methodsGoOn) && !this.definition.reads.includes(name);
    if (name === alarmMethod) {
      return this.defines("alarm")
        ? { run: (retries, atMs) => this.alarm(retries, atMs), isAsync: mayGoOn }
        : undefined;
    }
    if (!this.isCallable(name)) return undefined;
    return { run: (...args) => this.call(name, args), isAsync: mayGoOn || isAsync(this.member(name)) };
  }

  migration(from: number): Code {
    const run = (): unknown => (from === 0 ? this.call("onCreate", []) : this.call("onMigrate", [from]));
    return { run, isAsync: true, reachesOutside: this.setupOwnsTables && this.setupWaits };
  }

  protected alarm(retryCount: unknown, scheduledTime: unknown): unknown {
    const { parts, instance } = this.access.present();
    if (parts.schedules.alarmMs === null) parts.schedules.deleteAlarm();
    const info = { retryCount, isRetry: retryCount !== 0, scheduledTime };
    // The method is taken from the prototype. A wrapper on the instance, such as Sentry's, is meant for the platform's
    // alarm event, and waits for the outside.
    return Reflect.apply(this.member("alarm") as () => unknown, instance.object, [info]);
  }

  protected call(name: string, args: readonly unknown[]): unknown {
    const { object } = this.access.present().instance;
    return Reflect.apply(Reflect.get(object, name) as () => unknown, object, args);
  }

  private member(name: string): unknown {
    return Reflect.get(Object.getPrototypeOf(this.definition.sample) as object, name);
  }
}

/**
 * Runs `construct`, and clears the intervals that it starts when the instance ends. A node would otherwise gather more
 * of them with each instance.
 */
function withTimersOf(instance: Instance, construct: () => object): object {
  const [patch, start] = [new GlobalPatch(), setInterval];
  patch.replaceFunction(globalThis, "setInterval", (...args: Parameters<typeof setInterval>) => {
    const timer = start(...args);
    if (presentRun()?.instance === instance) instance.cleanups.add(() => clearInterval(timer));
    return timer;
  });
  try {
    return construct();
  } finally {
    patch.end();
  }
}
