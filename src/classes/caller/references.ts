/**
 * Lends the functions and targets among the arguments of a call, and builds stubs for those in its result.
 *
 * References can't be stored in the log. So a command has only their positions, and its first result is a claim. The
 * stub then "meets" the claim's node by real RPC, and hands it the references. A returned reference stays on the
 * leader. The caller takes a "lease" on it, an RPC stub whose disposal tells the leader when it can let go.
 * `wrapped/references.ts` is the leader's side.
 */

import { nodesOfTarget } from "../../group/client/binding-clients.ts";
import type { Target } from "../../group/base/target.ts";
import { objectName } from "../../node/protocol/calls.ts";
import { anyField, openFunction } from "../base/references.ts";
import { awaitOrThrow } from "../../support/time/time.ts";
import { finalResult } from "../calls/collect.ts";
import { patienceOf, stoppedResponding } from "../calls/object-calls.ts";
import type { KeptReference } from "../codec/attachments.ts";
import { type CallResult, nameOfCall } from "../codec/call-codec.ts";
import { type Claim, claimIn, interrupted, isInterrupted, meetMethod } from "../codec/claim.ts";
import { onlyCallable, pipelined } from "./pipelining.ts";

export interface Peer {
  readonly target: Target;
  /** The real binding. The binding in `target` can be a wrapper that has only `fetch`, and no RPC. */
  readonly namespace: DurableObjectNamespace;
}

export interface Holder extends Peer {
  /** Calls a reference that the leader keeps, through the object's internal method `memberMethod`. */
  readonly invoke: (...args: unknown[]) => Promise<unknown>;
  /** Builds an `RpcTarget`, which the caller can pass on. */
  readonly build: (fields: PropertyDescriptorMap, memberOf: (name: string) => unknown) => object;
  /**
   * If the caller is itself an instance of a replicated class, the functions that run when that instance ends. Its node
   * outlives the instance, so the platform would not end the instance's leases.
   */
  readonly cleanups: Set<() => void> | undefined;
}

/**
 * Sends the references to the node that runs the call, and returns the call's final result. `first` is the result of
 * the command, in which the method has not started yet, because it waits for those references.
 */
export async function lend(
  peer: Peer,
  first: CallResult,
  lent: readonly object[],
  letNextGo: () => void,
): Promise<CallResult> {
  const claim = claimIn(first);
  if (claim === undefined) return first;
  const { promise: ended, resolve } = Promise.withResolvers<void>();
  await meet(peer, [claim], [() => resolve(), ...lent]);
  letNextGo();
  const result = await finalResult(peer.target, first);
  // The result takes another way than the callbacks, and must not overtake them.
  if (!isInterrupted(result)) await inTime(peer.target, claim, ended).catch(() => undefined);
  return result;
}

/**
 * Takes a lease on each reference of one result, and returns their stubs. A repeated call can get a stored result whose
 * references the node no longer has. The node then gives no lease, and the call fails.
 */
export async function hold(holder: Holder, references: readonly KeptReference[]): Promise<Disposable[]> {
  const claims = references.map(({ claim }) => claim);
  const leases = (await meet(holder, claims)) as readonly (Disposable | null)[];
  if (leases.includes(null)) throw interrupted(new Error("The functions and targets in its result are lost."));
  return references.map((reference, at) => stubFor(holder, reference, leases[at] as Disposable));
}

/** Makes one RPC call to the node that the claims name. They all name the same node. The call is never retried. */
async function meet({ namespace, target }: Peer, claims: readonly Claim[], lent?: readonly object[]): Promise<unknown> {
  const [claim] = claims as [Claim];
  try {
    const node = nodesOfTarget(target, namespace).getByName(objectName(target.group, claim.node));
    const call = Reflect.get(node, meetMethod) as (...args: unknown[]) => Promise<unknown>;
    const names = claims.map(({ id }) => nameOfCall(id));
    return await inTime(target, claim, call(names, lent));
  } catch (error) {
    throw interrupted(error);
  }
}

/** The lease ends when the stub and all its duplicates are disposed, and their calls have ended. */
function stubFor({ invoke, build, cleanups }: Holder, kept: KeptReference, lease: Disposable): Disposable {
  const { claim, fields, getters } = kept;
  let uses = 0;
  const endLease = (): void => {
    cleanups?.delete(endLease);
    lease[Symbol.dispose]();
  };
  const release = (): void => {
    uses -= 1;
    if (uses === 0) endLease();
  };
  const create = (): Disposable => {
    let isDisposed = false;
    uses += 1;
    const dispose = (): void => {
      if (!isDisposed) release();
      isDisposed = true;
    };
    const call = (method: string | null, args: readonly unknown[]): Promise<unknown> => {
      if (isDisposed) return pipelined(Promise.reject(new Error("RPC stub used after being disposed.")));
      const result = invoke(nameOfCall(claim.id), method, ...args);
      uses += 1;
      return pipelined(result.finally(release));
    };
    const memberOf = (name: string): unknown => {
      if (name === "then") return undefined;
      return name === "dup"
        ? create
        : onlyCallable((...args: unknown[]) => call(name, args), name, getters.includes(name));
    };
    const own = { [Symbol.dispose]: { value: dispose, configurable: true } };
    if (fields === undefined) return build(own, memberOf) as Disposable;
    const callable = (...args: unknown[]): Promise<unknown> => call(null, args);
    if (fields.includes(anyField)) {
      // A stub, such as Cap'n Web's, does not show its members. It may stand for a function, which callers use as one.
      const ofFunction = (name: string): unknown =>
        ["call", "apply", "bind"].includes(name) ? Reflect.get(Function.prototype, name) : memberOf(name);
      return openFunction(callable, own, ofFunction) as Disposable;
    }
    const members = Object.fromEntries([...fields, "dup"].map((name) => [name, memberOf(name)]));
    Object.defineProperties(callable, Object.getOwnPropertyDescriptors(members));
    return Object.defineProperties<object>(callable, own) as Disposable;
  };
  cleanups?.add(endLease);
  return create();
}

function inTime<Value>(target: Target, { node }: Claim, work: Promise<Value>): Promise<Value> {
  return awaitOrThrow(work, patienceOf(target), () => stoppedResponding(node));
}
