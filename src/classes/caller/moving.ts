/**
 * Sends each call to the side that has the object, while a class moves (docs/internals/moves.md).
 *
 * During a move, each name has two objects: a plain object in the old binding, and a replicated one. A caller with
 * `movingFrom()` does not know which one has the data. So it tries the replicated object first, with the flag
 * `mustHaveMoved`. If that refuses, the caller asks the plain object to move, and tries once more. If the move fails or
 * the call is refused again, it calls the plain object, which serves or forwards the call. A `Route` is that procedure,
 * and a "sweep" is an explicit `move()`.
 */

import { ignoring } from "../../group/base/errors.ts";
import { logAccess } from "../../group/base/log.ts";
import type { Target } from "../../group/base/target.ts";
import { groupEnvironment } from "../../group/client/binding-clients.ts";
import { isUnrestored } from "../../node/start/object-sources.ts";
import { movingBack } from "../base/move-back.ts";
import { forgetName, nameById, requireName } from "../calls/id-index.ts";
import { real } from "../sandbox/deferred-calls.ts";
import { requireNoFormerData } from "../transfer/former-object.ts";
import { readBackupStatus } from "../transfer/catalog-entry.ts";
import { type Absence, absenceIn, notHere } from "../transfer/residence.ts";

export interface MoveOptions {
  /**
   * If both the plain and the replicated object have taken writes, says whose data stays. The data of the other object
   * is lost. With `"plain"`, the alarm that the plain object last had comes back too, and runs even if it has already
   * run in the replicated object.
   */
  readonly keep?: "plain" | "replicated";
  /** Confirms that an id is from `newUniqueId`. A named object must move under its name, which its id does not show. */
  readonly isUnique?: boolean;
}

export interface MoveRequest extends MoveOptions {
  readonly name: string | undefined;
  /** The `namespaceId` of the replicated class in which the caller looks for the object. */
  readonly namespaceId: string;
  /** Whether the caller waits for the end of the move, and wants its error. */
  readonly isSweep?: true;
}

/** An object of a `movable` class. */
export interface OldObject {
  /** Returns the name of the replicated object, or null if the plain one serves. */
  $move(request: MoveRequest): Promise<string | null>;
}

export interface RoutedCall<Result> {
  readonly target: Target;
  /** Calls the replicated object, by default that of the stub. See `Call.mustHaveMoved`. */
  send(mustHaveMoved: boolean, name?: string): Promise<Result>;
  /** Makes the call on a plain object or its stub instead. */
  toPlain(plain: object): Promise<Result>;
}

export type Route = <Result>(call: RoutedCall<Result>) => Promise<Result>;

/** The bindings to which the `movable` classes of this Worker move. */
export const moveTargets = new Set<string>();

export const swappedAdvice = "Write replicas(newBinding).movingFrom(oldBinding).";
/** The old bindings whose validation error this isolate has logged. Every call would repeat it. */
const reported = new WeakSet<object>();

/**
 * Returns a text that is equal for all bindings of one class, in any Worker. A plain object stores it when it moves, to
 * find its replicated class again.
 */
export function namespaceId(namespace: DurableObjectNamespace): string {
  return namespace.idFromName("deployment").toString();
}

/**
 * Calls `otherwise` if the replicated object has refused the call because it does not have the data. The object stores
 * that refusal as the call's result, so a late repetition of the call can't run either.
 */
export function unlessAbsent<Result>(
  sent: Promise<Result>,
  otherwise: (absence: Absence) => Promise<Result>,
): Promise<Result> {
  return sent.catch((error: unknown) => {
    const absence = absenceIn(error);
    if (absence === undefined) throw error;
    return otherwise(absence);
  });
}

export function isMoveTarget(namespace: DurableObjectNamespace, env: object): boolean {
  return isAmong(moveTargets, namespace, env);
}

/**
 * Returns the route of a stub without `movingFrom()`, or undefined if no class moves to this binding. If the data is
 * still in the plain object, an unchecked call would start a second object beside it. So this route rejects a call to a
 * replicated object that has neither received its data nor been used.
 */
export function guardedRoute(namespace: DurableObjectNamespace, env: object): Route | undefined {
  if (!isMoveTarget(namespace, env)) return undefined;
  return (call) =>
    unlessAbsent(call.send(true), ({ isUsed }) => (isUsed ? call.send(false) : Promise.reject(notHere())));
}

/**
 * Returns the route of a stub from `movingFrom()`. If a move fails, the route falls back to the old binding, which
 * serves or forwards any call.
 *
 * @param name undefined if the caller has only an id
 * @param open returns a new stub of the old binding
 */
