/**
 * Finds what the nodes of a replicated class need in the environment.
 *
 * The code for Raft groups finds its nodes through the binding `RAFT_NODE`. The nodes of a replicated class are objects
 * of that class, whose binding the user has named. So callers and nodes use a copy of the environment in which
 * `RAFT_NODE` is that binding.
 */

import { groupTarget, type Target } from "../../group/base/target.ts";
import { groupEnvironment } from "../../group/client/binding-clients.ts";
import { type Env, hasId, isNamespace } from "../../support/settings/env.ts";
import { type Circumstances, seedBytes } from "../codec/call-codec.ts";

/** The target of calls that are encoded for a replicated class, whose binding the user has named. */
export function classTarget(...args: Parameters<typeof groupTarget>): Target {
  return { ...groupTarget(...args), machine: "class" };
}

/**
 * Returns the inputs of a command that differ from node to node: the time, a random seed, and the hosts that effects
 * may call.
 */
export function circumstances(env: object): Circumstances {
  return { timeMs: Date.now(), seed: crypto.getRandomValues(new Uint8Array(seedBytes)), hosts: effectHosts(env) };
}

export function effectHosts(env: object): readonly string[] {
  const hosts: unknown = "RAFT_EFFECT_HOSTS" in env ? env.RAFT_EFFECT_HOSTS : [];
  if (Array.isArray(hosts) && hosts.every((host) => typeof host === "string")) return hosts;
  throw new Error('RAFT_EFFECT_HOSTS must be a list of host names, such as ["api.example.com"].');
}

/** The environment of a node. It calls its peers through the binding of its own class. */
export function nodeEnvironment(id: DurableObjectId, env: object): Env {
  const { name = "" } = id;
  const own = Object.values(env).find((binding) => {
    // A visited plain object can have a name with a lone surrogate, which arrives changed.
    return isNamespace(binding) && (binding.idFromName(name).equals(id) || hasId(binding, id));
  }) as DurableObjectNamespace | undefined;
  if (own === undefined) throw new Error("The Worker's configuration has no binding for the class of this object.");
  return groupEnvironment(own, env);
}
