/**
 * Deletes a group: first in the directory, then at each node that may have its data.
 *
 * Nodes can be down and the Worker can end at any moment, so the decision is first written to the directory. The
 * group's entry names the nodes that still have to be erased. A repeated request, or the cron trigger, continues with
 * them.
 *
 * A name can be used again. The later group is the successor of the deleted one, and has a higher epoch. A repeated
 * request must never delete a successor by accident. The record of members lets the deletion also find former members.
 *
 * Until the deletion reaches a node, also a removed or lost one, it can serve stale reads of the old data. These can
 * reach `API_TOKEN`, patterns, JWT rules and bindings, but never the etcd users of a re-created group or tokens that
 * name it.
 */

import { type Env, systemGroup } from "../../../../support/settings/env.ts";
import { internalPath } from "../../../../node/protocol/calls.ts";
import { parseJson } from "../../../../support/json/json.ts";
import { epochOf, type EpochRequest, memberRecord, numbersPerMs } from "../../../../node/protocol/membership.ts";
import { ClusterClient } from "../../../../group/client/cluster-client.ts";
import { ApiError, ignoring } from "../../../../group/base/errors.ts";
import { askStatus, idsOf } from "../../../../group/administration/node-status.ts";
import { nameOfWrite } from "../../idempotency.ts";
import { defaultGroup, type Target, within } from "../../../../group/base/target.ts";
import { systemTarget } from "../../store-target.ts";
import { GroupDirectory, type GroupEntry } from "./directory.ts";
import {
  deleteRegionalRecords,
  findNodes,
  type FoundNodes,
  readMemberRecord,
} from "../../../../group/administration/recorded-nodes.ts";
import { term } from "../../../model/terms.ts";

/**
 * Identifies the group that a request means. Suppose that the response to a deletion is lost, another client creates
 * the group again, and the first client retries. Either field keeps that retry from deleting the new group.
 */
export interface Deletion {
  readonly epoch?: number | undefined;
  readonly idempotencyKey?: string | null;
}

/**
 * Deletes a group, and returns the nodes whose data may still exist. A repeated call, and `finishDeletions`, continue
 * with them. If this isolate ends at any point, the deletion is in the directory or has not begun.
 */
export async function deleteGroup(
  cluster: ClusterClient,
  target: Target,
  wanted: Deletion = {},
): Promise<readonly string[]> {
  const directory = new GroupDirectory(cluster, target);
  const idempotencyKey = await nameOfWrite({
    key: wanted.idempotencyKey ?? crypto.randomUUID(),
    session: target.group,
  });
  for (;;) {
    const entry = await directory.find(target.group);
    if (entry.deleted !== null) return await finishDeletion(cluster, target, directory, entry);
    const first = await findNodes(cluster, target);
    // The entry will name the group's voters only if a majority of them has responded, and no later request adds them.
    // In a large group, a healthy voter may have been missed because its call was queued behind calls to hanging nodes,
    // including nodes of the system group. So a large group is asked a second time.
    const found =
      first.voters === null && first.members.length > fewMembers ? await findAgain(cluster, target, first) : first;
    const epoch = Math.max(entry.present?.epoch ?? 0, found.epoch);
    const mayRepeat = entry.present?.awaitsRepetition === true || entry.unfinished !== null;
    if (wanted.epoch === undefined ? mayRepeat : wanted.epoch !== epoch) throw ofSuccessor(epoch);
    const { voters = [], learners = [], generation = 0, startMs = 0 } = entry.present?.founding ?? {};
    const nodes = [...new Set([...found.nodes, ...voters, ...learners, ...(entry.unfinished?.nodes ?? [])])];
    const deleted = {
      epoch,
      generation: Math.max(generation, found.generation),
      lastIndex: Math.max(startMs * numbersPerMs, found.lastIndex),
      awaitsRepetition: true,
    } as const;
    // Suppose that a forced recovery has replaced the group. The former majority may be back while the recovered group
    // is away. The responding nodes then have an earlier generation than the directory, and their list of voters is
    // outdated.
    const confirmed = found.generation < (entry.present?.generation ?? 0) ? null : found.voters;
    const former = found.epoch === epoch ? confirmed : foundersOf(entry, target);
    const members = found.epoch === epoch && former !== null && { members: found.members };
    const unfinished = { epoch, nodes, ...(former !== null && { voters: former }), ...members, index: found.index };
    const next: GroupEntry = { present: null, deleted, unfinished };
    const isDecided = await directory
      .replace(target.group, entry, next, { idempotencyKey })
      .catch(ignoring("idempotency_key_reused", "result_forgotten"));
    if (isDecided === true) return await finishDeletion(cluster, target, directory, next);
    // The store already knows the idempotency key. If two attempts of this request ran at the same time, the other one
    // has deleted this group. If the group is not deleted, the key was used for an earlier group of this name.
    if (isDecided === undefined && (await directory.find(target.group)).deleted === null) {
      throw new ApiError("idempotency_key_reused", ({ key }) => `This ${key} was used to delete an earlier group.`);
    }
  }
}

