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
 * A class without `onCreate` and `onMigrate` may change its tables at any start, so `forWrites` runs definitions too.
 */

import { missingName, needsName } from "../calls/ids.ts";
import { lacksDefinition } from "../earlier-releases/missed-definitions.ts";
import { type ClassConstructor, type Code, StorageFailure } from "../base/replicated-class.ts";
import { attempt, MustAwait, type Steps } from "../base/steps.ts";
import { type DeferredCall, dropCalls } from "../sandbox/deferred-calls.ts";
import type { MethodsHost } from "../machine/methods-host.ts";
import { thrownText } from "../base/thrown-text.ts";
import { ConstructorSql } from "./constructor-sql.ts";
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

const lostFields =
  'The setup has set a field that no call will see, because setupRuns is "once-per-version". ' +
  'To load fields, use "every-start", and move one-time writes to onCreate() and onMigrate().';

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
    const checked = new ConstructorSql(this.host, { skipsWrites: false, definitions: "checked" });
    const first = yield* outcomeOf(attempt(this.construct(checked)));
    if (!("error" in first)) return first;
    if (this.mustDefine(checked)) {
      const defining = new ConstructorSql(this.host, { skipsWrites: false, definitions: "run" });
      const second = yield* outcomeOf(attempt(this.construct(defining)));
      if ("error" in second) throw failureOf(second.error, false);
      return second;
    }
    const constructed = yield* this.forReads();
    if (!constructed.instance.lacksWrites) return constructed;
    constructed.instance.end();
    throw failureOf(first.error, !this.code.setupOwnsTables);
  }

  *forReads(): Steps<Constructed> {
    const checked = new ConstructorSql(this.host, { skipsWrites: true, definitions: "checked" });
    const first = yield* outcomeOf(this.construct(checked));
    if (!("error" in first)) return first;
    // The migration of this version may have made the definitions that have failed.
    const skipping = new ConstructorSql(this.host, { skipsWrites: true, definitions: "skipped" });
    const second = yield* outcomeOf(this.construct(skipping));
    if ("error" in second) throw failureOf(first.error, !this.code.setupOwnsTables);
    second.instance.lacksWrites ||= this.mustDefine(checked);
    return { ...second, hasEffects: second.hasEffects || second.instance.lacksWrites };
  }

  /**
   * Lets the constructor change the tables. If the class defines no `onCreate`, the setup does not run here, because
   * the default `onCreate` or `onMigrate` runs it next.
   */
  *forMigration(): Steps<Instance> {
    const instance = new Instance();
    yield* this.run({ ...this.code.construct, isAsync: true }, instance);
    if (this.runsOnce) refuseFields(instance);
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
    const { hasOnCreate, setupOwnsTables } = this.code;
    const callbacks = { run: () => instance.runCallbacks(), isAsync: true };
    const deferred = this.runsOnce && hasOnCreate ? yield* this.run(callbacks, instance) : [];
    // The constructor has seen the rows before the hook. And fields from a setup that runs once would only last until a restart.
    if (!setupOwnsTables) this.host.object.instances.drop("migration");
    return deferred;
  }

  private mustDefine(setup: ConstructorSql): boolean {
    return this.code.setupOwnsTables && setup.lacksDefinitions;
  }

  private get runsOnce(): boolean {
    return this.code.setupRuns === "once-per-version";
  }

  private *construct(setup: ConstructorSql): Steps<Constructed> {
    const instance = new Instance();
    const writes = (): number => this.host.recorder.length + setup.skipped;
    const before = writes();
    yield* this.run(this.code.construct, instance, setup);
    let deferred: DeferredCall[] = [];
    if (instance.callbacks.length > 0) {
      const run = (): Promise<void> => instance.runCallbacks();
      deferred = yield* this.run({ run, isAsync: true, reachesOutside: this.code.setupWaits }, instance, setup);
    }
    // The code can have caught the refusal.
    if (this.mustDefine(setup)) {
      dropCalls(deferred);
      instance.end();
      throw new Error("It has yet to change the tables.");
    }
    const hasEffects = writes() > before || deferred.length > 0;
    if (setup.mode.skipsWrites) dropCalls(deferred);
    instance.lacksWrites = setup.skipped > 0;
    return { instance, deferred, hasEffects };
  }
}

/** Makes the setup fail if it sets a field, because another instance serves the calls. */
function refuseFields({ object, callbacks }: Instance): void {
  for (const [at, callback] of callbacks.entries()) {
    callbacks[at] = async () => {
      if (await setsFields(object, callback)) throw new Error(lostFields);
    };
  }
}

/** Returns an error of the class's code in place of throwing it. */
function* outcomeOf(steps: Steps<Constructed>): Steps<Constructed | { readonly error: unknown }> {
  try {
    return yield* steps;
  } catch (error) {
    if (error instanceof StorageFailure || error instanceof MustAwait) throw error;
    return { error };
  }
}

/** @param hasSteps whether only a migration can change the tables of the class */
function failureOf(cause: unknown, hasSteps: boolean): Error {
  // The stub recognizes this error, sends the name, and calls again.
  if (needsName(cause)) return missingName();
  const text = thrownText(cause);
  const isOfTables = hasSteps && (lacksDefinition(text) || text.includes("onMigrate()"));
  const advice = isOfTables ? " The constructor of this class can change the tables only when its version rises." : "";
  return new Error(`The constructor failed: ${text}${advice}`);
}
