/** Reaches the groups behind any binding, with one `ClusterClient` for each binding of the isolate. */

import { type Env, inJurisdiction } from "../../support/settings/env.ts";
import type { Target } from "../base/target.ts";
import { ClusterClient } from "./cluster-client.ts";

/** Groups of two bindings can have the same name, as can those of two jurisdictions. So each has a client with its own view. */
const clients = new WeakMap<object, Map<string | undefined, ClusterClient>>();
/** The real binding behind each one that was wrapped for a request. */
export const realBindings = new WeakMap<object, DurableObjectNamespace>();

/** The environment of a group whose nodes are objects of this binding. */
export function groupEnvironment(namespace: DurableObjectNamespace, env: object): Env {
  return { ...env, RAFT_NODE: namespace };
}

/** Returns the real binding of a target. The isolate's caches use it as their key. */
export function namespaceOf({ env }: Target): DurableObjectNamespace {
  return realBindings.get(env.RAFT_NODE) ?? env.RAFT_NODE;
}

export function clientOf(target: Target): ClusterClient {
  const namespace = namespaceOf(target);
  const byJurisdiction = clients.getOrInsertComputed(namespace, () => new Map());
  return byJurisdiction.getOrInsertComputed(target.env.RAFT_JURISDICTION, () => new ClusterClient());
}

/** Returns the namespace that has the nodes of a target, in place of its own `RAFT_NODE` if one is given. */
export function nodesOfTarget({ env }: Target, namespace?: DurableObjectNamespace): DurableObjectNamespace {
  return inJurisdiction(namespace === undefined ? env : groupEnvironment(namespace, env)).RAFT_NODE;
}

/** Whether this isolate has called a group of this binding. */
export function hasClient(namespace: DurableObjectNamespace): boolean {
  return clients.has(namespace);
}