/**
 * A group with up to this many members is asked only once. The platform lets a request have six calls open, and queues
 * further ones. If a minority of five nodes hangs both in this group and in the system group, four calls are stuck, and
 * two remain for the healthy nodes. With more members, the hanging nodes can take all six.
 */
const fewMembers = 5;

/** Asks the nodes a second time. Uses the new result only if it confirms the voters and is not older than the first. */
async function findAgain(cluster: ClusterClient, target: Target, first: FoundNodes): Promise<FoundNodes> {
  const again = await findNodes(cluster, target);
  const isBetter = again.voters !== null && again.generation === first.generation && again.index >= first.index;
  if (!isBetter) return first;
  return {
    ...again,
    nodes: [...new Set([...first.nodes, ...again.nodes])],
    lastIndex: Math.max(first.lastIndex, again.lastIndex),
  };
}

function ofSuccessor(epoch: number): ApiError {
  const cause = "This request may be meant for an earlier group of this name, which is already deleted.";
  const advice = "To delete the current group, retry the request with";
  return new ApiError("not_confirmed", (door) => `${cause} ${advice} ${term(door, "epoch", `${epoch}`)}.`, {
    facts: { epoch },
  });
}

/**
 * Records that the client of a deletion has no reason to repeat it. Call it before a response reports the deletion as
 * complete. A later request without an epoch is then taken as meant for the successor.
 */
export async function closeDeletion(
  cluster: ClusterClient,
  { env, group, timeoutMs, keepAlive }: Target,
): Promise<void> {
  // The caller's token may have lost the group by now.
  const directory = new GroupDirectory(cluster, { env, timeoutMs, keepAlive });
  const entry = await directory.find(group);
  if (entry.deleted?.awaitsRepetition !== true || entry.unfinished !== null) return;
  const { awaitsRepetition: _, ...deleted } = entry.deleted;
  await directory.replace(group, entry, { ...entry, deleted });
}

/** The voters of a group whose creation has not been completed. Null for any other group. */
function foundersOf({ present }: GroupEntry, { members }: Target): readonly string[] | null {
  if (present?.creating === true) return idsOf(members, "voter");
  return present?.founding?.voters ?? null;
}

/** Completes the deletions of groups, by deleting the data of nodes that earlier attempts did not reach. */
export async function finishDeletions(env: Env): Promise<void> {
  const cluster = new ClusterClient();
  const target = systemTarget(env, finishTimeoutMs);
  const directory = new GroupDirectory(cluster, target);
  const { groups } = await directory.page("unfinished", null, maxFinished);
  for (const group of groups) {
    await finishDeletion(cluster, { ...target, group }, directory, await directory.find(group));
  }
}

/** How long `finishDeletions` waits for the nodes of one group. */
const finishTimeoutMs = 5000;
/**
 * The most groups that one call of `finishDeletions` handles. Nodes that are lost for good cost their timeout each
 * time, and must not use up the 15 minutes of a cron trigger.
 */
const maxFinished = 100;

