/**
 * Finds the reason why a group that has never been written must not pass for a new one.
 *
 * The bucket may have its backup. Or `default` or the system group may await a restore: the whole deployment is then
 * probably new, and a group without a backup may have had data too. Or its name may be that of partitions, which a
 * client has left out. Or it was created outside its jurisdiction.
 */

import { parsePartition, partitionMarker } from "../../../client/base/partition-name.ts";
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
import { findOutside, type Visitor } from "../../../node/start/outside.ts";
import { firstOf, type Obstacle, type Sources, silence } from "../../../node/start/start-check.ts";
import { lastSavedMs } from "./last-saved.ts";

export interface Surroundings {
  readonly env: Env;
  readonly group: string;
  readonly visitor: Visitor;
  /**
   * Calls a near node of another group, without creating it. A query is a stale read. Returns null if the object has no
   * node or refuses, and undefined if it does not respond.
   */
  askNeighbor(group: string, path: string, body?: Uint8Array): Promise<Uint8Array | null | undefined>;
}

/** A group that has not responded. It stops no other group, but a node then checks again after its restart. */
type Unknown = "unknown";

/** What a new group needs to know of `default` or the system group. */
interface Other {
  readonly finding: Obstacle | Unknown | null;
  readonly acceptedMs?: number | undefined;
}

const firstGroups = [systemGroup, defaultGroup];
/** Long enough for the first election of a group. */
const leaderTimeoutMs = 5000;

export class StoreSources implements Sources {
  readonly silence: Obstacle;
  /** False if the last search has missed a response, or had no bucket. */
  isCertain = false;
  private readonly node: Surroundings;

  constructor(node: Surroundings) {
    this.node = node;
    this.silence = bucketIsSilent(node.group);
  }

  async find(): Promise<Obstacle | null> {
    const { env, group, visitor } = this.node;
    const bucket = env.RAFT_BACKUPS;
    const remedy = `To start without that data, or before a restore, run ${acceptance(group)} (POST /v1/groups/${group}/accept-empty).`;
    const [losses, ...others] = await Promise.all([
      bucket === undefined ? ["unknown" as const] : findLosses(this.node, (one) => savedIn(bucket, one)),
      findOutside(visitor, `The group ${group}`, remedy),
      firstGroups.includes(group) ? null : findPartitions(this.node),
    ]);
    const findings = [...losses, ...others];
    this.isCertain = !findings.includes("unknown");
    return firstOf(findings.filter((one) => one !== "unknown"));
  }

  /** Asks the same groups again, with the one backup that the search has found. */
  async stands({ cause }: Obstacle): Promise<boolean> {
    if (typeof cause !== "object") return true;
    const saved: Saved = (group) => Promise.resolve(group === cause.group ? cause.savedMs : null);
    return (await findLosses(this.node, saved)).some((one) => one !== "unknown" && one?.cause !== undefined);
  }
}

/** Returns the time of a group's newest backup, null if it has none, and undefined if the bucket fails. */
type Saved = (group: string) => Promise<number | null | undefined>;

function savedIn(bucket: R2Bucket, group: string): ReturnType<Saved> {
  return lastSavedMs(bucket, group).catch(() => undefined);
}

/** In the order in which an administrator restores the groups. */
async function findLosses(node: Surroundings, saved: Saved): Promise<Other["finding"][]> {
  const { group } = node;
  const [system, main, savedMs] = await Promise.all([
    group === systemGroup ? undefined : checkOther(node, saved, systemGroup),
    group === defaultGroup ? undefined : checkOther(node, saved, defaultGroup),
    saved(group),
  ]);
  const ownFinding = (): Obstacle | null => {
    if (savedMs === undefined) return bucketIsSilent(group);
    // Accepting an empty system group also gives up the groups that it listed.
    const givenUpMs = group === defaultGroup ? 0 : (system?.acceptedMs ?? 0);
    return savedMs === null || savedMs < givenUpMs ? null : awaitsRestore(group, savedMs, group);
  };
  return [system?.finding ?? null, ownFinding(), main?.finding ?? null];
}