export function movingRoute(
  sides: { readonly from: DurableObjectNamespace; readonly to: DurableObjectNamespace },
  env: object,
  name: string | undefined,
  open: () => OldObject,
): Route {
  let stub: OldObject | undefined;
  // Counts this stub's pending calls to the plain object. A direct call to the replicated object could overtake them.
  let plainCalls = 0;
  // Calls keep their order only on one stub, and a stub can be broken after an error.
  const withOld = async <Result>(work: (old: OldObject) => Promise<Result>): Promise<Result> => {
    try {
      return await work((stub ??= open()));
    } catch (error) {
      stub = undefined;
      throw error;
    }
  };
  // During a deploy, the old object can still run a version without `$move`.
  const notMoved = (error: unknown): null => {
    // The plain object would serve in place of data that is elsewhere.
    if (isUnrestored(error)) throw error;
    const validationError = validationErrorBehind(error);
    if (validationError === undefined || reported.has(sides.from)) return null;
    reported.add(sides.from);
    logAccess({ event: "move_failed", name: name ?? null, reason: validationError.message });
    return null;
  };
  return async <Result>(call: RoutedCall<Result>): Promise<Result> => {
    const toPlain = (): Promise<Result> => {
      plainCalls += 1;
      return withOld((old) => call.toPlain(old)).finally(() => (plainCalls -= 1));
    };
    const movesBack = [sides.from, sides.to].some((side) => isAmong(movingBack(env), side, env));
    if (plainCalls > 0 || movesBack) return await toPlain();
    const sendTo = (found: string | null, otherwise: () => Promise<Result>): Promise<Result> =>
      found === null ? otherwise() : unlessAbsent(call.send(true, found), otherwise);
    const move = async (): Promise<Result> =>
      await sendTo(
        await withOld((old) => old.$move({ name, namespaceId: namespaceId(sides.to) })).catch(notMoved),
        toPlain,
      );
    if (name !== undefined) {
      return await unlessAbsent(call.send(true, name), async ({ isUsed }) => {
        if (!isUsed) await requireNoFormerData(groupEnvironment(sides.to, env), name);
        return await move();
      });
    }
    return await sendTo(await nameById(call.target), () => {
      forgetName(call.target);
      return move();
    });
  };
}

/**
 * Refuses an export or a restore as the object refuses a call with `mustHaveMoved`. While the plain object has the data, the export
 * would be empty or outdated, and the restore would have no effect. A deleted object passes, because a restore creates it again.
 */
export async function requireData(target: Target): Promise<void> {
  const status = await readBackupStatus(target).catch(ignoring("group_deleted"));
  if (status === undefined || status.state === "present") return;
  throw Object.assign(notHere(), { absence: { isUsed: false } satisfies Absence });
}

/**
 * Routes the calls for an id that the old namespace refuses, such as one of an earlier deployment. Only a name leads from it to a
 * plain object.
 */
export function foreignRoute(routeOf: (name: string) => Route): Route {
  let named: Route | undefined;
  return async (call) => {
    const name = await requireName(call.target);
    return await (name === call.target.group ? call.send(false, name) : (named ??= routeOf(name))(call));
  };
}

/** A namespace refuses the ids of all others. */
export function isIdOf(namespace: DurableObjectNamespace | undefined, text: string): boolean {
  try {
    return namespace?.idFromString(text) !== undefined;
  } catch {
    return false;
  }
}

/** Moves one object now, in the direction of the settings. Returns the side that has it. */
export async function sweep(
  namespace: DurableObjectNamespace,
  open: () => OldObject,
  name: string | undefined,
  options?: MoveOptions,
): Promise<"plain" | "replicated"> {
  if (![undefined, "plain", "replicated"].includes(options?.keep)) {
    throw new TypeError('keep must be "plain" or "replicated".');
  }
  const move = async (): Promise<string | null> =>
    await open().$move({ ...options, name, namespaceId: namespaceId(namespace), isSweep: true });
  const destination = await move().catch((error: unknown) => {
    if (!String(error).includes(restartsToMove)) throw validationErrorBehind(error) ?? error;
    return move();
  });
  return destination === null ? "plain" : "replicated";
}

export const restartsToMove = "The object restarts in order to move. Call again.";

/** Explains the error of `$move` in a class that is not `movable`. */
function validationErrorBehind(cause: unknown): TypeError | undefined {
  if (String(cause).includes("is replicated. Use replicas(binding)")) {
    return new TypeError(`movingFrom() got the binding of a replicated class. ${swappedAdvice}`, { cause });
  }
  if (!/\$move|does not support RPC/.test(String(cause))) return undefined;
  return new TypeError(
    `The class in movingFrom() is not movable, or its deploy is not over. Export movable(PlainClass, { to }) under the old class's name. ${swappedAdvice}`,
    { cause },
  );
}

function isAmong(bindings: Iterable<string>, namespace: DurableObjectNamespace, env: object): boolean {
  return [...bindings].some((binding) => real(Reflect.get(env, binding) as unknown) === namespace);
}