/** Deletes the data of the nodes that a deletion has not reached yet. Returns those that do not respond. */
export async function finishDeletion(
  cluster: ClusterClient,
  target: Target,
  directory: GroupDirectory,
  entry: GroupEntry,
): Promise<readonly string[]> {
  const { unfinished } = entry;
  if (unfinished === null) return [];
  const request: EpochRequest = { epoch: unfinished.epoch };
  const told = new Set<string>();
  let latest = unfinished;
  const tell = async (id: string): Promise<string[]> => {
    if (told.has(id)) return [];
    told.add(id);
    const result = await cluster.askNode(target, id, internalPath.delete, request);
    if (result.kind !== "answer") return [id];
    const last = parseJson(result.body) as LastMembers | null | undefined;
    if (last?.index === undefined || last.index <= (latest.index ?? 0)) return [];
    latest = withMembers(latest, last);
    return await missed(last.members);
  };
  const missed = async (nodes: readonly string[]): Promise<string[]> => (await Promise.all(nodes.map(tell))).flat();
  const known = unfinished.nodes.filter((id) => id !== memberRecord.node);
  // The record of members can name nodes that the first attempt has not seen. So each attempt reads it, and it is
  // deleted last. If a new group of the same name exists, its nodes keep their data, and the record stays because that
  // group uses it.
  const [unreached, recorded] = await Promise.all([missed(known), readMemberRecord(cluster, target)]);
  const remaining = [...unreached, ...(await missed(recorded ?? []))];
  const keepsRecord = remaining.length > 0 || entry.present !== null;
  if (recorded === null && remaining.length === 0) remaining.push(memberRecord.node);
  const hasJoined = recorded?.some((id) => target.members.every((listed) => listed.id !== id)) === true;
  if (!keepsRecord && hasJoined) await deleteRegionalRecords(cluster, target, request);
  const nodes = keepsRecord || recorded === null ? remaining : await missed([memberRecord.node]);
  const next = { ...entry, unfinished: nodes.length === 0 ? null : { ...latest, nodes } };
  // If this write fails because the entry has changed since it was read, another call has made the same progress.
  const hasChanged = latest !== unfinished || nodes.join() !== unfinished.nodes.join();
  if (hasChanged) await directory.replace(target.group, entry, next);
  return remaining;
}

type Unfinished = NonNullable<GroupEntry["unfinished"]>;

/** The members that a node knew when it was deleted. A joint configuration has no `voters`. A node that 0.2.0 has erased has none stored. */
type LastMembers = Required<Pick<Unfinished, "index" | "members">> & Pick<Unfinished, "voters">;

/**
 * Updates a deletion with the members that an erased node has reported. A group can change its members until the
 * deletion reaches it, and it only ends when a majority of its last voters is erased.
 */
function withMembers({ voters, members, ...unfinished }: Unfinished, last: LastMembers): Unfinished {
  return {
    ...unfinished,
    index: last.index,
    ...(voters && last.voters && { voters: last.voters }),
    ...(members && { members: [...new Set([...members, ...last.members])] }),
  };
}

/** How long a recovery waits for the directory, which may be lost as well. */
const maxLookupMs = 2000;

/**
 * Stores the generation of a forced recovery in the directory, so that a later deletion waits for the recovered group
 * and not for the former majority. Errors are ignored, because the recovery counts even if the directory does not
 * respond.
 */
export async function recordRecovery(cluster: ClusterClient, target: Target, generation: number): Promise<void> {
  if (target.group === defaultGroup || target.group === systemGroup) return;
  const directory = new GroupDirectory(cluster, within(target, maxLookupMs));
  const record = async (entry: GroupEntry): Promise<unknown> =>
    entry.deleted ??
    (await directory.replace(target.group, entry, { ...entry, present: { ...entry.present, generation } }));
  await directory
    .find(target.group)
    .then(record)
    .catch(() => undefined);
}

/**
 * Throws `group_deleted` if the node has missed the deletion of its group. Such a node must not be recovered, because
 * the deletion would still erase it.
 */
export async function refuseDeletedNode(cluster: ClusterClient, target: Target, node: string): Promise<void> {
  if (target.group === defaultGroup || target.group === systemGroup) return;
  const brief = within(target, maxLookupMs);
  const directory = new GroupDirectory(cluster, brief);
  const entry = await directory
    .find(target.group)
    .catch(() => directory.find(target.group, { consistency: "stale" }))
    .catch(() => null);
  const deletedEpoch = entry?.deleted?.epoch ?? entry?.unfinished?.epoch;
  if (deletedEpoch === undefined) return;
  const status = await askStatus(cluster, brief, node);
  if (status === undefined || epochOf(status.groupId) > deletedEpoch) return;
  throw new ApiError("group_deleted", `${node} has only the data of a deleted group of this name.`);
}
