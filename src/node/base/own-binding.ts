/**
 * Finds the binding through which a node reaches its peers.
 *
 * The library calls nodes through `RAFT_NODE`. A user's state machine can have any binding, beside the store's and those
 * of other state machines. Through `RAFT_NODE`, its nodes would take objects of another class for their peers.
 */

import { type Env, isNamespace } from "../../support/settings/env.ts";

/** Returns the environment with the binding of this object's class as `RAFT_NODE`. */
export function withOwnBinding(id: DurableObjectId, env: Env): Env {
  const given: unknown = env.RAFT_NODE;
  // A subclass has wrapped the binding, as a local cluster does.
  if (typeof given === "object" && !isNamespace(given)) return env;
  const bindings: readonly unknown[] = [given, ...Object.values<unknown>({ ...env })];
  const own = bindings.find((binding) => isNamespace(binding) && hasId(binding, id));
  return own === undefined || own === given ? env : { ...env, RAFT_NODE: own as DurableObjectNamespace };
}

/** An id need not have its name, and can belong to a jurisdiction. But only its own namespace parses it. */
export function hasId(namespace: DurableObjectNamespace, id: DurableObjectId): boolean {
  try {
    return namespace.idFromString(id.toString()).equals(id);
  } catch {
    return false;
  }
}
