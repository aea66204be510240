/**
 * Finds the group that an operator has named: one of the store, a replicated object or a state machine.
 *
 * A name without a slash is that of a group of the store. `BOOK/acme` is the object or state machine `acme` of the
 * binding `BOOK`. In a path, the whole name is one percent-encoded segment: `/v1/groups/BOOK%2Facme/cluster`. No group of
 * the store can have such a name, so the store's own routes refuse it.
 */

import { callerOf, writesOf } from "../../store/http/auth/caller.ts";
import {
  enterRequest,
  type GroupRequest,
  groupRequest,
  keepAliveOf,
  type RouteCall,
  splitPath,
  timeoutMsOf,
} from "../../store/http/group-request.ts";
import { Parameters } from "../../store/http/parameters.ts";
import { type Handlers, type Resource, resourceWith } from "../../store/http/routes/resource.ts";
import { type Access, requireWholeDeployment } from "../../store/service/access/access.ts";
import { permitWhole } from "../../store/service/access/guard.ts";
import { defaultGroup, groupTarget, type Target } from "../../group/base/target.ts";
import { ApiError, groupDeleted } from "../../group/base/errors.ts";
import type { ClusterClient } from "../../group/client/cluster-client.ts";
import { replicatedBindings } from "./bindings.ts";
import { boundClasses, classBindings, hasObjects } from "./classes.ts";
import { type Env, hasStore, nodesOf, systemGroup } from "../../support/settings/env.ts";
import type { GroupKind } from "../../node/protocol/calls.ts";
import { clientOf, groupEnvironment, hasClient } from "../../group/client/binding-clients.ts";
import { groupOf, isHashedName } from "../../classes/calls/object-names.ts";

/** An existing group, with the client that reaches it. */
export interface NamedGroup {
  /** As the operator has written it, such as `default` or `BOOK/acme`. */
  readonly name: string;
  /** Null if no node has told it. */
  readonly kind: GroupKind | null;
  readonly cluster: ClusterClient;
  readonly target: Target;
}

export interface AnyGroupRequest extends NamedGroup, Pick<GroupRequest, "c" | "request" | "parameters"> {}

/** Declares a path below `/v1/groups/{group}` that serves every kind of group. */
export function anyGroupResource(path: string, handlers: Handlers<AnyGroupRequest>): Resource {
  return resourceWith((handle) => async (call) => await handle(await anyGroupRequest(call)), path, handlers);
}

export async function anyGroupRequest(call: RouteCall, find = findBoundGroup): Promise<AnyGroupRequest> {
  const { c, known } = call;
  const { group } = splitPath(c.req.path);
  if (!/%2f/i.test(group)) {
    const request = groupRequest(call);
    const target = c.req.method === "GET" ? await withoutCreation(request) : request.target;
    return { ...request, target, name: target.group, kind: "store" };
  }
  const request = c.req.raw;
  const parameters = new Parameters(request, known);
  const options = { timeoutMs: timeoutMsOf(parameters), keepAlive: keepAliveOf(c), writes: writesOf(request) };
  const { target, ...named } = await find(c.env, decodeName(group), callerOf(request), options);
  return { ...named, c, request, parameters, target: { ...target, memory: enterRequest(request, target.timeoutMs) } };
}

/**
 * The first call to a group of the store creates it, but an operator who only looks may have mistyped its name. So the
 * directory must have a group that no node knows. It has one that has lost its storage, or that awaits its restore.
 */
async function withoutCreation({ cluster, target }: GroupRequest): Promise<Target> {
  const { group, mustExist } = target;
  if (group === defaultGroup || group === systemGroup || mustExist === true) return target;
  return (await cluster.isUnused(target)) ? { ...target, mustExist: true } : target;
}

function decodeName(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    throw new ApiError("invalid_group", 'The name of a group must be percent-encoded UTF-8. Write "%" as "%25".');
  }
}

/** The rights of a token name only groups and keys of the store. So other groups need an administrator of everything. */
export function requireOperator(access: Access | undefined): void {
  requireWholeDeployment(access);
  permitWhole(access);
}

/**
 * Returns the object or state machine of a name such as `BOOK/acme`, and creates nothing. A name in the form of a hash
 * is that of the group itself, which is all that the lists know of some objects.
 *
 * @throws `forbidden`, `group_not_found` or `group_deleted`
 */
export async function findBoundGroup(...address: BoundAddress): Promise<NamedGroup> {
  return await requireBoundGroup(await addressBoundGroup(...address));
}

type BoundAddress = typeof addressBoundGroup extends (...address: infer Address) => unknown ? Address : never;

/** The same without a call, so the group may not exist. A call for a status starts a node, which may then migrate. */
export async function addressBoundGroup(
  env: Env,
  name: string,
  access: Access | undefined,
  { timeoutMs, keepAlive, writes }: Pick<Target, "keepAlive" | "writes"> & { readonly timeoutMs?: number | undefined },
): Promise<NamedGroup> {
  requireOperator(access);
  const [binding, own] = splitName(name);
  const nodeEnv = groupEnvironment(await replicatedNamespace(env, binding), env);
  const group = isHashedName(own) ? own : await groupOf(own);
  const target = groupTarget(nodeEnv, group, timeoutMs, keepAlive, writes);
  return { name, kind: null, cluster: clientOf(target), target };
}

export async function requireBoundGroup({ name, cluster, target }: NamedGroup): Promise<NamedGroup> {
  const [binding, own] = splitName(name);
  const { state, kind } = await cluster.lookUp(target);
  if (state === "deleted") throw groupDeleted();
  if (state === "unused") {
    const advice = "`raftctl status --all` lists the groups.";
    throw new ApiError("group_not_found", `${binding} has no group ${JSON.stringify(own)}. ${advice}`);
  }
  // The store records changes of its groups in its directory, which this way would bypass.
  if (kind === "store") {
    throw new ApiError("invalid_group", `${binding} has the nodes of the store. Name the group without its binding.`);
  }
  return { name, kind, cluster, target: kind === "object" ? { ...target, machine: "class" } : target };
}

function splitName(name: string): readonly [binding: string, own: string] {
  const slash = name.indexOf("/");
  return [name.slice(0, slash), name.slice(slash + 1)];
}

/** An ordinary Durable Object would be started by a call for a node, so a binding must be known to be replicated. */
async function replicatedNamespace(env: Env, binding: string): Promise<DurableObjectNamespace> {
  if (binding === "RAFT_NODE" && hasStore(env)) return nodesOf(env);
  const bound = new Map(classBindings(env).filter(([name]) => name !== "RAFT_NODE"));
  const namespace = bound.get(binding);
  if (namespace === undefined) {
    const cause = `This Worker has no Durable Object binding ${JSON.stringify(binding)}.`;
    throw new ApiError("group_not_found", `${cause} It has: ${[...bound.keys()].join(", ") || "none"}.`);
  }
  const isNamed = ({ name }: { readonly name: string }): boolean => name === binding;
  if (hasClient(namespace) || (await replicatedBindings(env)).known.some(isNamed)) return namespace;
  // The monitor can be down together with the nodes that an operator has to recover.
  const registered = boundClasses(env).find(isNamed);
  if (registered !== undefined && (await hasObjects(registered).catch(() => false))) return namespace;
  const advice = "If it is replicated, list it in the variable RAFT_CLASSES, and deploy.";
  throw new ApiError("group_not_found", `${binding} has no known replicated object or state machine. ${advice}`);
}
