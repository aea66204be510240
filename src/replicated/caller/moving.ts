/** Sends each call to the side that has the object, while a class moves (docs/internals/moves.md). */

import type { Target } from "../../cluster/target.ts";
import { mayWrite } from "../../settings/format.ts";
import { movingBack } from "../../settings/moves.ts";
import { forgetName, nameById } from "../calls/id-index.ts";
import { real } from "../sandbox/deferred-calls.ts";
import { type Absence, absenceIn, notHere } from "../transfer/residence.ts";

export interface MoveOptions {
  /** If both sides have taken writes, the one whose data stays. The data of the other one is lost. */
  readonly keep?: "plain" | "replicated";
  /** Confirms that an id is from `newUniqueId`. A named object must move under its name, which its id does not show. */
  readonly isUnique?: boolean;
}

export interface MoveRequest extends MoveOptions {
  readonly name: string | undefined;
  /** Whether the caller waits for the end of the move, and wants its error. */
  readonly isSweep?: true;
}

/** An object of a `movable` class. */
export interface OldObject {
  /** Returns the name of the replicated object, or null if the plain one serves. */
  $move(request: MoveRequest): Promise<string | null>;
}

/** One call of a stub. */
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

export function requireMoveFormat(env: object): void {
  if (!mayWrite(env, "0.5")) throw new Error('Objects move only with RAFT_FORMAT = "0.5" or later.');
}

/** Calls `otherwise` if the replicated object has refused the call. It keeps that result, so a late repetition can't run either. */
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

/** Without `movingFrom`, a call would start a second object beside the plain one. Returns undefined if no class moves here. */
export function guardedRoute(namespace: DurableObjectNamespace, env: object): Route | undefined {
  if (!isAmong(moveTargets, namespace, env) || !mayWrite(env, "0.5")) return undefined;
  return (call) =>
    unlessAbsent(call.send(true), ({ isUsed }) => (isUsed ? call.send(false) : Promise.reject(notHere())));
}

/**
 * The old binding serves or forwards any call, so it is the answer to every failure of a move.
 *
 * @param name undefined if the caller has only an id
 * @param open returns a new stub of the old binding
 */
export function movingRoute(
  namespace: DurableObjectNamespace,
  env: object,
  name: string | undefined,
  open: () => OldObject,
): Route {
  let stub: OldObject | undefined;
  // While the old object has calls of this stub, a direct one could overtake them.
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
  return async <Result>(call: RoutedCall<Result>): Promise<Result> => {
    const toPlain = (): Promise<Result> => {
      plainCalls += 1;
      return withOld((old) => call.toPlain(old)).finally(() => (plainCalls -= 1));
    };
    if (plainCalls > 0 || !mayWrite(env, "0.5") || isAmong(movingBack(env), namespace, env)) return await toPlain();
    const sendTo = (found: string | null, otherwise: () => Promise<Result>): Promise<Result> =>
      found === null ? otherwise() : unlessAbsent(call.send(true, found), otherwise);
    // During a deploy, the old object can still run a version without `$move`.
    const move = async (): Promise<Result> =>
      await sendTo(await withOld((old) => old.$move({ name })).catch(() => null), toPlain);
    if (name !== undefined) return await sendTo(name, move);
    return await sendTo(await nameById(call.target), () => {
      forgetName(call.target);
      return move();
    });
  };
}

/** Moves one object now, in the direction of the settings. Returns the side that has it. */
export async function sweep(
  open: () => OldObject,
  name: string | undefined,
  options?: MoveOptions,
): Promise<"plain" | "replicated"> {
  if (![undefined, "plain", "replicated"].includes(options?.keep)) {
    throw new TypeError('keep must be "plain" or "replicated".');
  }
  const move = async (): Promise<string | null> => await open().$move({ ...options, name, isSweep: true });
  const destination = await move().catch((error: unknown) => {
    if (!String(error).includes(restartsToMove)) throw error;
    return move();
  });
  return destination === null ? "plain" : "replicated";
}

export const restartsToMove = "The object restarts in order to move. Call again.";

function isAmong(bindings: Iterable<string>, namespace: DurableObjectNamespace, env: object): boolean {
  return [...bindings].some((binding) => real(Reflect.get(env, binding) as unknown) === namespace);
}
