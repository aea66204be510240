/** The operations on a replicated object as a whole: its status, its nodes, its export and its deletion. */

import { ApiError } from "../../cluster/base/errors.ts";
import { logAccess } from "../../cluster/base/log.ts";
import { foundGroup, placeGroup, refuseMoves } from "../../cluster/system/groups/creation.ts";
import { deleteRegionalRecords, findNodes, readRecord } from "../../cluster/system/groups/deletion.ts";
import { readStatus } from "../../protocol/read-status.ts";
import { type MemberReport, reportGroup } from "../../cluster/members/node-status.ts";
import { recoverGroup } from "../../cluster/recovery/recovery.ts";
import type { Target } from "../../cluster/access/target.ts";
import { readMembers } from "../../env.ts";
import { internalPath, type MemberSpecification, type NodeStatus } from "../../protocol/calls.ts";
import { type DeletedRefusal, epochOf, memberRecord, recoveryConfirmation } from "../../protocol/membership.ts";
import { exportObject } from "../transfer/whole-export.ts";
import { encodeCall } from "../codec/call-codec.ts";
import { clientOf, reworded } from "../calls/object-calls.ts";
import { getStream, putStream } from "../transfer/bucket.ts";
import { exportStream } from "../transfer/export-stream.ts";
import { type ExportSource, restoreObject } from "../transfer/restore.ts";
import { registerDeletion } from "../transfer/registration.ts";

/** A node as `RAFT_MEMBERS` lists it. Its role is `voter` by default. */
export interface ObjectNode extends Pick<MemberSpecification, "id" | "locationHint"> {
  readonly role?: MemberSpecification["role"];
}

export interface ObjectStatus {
  /** The name of its group in log lines. Its nodes are the Durable Objects `group/id`. */
  readonly group: string;
  /** Null if no node that responds is the leader. */
  readonly leader: string | null;
  /** The last refusal within a week that no caller has seen, such as that of `fetch` in an alarm. Missing if there is none. */
  readonly refusal?: NonNullable<NodeStatus["unseenRefusal"]>;
  /** Each member with its own status, or with the reason why it has given none. */
  readonly nodes: readonly (MemberSpecification & {
    readonly status: NodeStatus | null;
    readonly reason: string | null;
  })[];
}

/** Each method can be called again after it has failed. */
export interface ObjectAdmin {
  /** Asks every node, and needs no leader. */
  status(): Promise<ObjectStatus>;
  /** Returns all rows, stored values, schedules and the alarm as they were at one moment, in up to 32 MB. */
  export(): Promise<Uint8Array>;
  /** The same for an object of any size. Read the stream to its end, or cancel it. It fails if its node is lost. */
  exportStream(): Promise<ReadableStream<Uint8Array>>;
  /** Stores that stream in R2. If it fails, the key keeps its former content. */
  exportTo(bucket: R2Bucket, key: string): Promise<R2Object>;
  /**
   * Replaces the data with that of an export that has the same version of the tables. It creates a deleted object again. A damaged
   * or incomplete export changes nothing.
   * The source is read three times, and reopened if it breaks after the first. Effects of other objects get an error as their
   * result during a restore of several steps. After a restore into another object, new schedules can reuse the ids of those
   * that ran before the export, so delete a stored id when its method runs.
   */
  restore(source: ExportSource): Promise<void>;
  /** The same for an export in R2. */
  restoreFrom(bucket: R2Bucket, key: string): Promise<void>;
  /** Erases the storage of every node. Calls then fail with the code `group_deleted`, until `create` or `restore`. */
  delete(): Promise<void>;
  /** Lets a deleted object begin again without any data. Does nothing to one that exists. */
  create(): Promise<void>;
  /** Adds a node with a new id, and removes the other one when the new one has all data. */
  replaceNode(id: string, by: ObjectNode): Promise<void>;
  /** Adds and removes nodes until the object has these. */
  setNodes(nodes: readonly ObjectNode[]): Promise<void>;
  /**
   * Continues with one node after the others are lost for good. Refused while a majority responds, and without `force` if another
   * node has a newer log. Add nodes with `setNodes` afterwards.
   */
  recover(
    id: string,
    options: { readonly confirm: typeof recoveryConfirmation; readonly force?: boolean },
  ): Promise<void>;
}

/** How long a deletion or a creation waits for a node that does not respond. */
const silenceMs = 5000;

