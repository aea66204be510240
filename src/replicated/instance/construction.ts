/**
 * Constructs an instance of the class within a call, so that its constructor meets the rows that its methods will.
 *
 * A node constructs a user's class many times: on each new leader, after each undone write, and on followers for reads.
 * Its constructor, and the "setup" that this passes to `blockConcurrencyWhile`, can write. So `Methods` asks for one of
 * three ways:
 *
 * - `forWrites` makes those writes a part of the present command.
 * - `forReads` skips them, because only a command may change the rows.
 * - `forMigration` also lets them change the tables.
 *
 * A setup that only inserts first rows must not do so on each instance. Unless the class says how often it runs,
 * `construct` guesses that by the rules in `setup-once.ts`.
 */

import { lacksDefinition } from "../compat/missed-definitions.ts";
import { repeatedSetup, setupRules, skippedSetup } from "../compat/setup-once.ts";
import { type ClassConstructor, type Code, StorageFailure } from "../base/replicated-class.ts";
import { attempt, MustAwait, type Steps } from "../base/steps.ts";
import { type DeferredCall, dropCalls } from "../sandbox/deferred-calls.ts";
import type { MethodsHost } from "../machine/methods-host.ts";
import { thrownText } from "../base/thrown-text.ts";
import { type ConstructorMode, ConstructorSql, isDuplicateColumn } from "./constructor-sql.ts";
import { Instance } from "./instances.ts";
import { setsFields } from "./set-fields.ts";

export const constructorName = "constructor";

/** Runs code like a method. Returns the calls of bindings that it has made, which leave after the commit. */
export type RunCode = (code: Code, instance: Instance, setup?: ConstructorSql) => Steps<DeferredCall[]>;

export interface Constructed {
  readonly instance: Instance;
  readonly deferred: DeferredCall[];
  /** Whether the constructor has written or called anything, or would have if its writes had not been skipped. */
  readonly hasEffects: boolean;
}

const writing = { skipsWrites: false, isLenient: false };
/**
 * The two modes that skip writes, in the order in which they are tried. The lenient one is for a setup that was written
 * for 0.3.0, which ran it only once, and that fails when it runs again.
 */
const skipping = [false, true].map((isLenient) => ({ skipsWrites: true, isLenient }));

const lostFields =
  'The setup has set a field that no call will see, because setupRuns is "once-per-version". ' +
  'To load fields, use "every-start", and move one-time writes to onCreate() and onMigrate().';

/**
 * Undoes a construction whose setup has written although it should do so only once. `forReads` then constructs again.
 */
class RepeatedSetup extends Error {}

export class Construction {
  private readonly host: MethodsHost;
  private readonly code: ClassConstructor;
  private readonly run: RunCode;

  constructor(host: MethodsHost, code: ClassConstructor, run: RunCode) {
    this.host = host;
    this.code = code;
    this.run = run;
  }

  /** What the constructor writes becomes a part of the present command. */
  *forWrites(): Steps<Constructed> {
    if (this.host.object.isWrapped === true) {
      const instance = new Instance();
      return { instance, deferred: yield* this.run(this.code.construct, instance), hasEffects: true };
    }
    try {
      return yield* attempt(this.construct(writing));
    } catch (error) {
      if (error instanceof StorageFailure || error instanceof MustAwait) throw error;
      const constructed = yield* this.forReads();
      if (constructed.instance.lacksWrites && !(error instanceof RepeatedSetup)) {
        constructed.instance.end();
        throw failureOf(error);
      }
      return constructed;
    }
  }

  *forReads(): Steps<Constructed> {
    const errors: unknown[] = [];
    for (const mode of skipping) {
      try {
        return yield* this.construct(mode);
      } catch (error) {
        if (error instanceof StorageFailure || error instanceof MustAwait) throw error;
        errors.push(error);
      }
    }
    throw failureOf(errors[0]);
  }

