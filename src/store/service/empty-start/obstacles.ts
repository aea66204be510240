/**
 * Finds the reason why a group that has never been written must not pass for a new one.
 *
 * The bucket may have its backup. Or `default` or the system group may await a restore: the whole deployment is then
 * probably new, and a group without a backup may have had data too. Or its name may be that of partitions, which a
 * client has left out.
 *
 * Only `default` and the system group wait for a bucket that fails. Any other group then starts, so that new tenants
 * don't depend on R2.
 */

import { parsePartition, partitionMark } from "../../../client/base/partition-name.ts";
import { defaultGroup } from "../../../group/base/target.ts";
import { deploymentTarget } from "../store-target.ts";
import { ClusterClient } from "../../../group/client/cluster-client.ts";
import { directoryKey } from "../known-groups.ts";
import { GroupDirectory } from "../system/groups/directory.ts";
import { readAccessSettings } from "../../../support/settings/access.ts";
import { type Env, systemGroup } from "../../../support/settings/env.ts";
import { listQuery } from "../../model/operations.ts";
import { decodeAnswer, encodeQuery } from "../../model/query-codec.ts";
import { internalPath, type NodeStatus, type Refusal } from "../../../node/protocol/calls.ts";
import { readStatus } from "../../../node/protocol/read-status.ts";
import { awaitUpTo } from "../../../support/time/time.ts";
import { listBucket } from "../../../group/backups/bucket.ts";

export interface Surroundings {
  readonly env: Env;
  readonly group: string;
  /**
   * Calls a near node of another group, without creating it. A query is a stale read. Returns null if the object has no
   * node or refuses, and undefined if it does not respond.
   */
  askNeighbor(group: string, path: string, body?: Uint8Array): Promise<Uint8Array | null | undefined>;
}

export interface Clearance {
  readonly obstacle: Refusal | null;
  /** False if a source has not responded, or there is no bucket. */
  readonly isCertain: boolean;
}

const clear: Clearance = { obstacle: null, isCertain: true };
const unknown: Clearance = { obstacle: null, isCertain: false };
const blocked = (obstacle: Refusal): Clearance => ({ obstacle, isCertain: true });

/** The files with a backup's data, below its id. Ids sort by their time. */
const backupFile = /^(\d{8}T\d{6}Z)\/[^/]+\.ndjson\.gz$/;
const firstGroups = [systemGroup, defaultGroup];
/** How long a listing of the bucket may take, if the group can start without it, and if it can't. */
const listingMs = { optional: 3000, required: 20_000 };
/** Long enough for the first election of a group. */
const leaderTimeoutMs = 5000;

export async function findObstacle(node: Surroundings): Promise<Clearance> {
  const { env, group } = node;
  const bucket = env.RAFT_BACKUPS;
  const findings = await Promise.all([
    bucket === undefined ? [unknown] : findLosses(node, bucket),
    firstGroups.includes(group) ? clear : findPartitions(node),
  ]).then((found) => found.flat());
  return findings.find(({ obstacle }) => obstacle !== null) ?? (findings.includes(unknown) ? unknown : clear);
}

/** In the order in which an administrator restores the groups. */
async function findLosses(node: Surroundings, bucket: R2Bucket): Promise<Clearance[]> {
  const { group } = node;
  const [system, main, savedMs] = await Promise.all([
    group === systemGroup ? undefined : checkOther(node, bucket, systemGroup),
    group === defaultGroup ? undefined : checkOther(node, bucket, defaultGroup),
    lastSavedMs(bucket, group),
  ]);
  const ownFinding = (): Clearance => {
    if (savedMs === undefined) return firstGroups.includes(group) ? blocked(bucketIsSilent(group)) : unknown;
    // Accepting an empty system group also gives up the groups that it listed.
    const givenUpMs = group === defaultGroup ? 0 : (system?.acceptedMs ?? 0);
    return savedMs === null || savedMs < givenUpMs ? clear : blocked(awaitsRestore(group, group));
  };
  return [system?.finding ?? clear, ownFinding(), main?.finding ?? clear];
}

/** Checks whether `default` or the system group awaits a restore. If it has data, one call to a near node shows that. */
async function checkOther(
  node: Surroundings,
  bucket: R2Bucket,
  other: string,
): Promise<{ readonly finding: Clearance; readonly acceptedMs?: number | undefined }> {
  const open = ({ settings }: NodeStatus) => ({ finding: clear, acceptedMs: settings.marks?.acceptedMs });
  const answer = await node.askNeighbor(other, internalPath.status);
  const near = answer ? readStatus(answer) : undefined;
  if (near !== undefined && near.start === undefined) return open(near);
  const savedMs = await lastSavedMs(bucket, other);
  if (savedMs === null) return { finding: clear };
  // That node may lag, or the group may have moved to other nodes.
  const target = { ...deploymentTarget(node.env, other, leaderTimeoutMs), hasFewCalls: true };
  const { status } = (await new ClusterClient().leaderStatus(target).catch(() => undefined)) ?? {};
  if (status !== undefined && status.start === undefined) return open(status);
  // A group that is down is not known to be empty.
  if (status === undefined && answer === undefined) return { finding: unknown };
  if (savedMs === undefined) return { finding: blocked(bucketIsSilent(other)) };
  return { finding: blocked(status === undefined ? isUnconfirmed(other) : awaitsRestore(other, node.group)) };
}