/** @param using calls its argument with the object's target */
export function adminOf(using: <Result>(work: (target: Target) => Promise<Result>) => Promise<Result>): ObjectAdmin {
  const restore = (source: ExportSource): Promise<void> =>
    using((target) => restoreObject(target, source, () => createObject(target)));
  return {
    status: () => using(status),
    export: () => using(exportObject),
    exportStream: () => using(exportStream),
    exportTo: (bucket, key) => using((target) => putStream(bucket, key, () => exportStream(target))),
    restore,
    restoreFrom: (bucket, key) => restore(() => getStream(bucket, key)),
    delete: () => using(erase),
    create: async () => void (await using(createObject)),
    replaceNode: (id, by) => using((target) => replaceNode(target, id, by)),
    setNodes: (nodes) => using((target) => setNodes(target, nodes)),
    recover: (node, options) =>
      using(async (target) => {
        const { confirm, force }: { readonly confirm?: unknown; readonly force?: unknown } = { ...options };
        if (confirm !== recoveryConfirmation) {
          throw new ApiError("not_confirmed", `Confirm the loss with { confirm: "${recoveryConfirmation}" }.`);
        }
        await recoverGroup(clientOf(target), target, {
          node,
          force: force === true,
          probe: encodeCall({ method: "", args: [] }),
        }).catch(reworded(/force=true/g, "{ force: true }"));
      }),
  };
}

async function status(target: Target): Promise<ObjectStatus> {
  const { nodes, newest } = await reportGroup(clientOf(target), target);
  const describe = ({ member, report }: MemberReport): ObjectStatus["nodes"][number] =>
    "status" in report
      ? { ...member, status: report.status, reason: null }
      : { ...member, status: null, reason: report.reason };
  const refusals = nodes.flatMap((node) => describe(node).status?.unseenRefusal ?? []);
  const [refusal] = refusals.toSorted((one, other) => other.atMs - one.atMs);
  return {
    ...(refusal !== undefined && { refusal }),
    group: target.group,
    leader: newest?.status.role === "leader" ? newest.status.id : null,
    nodes: nodes.map(describe),
  };
}

/**
 * Deleted nodes do not remember the members. So this keeps a rule on which `create` relies: when any node is erased, no other one
 * is a majority by itself.
 */
async function erase(target: Target): Promise<void> {
  const cluster = clientOf(target);
  const found = await findNodes(cluster, target);
  const nodes = found.nodes.filter((id) => id !== memberRecord.node);
  const { statuses, deletedEpochs, silent } = await survey(target, nodes);
  if (deletedEpochs.length === 0 && silent.length > 0 && (silent.length > 1 || !hasOthers(found.voters, silent))) {
    const message = `Nothing was erased: ${silent.join(", ")} did not respond, and could keep serving this object. Call delete() again later. restore() needs no deletion.`;
    throw new ApiError("node_unreachable", message, { ambiguous: false });
  }
  // The next object takes its generation from this number. Isolates ignore one below that of a recovery.
  const epoch = Math.max(
    found.epoch,
    found.generation,
    ...deletedEpochs,
    ...statuses.map(({ generation }) => generation),
  );
  const hasJoined = nodes.some((id) => !target.members.some((member) => member.id === id));
  const alone = statuses.filter(isOnlyVoter).map(({ id }) => id);
  // The record names former nodes, so it is deleted last.
  for (const ids of [alone, nodes.filter((id) => !alone.includes(id)), [memberRecord.node]]) {
    const missed = await eraseNodes(target, ids, epoch);
    if (missed.length === 0) continue;
    throw new ApiError(
      "node_unreachable",
      `${missed.join(", ")} did not respond, and may still have data. Call delete() again.`,
      { ambiguous: true },
    );
  }
  if (hasJoined) await deleteRegionalRecords(cluster, target, { epoch });
  await registerDeletion(target);
}

function hasOthers(voters: readonly string[] | null, silent: readonly string[]): boolean {
  return voters?.some((id) => !silent.includes(id)) === true;
}

function isOnlyVoter({ id, members }: NodeStatus): boolean {
  return members.every((member) => member.id === id || member.role !== "voter");
}

/** Returns the nodes that did not respond. */
async function eraseNodes(target: Target, ids: readonly string[], epoch: number): Promise<readonly string[]> {
  const cluster = clientOf(target);
  const attempts = await Promise.all(ids.map((id) => cluster.askNode(target, id, internalPath.delete, { epoch })));
  return ids.filter((_, at) => attempts[at]?.kind !== "answer");
}

