/** Finds every node that may have a group's data, from the members and from the record of members beside them. */

import { identifiersIn } from "../../support/settings/env.ts";
import { internalPath, type NodeStatus } from "../../node/protocol/calls.ts";
import { parseJson } from "../../support/json/json.ts";
import { epochOf, type EpochRequest, memberRecord } from "../../node/protocol/membership.ts";
import type { ClusterClient } from "../client/cluster-client.ts";
import { ignoring } from "../base/errors.ts";
import { regionalRecords } from "../routing/node-client.ts";
import { idsOf, maxStatusMs, reportGroup, tellNodes } from "./node-status.ts";
import { type Target, within } from "../base/target.ts";

export interface FoundNodes {
  readonly epoch: number;
  readonly generation: number;
  readonly lastIndex: number;
  readonly nodes: readonly string[];
  readonly voters: readonly string[] | null;
  /** The nodes that any responding member lists. */
  readonly members: readonly string[];
  /** The highest applied index. */
  readonly index: number;
}

/** The nodes that have ever founded or joined a group. Null if the record does not respond. */
export async function readMemberRecord(
  cluster: ClusterClient,
  target: Target,
  name: string = memberRecord.node,
): Promise<readonly string[] | null> {
  const record = await cluster.askNode(target, name, memberRecord.path, []);
  return record.kind === "answer" ? identifiersIn(parseJson(record.body)) : null;
}

/**
 * Deletes the records of members in the regions, and ignores those that do not respond. A deletion need not wait for a
 * lost region, because a record that it misses has only the names of deleted nodes.
 */
export async function deleteRegionalRecords(
  cluster: ClusterClient,
  target: Target,
  request: EpochRequest,
): Promise<void> {
  const ids = regionalRecords.map(({ id }) => id);
  await tellNodes(cluster, within(target, maxStatusMs), ids, internalPath.delete, request);
}

/** Finds the present members, former ones, and the nodes on which the group would begin again. */
export async function findNodes(cluster: ClusterClient, target: Target): Promise<FoundNodes> {
  const [recorded, report] = await Promise.all([
    readMemberRecord(cluster, target),
    reportGroup(cluster, target).catch(ignoring("group_deleted")),
  ]);
  const statuses = report?.statuses ?? [];
  const members = [...target.members, ...cluster.members(target), ...statuses.flatMap((status) => status.members)];
  return {
    epoch: Math.max(0, ...statuses.map(({ groupId }) => epochOf(groupId))),
    generation: Math.max(0, ...statuses.map(({ generation }) => generation)),
    lastIndex: Math.max(0, ...statuses.map(({ log }) => log.lastIndex)),
    nodes: [...new Set([...members.map(({ id }) => id), ...(recorded ?? [])])],
    voters: confirmedVoters(statuses),
    index: Math.max(0, ...statuses.map(({ log }) => log.appliedIndex)),
    members: [...new Set(statuses.flatMap((status) => status.members.map(({ id }) => id)))],
  };
}

/** The voters of the best informed node, if a majority of them agrees. Otherwise silent nodes may have changed them. */
function confirmedVoters(statuses: readonly NodeStatus[]): readonly string[] | null {
  const votersOf = ({ members }: NodeStatus): string[] => idsOf(members, "voter");
  const [newest] = statuses.toSorted(
    (one, other) => other.generation - one.generation || other.log.appliedIndex - one.log.appliedIndex,
  );
  if (newest === undefined || newest.joint) return null;
  const voters = votersOf(newest);
  const agreeing = statuses.filter(
    (status) =>
      voters.includes(status.id) && status.groupId === newest.groupId && votersOf(status).join() === voters.join(),
  );
  return agreeing.filter(isWitness).length * 2 > voters.length ? voters : null;
}

/**
 * Whether a node remembers each change of the voters that it has helped to commit. A node that joins again, or that has lost its
 * storage, begins with the first configuration, wherever the group has moved since.
 */
function isWitness({ standing, groupId, log }: NodeStatus): boolean {
  // The empty log of a group that was created again has the term 1.
  return standing === "member" && log.lastTerm > (epochOf(groupId) === 0 ? 0 : 1);
}
