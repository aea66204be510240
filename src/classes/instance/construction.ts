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
 * Nothing shows whether a setup is meant to write once or on each instance. So if it writes again, and the class does
 * not say which, the construction fails.
 */

import { missingName, needsName } from "../calls/ids.ts";
import { lacksDefinition } from "../earlier-releases/missed-definitions.ts";
import { type ClassConstructor, type Code, StorageFailure } from "../base/replicated-class.ts";
import { attempt, MustAwait, type Steps } from "../base/steps.ts";
import { type DeferredCall, dropCalls } from "../sandbox/deferred-calls.ts";
import type { MethodsHost } from "../machine/methods-host.ts";
import { thrownText } from "../base/thrown-text.ts";
import { type ConstructorMode, ConstructorSql } from "./constructor-sql.ts";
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

const writing = { skipsWrites: false, skipsDefinitions: false };
/**
 * The two modes that skip writes, in the order in which they are tried. Only a migration may change the tables, so the
 * second one is for a constructor that changes them at each start, such as one that drops a view and creates it again.
 */
const skipping = [false, true].map((skipsDefinitions) => ({ skipsWrites: true, skipsDefinitions }));

const lostFields =
  'The setup has set a field that no call will see, because setupRuns is "once-per-version". ' +
  'To load fields, use "every-start", and move one-time writes to onCreate() and onMigrate().';

const unstatedSetup =
  "Its blockConcurrencyWhile() would write again on each instance, and the class does not say whether it should. " +
  'Add `static readonly setupRuns = "once-per-version";` if it migrates or inserts initial rows. ' +
  'Use "every-start" if it loads fields, and its writes are safe to repeat.';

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
      if (constructed.instance.lacksWrites) {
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
    const { hasOnCreate, hasOnMigrate } = this.code;
    const callbacks = { run: () => instance.runCallbacks(), isAsync: true };
    const deferred = this.runsOnce && hasOnCreate ? yield* this.run(callbacks, instance) : [];
    // The constructor has seen the rows before the hook. And fields from a setup that runs once would only last until a restart.
    // An unstated setup runs again at once, so that it fails the first call, and not one after a later restart.
    if (hasOnCreate || hasOnMigrate || this.runsOnce || this.isUnstated) this.host.object.instances.drop("migration");
    return deferred;
  }

  /** A tool such as `wrangler dev` adds a setup to every class, so only a setup that writes needs `setupRuns`. */
  private get isUnstated(): boolean {
    const { hasCallbacks, hasOnCreate, setupRuns } = this.code;
    return hasCallbacks && !hasOnCreate && setupRuns === undefined && this.host.object.isWrapped !== true;
  }

  private get runsOnce(): boolean {
    return this.code.setupRuns === "once-per-version";
  }

  private *construct(mode: ConstructorMode): Steps<Constructed> {
    const [instance, setup] = [new Instance(), new ConstructorSql(this.host, mode)];
    const writes = (): number => this.host.recorder.length + setup.skipped;
    const before = writes();
    yield* this.run(this.code.construct, instance, setup);
    const { attempts } = setup;
    let deferred: DeferredCall[] = [];
    if (instance.callbacks.length > 0) {
      const run = (): Promise<void> => instance.runCallbacks();
      deferred = yield* this.run({ run, isAsync: true, reachesOutside: this.code.hasOnCreate }, instance, setup);
    }
    // A write that changes nothing today, such as the deletion of a missing key, would fail a call after a later restart.
    if (this.isUnstated && (setup.attempts > attempts || deferred.length > 0)) {
      dropCalls(deferred);
      instance.end();
      throw new Error(unstatedSetup);
    }
    const hasEffects = writes() > before || deferred.length > 0;
    if (mode.skipsWrites) dropCalls(deferred);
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

function failureOf(cause: unknown): Error {
  // The stub recognizes this error, sends the name, and calls again.
  if (needsName(cause)) return missingName();
  const text = thrownText(cause);
  const isOfTables = lacksDefinition(text) || text.includes("onMigrate()");
  const advice = isOfTables ? " A constructor can change the tables only when the version of its class rises." : "";
  return new Error(`The constructor failed: ${text}${advice}`);
}