/**
 * The time of a group's newest backup. Null unless that is of a written group, and undefined if the bucket fails.
 * It uses the listing alone, so that a Worker without backups need not bundle `Archive`.
 */
async function lastSavedMs(bucket: R2Bucket, group: string): Promise<number | null | undefined> {
  const folder = `${group}/`;
  const listed = listBucket(bucket, { prefix: folder, include: ["customMetadata"] }, Infinity).catch(() => undefined);
  const objects = await awaitUpTo(listed, firstGroups.includes(group) ? listingMs.required : listingMs.optional);
  if (objects === undefined) return undefined;
  const idOf = ({ key }: R2Object): string | undefined => backupFile.exec(key.slice(folder.length))?.[1];
  const newest = objects.map(idOf).findLast((id) => id !== undefined);
  const files = newest === undefined ? [] : objects.filter((object) => idOf(object) === newest);
  // A file whose metadata was lost in a copy of the bucket may have any revision.
  const isWritten = files.some(
    ({ customMetadata: of }) => Number(of?.["revision"] ?? of?.["until"] ?? of?.["at"]) !== 1,
  );
  const timeOf = ({ customMetadata, uploaded }: R2Object): number => Number(customMetadata?.["time"] ?? uploaded);
  return isWritten ? files.reduce((lastMs, file) => Math.max(lastMs, timeOf(file)), 0) : null;
}

/** Refuses a group that its use would create beside partitions of its name. */
async function findPartitions(node: Surroundings): Promise<Clearance> {
  const { env, group } = node;
  if (parsePartition(group) !== null || !readAccessSettings(env).createGroupsByUse) return clear;
  const query = listQuery({ prefix: directoryKey("present", group + partitionMark), limit: 1, keysOnly: true });
  const body = await node.askNeighbor(systemGroup, internalPath.query, encodeQuery(query));
  if (body === undefined) return unknown;
  const answer = body && decodeAnswer(body);
  if (answer?.status !== "list" || answer.items.length === 0) return clear;
  // That node may not know yet that an administrator has just created the group.
  const directory = new GroupDirectory(new ClusterClient(), { env, timeoutMs: leaderTimeoutMs });
  const listed = await directory.named("present", group, false).catch(() => undefined);
  if (listed === undefined) return unknown;
  const [partition] = listed.flatMap((name) => parsePartition(name) ?? []);
  if (partition === undefined || listed.includes(group)) return clear;
  const { count } = partition;
  const message =
    `There is no group ${group}, but there are ${count} partitions of that name. Pass \`partitions: ${count}\` to connect(), ` +
    `or name a partition, such as ${listed[0]}. To create a plain group beside them, run \`raftctl group put ${group}\`.`;
  return blocked({ code: "group_not_found", message, ambiguous: false });
}

const acceptance = (group: string): string => `\`raftctl --group ${group} accept-empty\``;

/** @param called the group that refuses the call */
function awaitsRestore(lost: string, called: string): Refusal {
  const cause = `The group ${lost} has started empty, but the bucket has its backup.`;
  const message = [
    lost === called ? cause : `${cause} Until that is settled, ${called} does not start empty either.`,
    `With API_TOKEN, run \`raftctl --group ${lost} restore --into ${lost}\` (POST /v1/groups/${lost}/restore?into=${lost}),`,
    "or `raftctl restore --all-groups` in a new deployment.",
    `To start without its data, or before a restore from a file, run ${acceptance(lost)} (POST /v1/groups/${lost}/accept-empty).`,
    "If you have changed the Worker's name or RAFT_JURISDICTION, undo that instead.",
  ].join(" ");
  return { code: "awaits_restore", message, ambiguous: false };
}

export function unfinishedRestore(group: string): Refusal {
  const message =
    `The group ${group} has started empty, and no restore of all its keys has finished. Wait for the restore, or repeat it. ` +
    `To use the group as it is, run ${acceptance(group)} (POST /v1/groups/${group}/accept-empty).`;
  return { code: "awaits_restore", message, ambiguous: false };
}

export function bucketIsSilent(group: string): Refusal {
  const message =
    `the group ${group} is empty, and the bucket has not responded, so it is unknown whether the group has a backup. ` +
    `Retry the request. If the group is new, ${acceptance(group)} starts it without the bucket.`;
  return { code: "held", message, ambiguous: false };
}

function isUnconfirmed(group: string): Refusal {
  const message = `a new group waits for the leader of ${group}, because that group may have started empty. Retry the request.`;
  return { code: "held", message, ambiguous: false };
}