async function survey(
  target: Target,
  ids: readonly string[],
): Promise<{ readonly statuses: NodeStatus[]; readonly deletedEpochs: number[]; readonly silent: string[] }> {
  const cluster = clientOf(target);
  const attempts = await Promise.all(ids.map((id) => cluster.askNode(briefly(target), id, internalPath.status, {})));
  return {
    statuses: attempts.flatMap((attempt) => (attempt.kind === "answer" ? (readStatus(attempt.body) ?? []) : [])),
    deletedEpochs: attempts.flatMap((attempt) =>
      attempt.kind === "refusal" && attempt.refusal.code === "deleted"
        ? [(attempt.refusal as DeletedRefusal).epoch]
        : [],
    ),
    silent: ids.filter((_, at) => {
      const attempt = attempts[at];
      return attempt?.kind === "unreachable" && attempt.reason !== "empty";
    }),
  };
}

function briefly(target: Target): Target {
  return { ...target, timeoutMs: Math.min(target.timeoutMs, silenceMs) };
}

/** Returns the epoch of the last deletion, when no majority of that object is left. Null if it was not deleted. */
async function settleDeletion(target: Target): Promise<number | null> {
  const founders = target.members.map(({ id }) => id);
  const recorded = await readRecord(clientOf(target), briefly(target));
  const nodes = [...new Set([...founders, ...(recorded ?? [])])];
  const { statuses, deletedEpochs } = await survey(target, nodes);
  if (deletedEpochs.length === 0) return null;
  const epoch = Math.max(...deletedEpochs);
  const living = Math.max(0, ...statuses.map(({ groupId }) => epochOf(groupId)));
  // The next object has begun. Its creation is repeated only while it may lack a leader.
  if (living > epoch) return living === epoch + 1 && !statuses.some(({ role }) => role === "leader") ? epoch : null;
  const missed = await eraseNodes(briefly(target), nodes, epoch);
  if (recorded !== null && missed.length <= 1) return epoch;
  const silent = recorded === null ? "The record of its nodes" : missed.join(", ");
  const message = `${silent} did not respond, so the deleted object could keep running beside a new one. Call again later.`;
  throw new ApiError("node_unreachable", message, { ambiguous: false });
}

/** All callers derive the same group from the deleted one, so they need no agreement. Returns whether the group was deleted. */
export async function createObject(target: Target): Promise<boolean> {
  const deletedEpoch = await settleDeletion(target);
  if (deletedEpoch === null) return false;
  const epoch = deletedEpoch + 1;
  const ids = (role: MemberSpecification["role"]): string[] =>
    target.members.filter((member) => member.role === role).map(({ id }) => id);
  const founding = {
    generation: epoch,
    startMs: 1,
    voters: ids("voter"),
    learners: ids("learner"),
  };
  await foundGroup(clientOf(target), () => target, { epoch, founding }, true);
  return true;
}

async function replaceNode(target: Target, id: string, by: ObjectNode): Promise<void> {
  if (by.id === id) {
    throw new ApiError("invalid_parameter", "The new node needs a different id from the node that it replaces.");
  }
  const { members } = (await clientOf(target).leaderStatus(target)).status;
  const replaced = members.find((member) => member.id === id);
  if (replaced === undefined && !members.some((member) => member.id === by.id)) {
    throw new ApiError("invalid_parameter", `${id} is not a node of this object.`);
  }
  if (replaced === undefined) return;
  const others = members.filter((member) => member.id !== id && member.id !== by.id);
  const kept = others.map((member) => ({ id: member.id, role: member.promoting ? "voter" : member.role }));
  await setNodes(target, [...kept, { role: replaced.role, ...by }], kept.length);
}

/** Checks nodes by the rules of `RAFT_MEMBERS`, but names the caller's argument. @param byAt the position of the argument `by` */
function readNodes(nodes: readonly ObjectNode[], byAt?: number): readonly MemberSpecification[] {
  const named = (mistake: string): string =>
    `${mistake.replace(/.*RAFT_MEMBERS/, "The argument nodes").replace(`nodes[${byAt}]`, "by")}.`;
  try {
    return readMembers({ RAFT_MEMBERS: Array.isArray(nodes) ? nodes : [] }, (mistake) =>
      logAccess({ event: "field_warning", reason: named(mistake) }),
    );
  } catch (error) {
    throw new ApiError("invalid_parameter", named((error as Error).message));
  }
}

async function setNodes(target: Target, nodes: readonly ObjectNode[], byAt?: number): Promise<void> {
  const wanted = readNodes(nodes, byAt);
  refuseMoves((await clientOf(target).leaderStatus(target)).status.members, wanted);
  await placeGroup(clientOf(target), target, wanted, "replace").catch(reworded(/ force=true[^.]*\./g, ""));
}
