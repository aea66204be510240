/**
 * Finds the binding through which a node reaches its peers.
 *
 * The library calls nodes through `RAFT_NODE`. A user's state machine can have any binding, beside the store's and those
 * of other state machines. Through `RAFT_NODE`, its nodes would take objects of another class for their peers.
 */

import { type Env, hasId, inJurisdiction, isNamespace, jurisdictionOf } from "../../support/settings/env.ts";
import { settingError } from "../../support/settings/setting-error.ts";

/** Returns the environment with the binding of this object's class as `RAFT_NODE`. */
export function withPeerBinding(id: DurableObjectId, env: Env): Env {
  const given: unknown = env.RAFT_NODE;
  // A subclass has wrapped the binding, as a local cluster does.
  if (typeof given === "object" && !isNamespace(given)) return env;
  const bindings: readonly unknown[] = [given, ...Object.values<unknown>({ ...env })];
  const own = bindings.find((binding) => isNamespace(binding) && hasId(binding, id));
  return own === undefined || own === given ? env : { ...env, RAFT_NODE: own as DurableObjectNamespace };
}

/**
 * Returns the environment with the jurisdiction in which this object lies. After a change of `RAFT_JURISDICTION`, an
 * alarm still wakes the nodes of the former one. By the setting, they would take the nodes of another group for their peers.
 */
export function inOwnJurisdiction(id: DurableObjectId, env: Env): Env {
  const place = ownJurisdiction(id, env);
  return place === env.RAFT_JURISDICTION ? env : { ...env, RAFT_JURISDICTION: place };
}

/** Returns an error if this object is not in the Worker's jurisdiction. */
export function displacement(id: DurableObjectId, env: Env): Error | null {
  const [place = "none", wanted = "none"] = [ownJurisdiction(id, env), jurisdictionOf(env)];
  if (place === wanted) return null;
  return settingError(
    `RAFT_JURISDICTION is ${wanted} in the Worker that has the nodes, and ${place} in the caller. Give both the same setting`,
  );
}

/** An id has its jurisdiction since 2026-03-26 (Cloudflare's changelog). One from an earlier alarm may have only its name. */
function ownJurisdiction(id: DurableObjectId, env: Env): string | undefined {
  const { name, jurisdiction } = id;
  if (typeof jurisdiction === "string") return jurisdiction;
  const wanted = jurisdictionOf(env);
  if (wanted === undefined || typeof name !== "string") return undefined;
  return inJurisdiction(env).RAFT_NODE.idFromName(name).equals(id) ? wanted : undefined;
}