/** Checks whether `default` or the system group awaits a restore. If it has data, one call to a near node shows that. */
async function checkOther(node: Surroundings, saved: Saved, other: string): Promise<Other> {
  const open = ({ settings }: NodeStatus): Other => ({ finding: null, acceptedMs: settings.marks?.acceptedMs });
  const answer = await node.askNeighbor(other, internalPath.status);
  const near = answer ? readStatus(answer) : undefined;
  if (near !== undefined && near.start === undefined) return open(near);
  const savedMs = await saved(other);
  if (savedMs === null) return { finding: null };
  // That node may lag, or the group may have moved to other nodes.
  const target = { ...deploymentTarget(node.env, other, leaderTimeoutMs), hasFewCalls: true };
  const { status } = (await new ClusterClient().leaderStatus(target).catch(() => undefined)) ?? {};
  if (status !== undefined && status.start === undefined) return open(status);
  // A group that is down is not known to be empty.
  if (status === undefined && answer === undefined) return { finding: "unknown" };
  // Without the bucket, only the acceptance of the called group lets it start.
  if (savedMs === undefined) return { finding: bucketIsSilent(node.group) };
  return { finding: status === undefined ? isUnconfirmed(other) : awaitsRestore(other, savedMs, node.group) };
}

/** Refuses a group that its use would create beside partitions of its name. */
async function findPartitions(node: Surroundings): Promise<Obstacle | Unknown | null> {
  const { env, group } = node;
  if (parsePartition(group) !== null || !readAccessSettings(env).createGroupsByUse) return null;
  const query = listQuery({ prefix: directoryKey("present", group + partitionMarker), limit: 1, keysOnly: true });
  const body = await node.askNeighbor(systemGroup, internalPath.query, encodeQuery(query));
  if (body === undefined) return "unknown";
  const answer = body && decodeAnswer(body);
  if (answer?.status !== "list" || answer.items.length === 0) return null;
  // That node may not know yet that an administrator has just created the group.
  const directory = new GroupDirectory(new ClusterClient(), { env, timeoutMs: leaderTimeoutMs });
  const listed = await directory.named("present", group, false).catch(() => undefined);
  if (listed === undefined) return "unknown";
  const [partition] = listed.flatMap((name) => parsePartition(name) ?? []);
  if (partition === undefined || listed.includes(group)) return null;
  const { count } = partition;
  const message =
    `There is no group ${group}, but there are ${count} partitions of that name. Pass \`partitions: ${count}\` to connect(), ` +
    `or name a partition, such as ${listed[0]}. To create a plain group beside them, run \`raftctl group put ${group}\`.`;
  return { code: "group_not_found", message, ambiguous: false };
}

const acceptance = (group: string): string => `\`raftctl --group ${group} accept-empty\``;

/** @param called the group that refuses the call */
function awaitsRestore(lost: string, savedMs: number, called: string): Obstacle {
  const cause = `The group ${lost} has started empty, but the bucket has its backup.`;
  const message = [
    lost === called ? cause : `${cause} Until that is settled, ${called} does not start empty either.`,
    `With API_TOKEN, run \`raftctl --group ${lost} restore --into ${lost}\` (POST /v1/groups/${lost}/restore?into=${lost}),`,
    "or `raftctl restore --all-groups` in a new deployment.",
    `To start without its data, or before a restore from a file, run ${acceptance(lost)} (POST /v1/groups/${lost}/accept-empty).`,
    "If you have changed the Worker's name or RAFT_JURISDICTION, undo that instead.",
  ].join(" ");
  return { code: "awaits_restore", message, ambiguous: false, cause: { group: lost, savedMs } };
}

export function unfinishedRestore(group: string): Refusal {
  const message =
    `The group ${group} has started empty, and no restore of all its keys has finished. Wait for the restore, or repeat it. ` +
    `To use the group as it is, run ${acceptance(group)} (POST /v1/groups/${group}/accept-empty).`;
  return { code: "awaits_restore", message, ambiguous: false };
}

function bucketIsSilent(group: string): Obstacle {
  return silence(
    `the group ${group} is empty, and the bucket has not responded, so it is unknown whether the group has a backup. ` +
      `Retry the request. If the group is new, ${acceptance(group)} (POST /v1/groups/${group}/accept-empty) starts it without the bucket.`,
  );
}

function isUnconfirmed(group: string): Obstacle {
  return silence(
    `a new group waits for the leader of ${group}, because that group may have started empty. Retry the request.`,
  );
}
