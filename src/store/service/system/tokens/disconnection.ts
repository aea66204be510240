/**
 * Ends the open connections of a token that has lost a right.
 *
 * A node serves a WebSocket without the Worker, so it does not notice that a token was changed or deleted. The routes
 * for tokens therefore call the nodes of each group that the token could use. The history of its record shows these
 * groups, so a repeated request completes one that has failed.
 */

import { internalPath } from "../../../../node/protocol/calls.ts";
import { mapInLanes } from "../../../../support/memory/lanes.ts";
import { Deadline, pause } from "../../../../support/time/time.ts";
import { hasGroup, maxWatchMs, openingAgeMs, type Quotas, roles } from "../../access/access.ts";
import type { ClusterClient } from "../../../../group/client/cluster-client.ts";
import { ApiError, ignoring } from "../../../../group/base/errors.ts";
import { type GroupPage, GroupDirectory } from "../groups/directory.ts";
import { tellNodes } from "../../../../group/administration/node-status.ts";
import type { Target } from "../../../../group/base/target.ts";
import { systemTarget } from "../../store-target.ts";
import { endOfSecret, type TokenRecord, TokenStore } from "./token-store.ts";

/** How long to wait for a connection that was authorized just before the change, and is still on its way to a node. */
const travelMs = 250;
const maxNodeMs = 2000;
const pageGroups = 1000;
/** How many groups are called at the same time. */
const parallelGroups = 16;
/** No connection has the rights of a record that was replaced this long ago. The margin is for caches and clocks. */
const recentMs = 2 * maxWatchMs;

/**
 * Call it after the token's record has changed. Its clients then open new connections, which are checked against the new record.
 * Returns the nodes that did not confirm as `group/node`, and the names or patterns of the groups that were not called.
 *
 * @param system the system group
 */
export async function disconnectToken(cluster: ClusterClient, system: Target, id: string): Promise<readonly string[]> {
  let groups: readonly string[] = ["*"];
  try {
    // The caller may just have revoked its own token, so this read is not authorized again.
    const records = await new TokenStore(
      cluster,
      systemTarget(system.env, system.timeoutMs, system.keepAlive),
    ).recordsSince(id, Date.now() - recentMs);
    if (records !== null) groups = outdatedGroups(records);
    return groups.length === 0 ? [] : await disconnectInGroups(cluster, system, id, groups);
  } catch (error) {
    // The change has succeeded, and its response may have the only copy of a new secret.
    if (error instanceof ApiError) return groups;
    throw error;
  }
}

/** The groups of the former records that grant more than the present one. */
function outdatedGroups([present, ...former]: readonly (TokenRecord | undefined)[]): string[] {
  const outdated = former.flatMap((record) => (!record || (present && covers(present, record)) ? [] : record.groups));
  return [...new Set(outdated)];
}

/** Whether the present record allows all that a connection with the former one may still do. */
function covers(present: TokenRecord, former: TokenRecord): boolean {
  const lastMs = Date.now() + maxWatchMs;
  const hasPrefix = (prefix: string): boolean => present.prefixes.some((own) => prefix.startsWith(own));
  const hasQuota = (name: keyof Quotas): boolean =>
    (present.quotas[name] || Infinity) >= (former.quotas[name] || Infinity);
  return (
    roles.indexOf(present.role) >= roles.indexOf(former.role) &&
    former.groups.every((group) => hasGroup(present, group)) &&
    (present.prefixes.length === 0 || (former.prefixes.length > 0 && former.prefixes.every(hasPrefix))) &&
    (["keys", "bytes", "requestsPerSecond"] as const).every(hasQuota) &&
    former.secrets.every(({ sha256 }) => endOfSecret(present, sha256) >= Math.min(endOfSecret(former, sha256), lastMs))
  );
}

/** @param groups names and patterns */
async function disconnectInGroups(
  cluster: ClusterClient,
  { env, members, timeoutMs, keepAlive }: Target,
  id: string,
  groups: readonly string[],
): Promise<readonly string[]> {
  // Until this pause has passed, an isolate may still authorize a new connection with its cached copy of the former
  // record.
  const pauseMs = openingAgeMs + travelMs;
  await pause(pauseMs);
  // The pause counts, so that the response arrives while the client still waits.
  const deadline = new Deadline(Math.max(timeoutMs - pauseMs, Math.min(timeoutMs, maxNodeMs)));
  const directory = new GroupDirectory(cluster, { env, timeoutMs, keepAlive });
  const waiting: string[] = [];
  let after: string | null = null;
  do {
    // Only groups in the directory are called, because a call to any other name would create a group.
    const page: GroupPage = await directory.page("present", after, pageGroups);
    waiting.push(...page.groups.filter((group) => hasGroup({ groups }, group)));
    after = page.next;
  } while (after !== null);
  const targetOf = (group: string): Target => ({ env, members, group, timeoutMs: maxNodeMs });
  const isAlone = waiting.length === 1;
  const unreached: string[] = [];
  while (waiting.length > 0 && deadline.remainingMs > 0) {
    const targets = waiting.splice(0, parallelGroups).map(targetOf);
    unreached.push(...(await Promise.all(targets.map((target) => disconnectInGroup(cluster, target, id)))).flat());
  }
  if (isAlone) return [...unreached, ...waiting];
  // The platform queues all but six calls, so those to healthy nodes may have timed out behind others.
  const silent = new Set<string>();
  const repeat = async (name: string): Promise<readonly string[]> => {
    const [group = "", node] = name.split("/");
    if (node === undefined || silent.has(node) || deadline.remainingMs <= 0) return [name];
    const missed = await tellNodes(cluster, targetOf(group), [node], internalPath.disconnect, id);
    for (const one of missed) silent.add(one);
    return missed.map(() => name);
  };
  return [...(await mapInLanes(unreached, repeat, { maxLanes: 6 })).flat(), ...waiting];
}

async function disconnectInGroup(cluster: ClusterClient, target: Target, id: string): Promise<readonly string[]> {
  // The statuses name the present members.
  const asked = await cluster.callAll(target, internalPath.status, maxNodeMs).catch(ignoring("overloaded"));
  // If the status calls were refused as `overloaded`, the known members are called anyway. Otherwise the token's holder
  // could keep its streams open by sending many requests.
  const nodes = (asked?.map(({ member }) => member) ?? cluster.members(target)).map((member) => member.id);
  const missed = await tellNodes(cluster, target, nodes, internalPath.disconnect, id);
  return asked === undefined ? [target.group] : missed.map((node) => `${target.group}/${node}`);
}