  /**
   * Lets the constructor change the tables. If the class defines no `onCreate`, the setup does not run here, because
   * the default `onCreate` or `onMigrate` runs it next.
   */
  *forMigration(isLenient = false): Steps<Instance> {
    const instance = new Instance();
    const setup = isLenient ? new ConstructorSql(this.host, { ...writing, isLenient }) : undefined;
    try {
      yield* attempt(this.run({ ...this.code.construct, isAsync: true }, instance, setup));
    } catch (error) {
      // In 0.3.0 a constructor did not have to catch the error for a duplicate column, so it runs again in the lenient
      // mode.
      if (isLenient || !isDuplicateColumn(error)) throw error;
      return yield* this.forMigration(true);
    }
    if (this.runsOnce) this.warnOfFields(instance);
    if (this.runsOnce || !this.code.hasOnCreate || instance.callbacks.length === 0) return instance;
    // The setup can read tables that `onCreate` or `onMigrate` has yet to create. We ignore that error, because this
    // instance runs no method.
    const run = (): Promise<void> =>
      instance.runCallbacks().catch((error: unknown) => {
        if (!lacksDefinition(error) && !lacksDefinition((error as Error | null)?.cause)) throw error;
      });
    yield* this.run({ run, isAsync: true, reachesOutside: true }, instance);
    return instance;
  }

  /** Call it when `onCreate` or `onMigrate` has run on the instance. Returns the calls of bindings that are left. */
  *afterHook(instance: Instance): Steps<DeferredCall[]> {
    const { hasOnCreate, hasOnMigrate } = this.code;
    const callbacks = { run: () => instance.runCallbacks(), isAsync: true };
    const deferred = this.runsOnce && hasOnCreate ? yield* this.run(callbacks, instance) : [];
    // The constructor has seen the rows before the hook. And fields from a setup that runs once would only last until a restart.
    if (hasOnCreate || hasOnMigrate || this.runsOnce) this.host.object.instances.drop("migration");
    return deferred;
  }

  private get runsOnce(): boolean {
    return this.code.setupRuns === "once-per-version";
  }

  private warnOfFields({ object, callbacks }: Instance): void {
    for (const [at, callback] of callbacks.entries()) {
      callbacks[at] = async (mayFail) => {
        const hasSet = await setsFields(object, () => callback(mayFail), true);
        if (hasSet) this.host.refusals.warn(constructorName, lostFields);
      };
    }
  }

  private *construct(mode: ConstructorMode): Steps<Constructed> {
    const [instance, setup] = [new Instance(), new ConstructorSql(this.host, mode)];
    const writes = (): number => this.host.recorder.length + setup.skipped;
    const before = writes();
    yield* this.run(this.code.construct, instance, setup);
    const [rules, beforeCallbacks] = [setupRules(this.host.sql, this.host.object), writes()];
    let isSetupOnce = rules !== null && beforeCallbacks === before;
    let deferred: DeferredCall[] = [];
    if (instance.callbacks.length > 0) {
      // A setup of 0.3.0 can fail because it reads a row whose insertion was skipped. That release would not have run it at all.
      const missesWrite = (): boolean => mode.isLenient && setup.skipped > 0 && rules?.repeatsUpdates === false;
      const runCallbacks = (): Promise<void> => instance.runCallbacks(() => setup.hasClashed || missesWrite());
      const run = async (): Promise<void> => {
        if (isSetupOnce) isSetupOnce = !(await setsFields(instance.object, runCallbacks, rules?.countsAssignments));
        else await runCallbacks();
      };
      deferred = yield* this.run({ run, isAsync: true, reachesOutside: this.code.hasOnCreate }, instance, setup);
    }
    // A setup that fails when it runs again was not written for that, whatever it reads.
    if (rules?.repeatsUpdates === true && setup.updates.hasAny && !mode.isLenient) isSetupOnce = false;
    if (rules !== null && (writes() > beforeCallbacks || deferred.length > 0)) {
      this.host.refusals.warn(constructorName, isSetupOnce ? skippedSetup : repeatedSetup);
    }
    const hasEffects = writes() > before || deferred.length > 0;
    if (mode.skipsWrites || isSetupOnce) dropCalls(deferred);
    if (!mode.skipsWrites && isSetupOnce && hasEffects) {
      instance.end();
      throw new RepeatedSetup(skippedSetup);
    }
    instance.lacksWrites = setup.skipped > 0 && !isSetupOnce;
    return { instance, deferred, hasEffects };
  }
}

function failureOf(cause: unknown): Error {
  const text = thrownText(cause);
  const isOfTables = lacksDefinition(text) || text.includes("onMigrate()");
  const advice = isOfTables ? " A constructor can change the tables only when the version of its class rises." : "";
  return new Error(`The constructor failed: ${text}${advice}`);
}
