/** The operations on a replicated object as a whole: its status, its nodes, its export and its deletion. */

import { ApiError } from "../cluster/errors.ts";
import { foundGroup, placeGroup } from "../cluster/groups/creation.ts";
import { findNodes } from "../cluster/groups/deletion.ts";
import { type MemberReport, reportGroup } from "../cluster/node-status.ts";
import { recoverGroup } from "../cluster/recovery.ts";
import type { Target } from "../cluster/target.ts";
import { readMembers } from "../env.ts";
import { internalPath, type MemberSpecification, type NodeStatus } from "../protocol/calls.ts";
import { type DeletedRefusal, memberRecord, recoveryConfirmation } from "../protocol/membership.ts";
import { exportObject, restoreObject } from "./backup.ts";
import { encodeCall } from "./call-codec.ts";
import { clientOf } from "./object-calls.ts";

/** A node as `RAFT_MEMBERS` lists it. Its role is `voter` by default. */
export interface ObjectNode extends Pick<MemberSpecification, "id" | "locationHint"> {
  readonly role?: MemberSpecification["role"];
}

export interface ObjectStatus {
  /** The name of its group in log lines. Its nodes are the Durable Objects `group/id`. */
  readonly group: string;
  /** Null if no node that responds is the leader. */
  readonly leader: string | null;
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
  /** Returns all rows, stored values, schedules and the alarm as they were at one moment. */
  export(): Promise<Uint8Array>;
  /** Replaces them with those of an export that has the same version of the tables. It creates a deleted object again. */
  restore(bytes: Uint8Array): Promise<void>;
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

/** Forced recoveries raise the generation by one. A new object must begin above that of the deleted one, which no node remembers. */
const generationsPerEpoch = 1000;

/** @param using calls its argument with the object's target */
export function adminOf(using: <Result>(work: (target: Target) => Promise<Result>) => Promise<Result>): ObjectAdmin {
  return {
    status: () => using(status),
    export: () => using(exportObject),
    restore: (bytes) => using((target) => restoreObject(target, bytes, () => create(target))),
    delete: () => using(erase),
    create: () => using(create),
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
        });
      }),
  };
}

async function status(target: Target): Promise<ObjectStatus> {
  const { nodes, newest } = await reportGroup(clientOf(target), target);
  const describe = ({ member, report }: MemberReport): ObjectStatus["nodes"][number] =>
    "status" in report
      ? { ...member, status: report.status, reason: null }
      : { ...member, status: null, reason: report.reason };
  return {
    group: target.group,
    leader: newest?.status.role === "leader" ? newest.status.id : null,
    nodes: nodes.map(describe),
  };
}

async function erase(target: Target): Promise<void> {
  const cluster = clientOf(target);
  const { epoch, nodes } = await findNodes(cluster, target);
  // The record names former nodes, so it is deleted last.
  for (const ids of [nodes.filter((id) => id !== memberRecord.node), [memberRecord.node]]) {
    const attempts = await Promise.all(ids.map((id) => cluster.askNode(target, id, internalPath.delete, { epoch })));
    const missed = ids.filter((_, at) => attempts[at]?.kind !== "answer");
    if (missed.length === 0) continue;
    throw new ApiError(
      "node_unreachable",
      `${missed.join(", ")} did not respond, and may still have data. Call delete() again.`,
      { ambiguous: true },
    );
  }
}

/** All callers derive the same group from the deleted one, so they need no agreement. */
async function create(target: Target): Promise<void> {
  const cluster = clientOf(target);
  const attempts = await Promise.all(
    target.members.map(({ id }) => cluster.askNode(target, id, internalPath.status, {})),
  );
  const refusals = attempts.flatMap((attempt) =>
    attempt.kind === "refusal" && attempt.refusal.code === "deleted" ? [attempt.refusal] : [],
  );
  if (refusals.length === 0) return;
  const epoch = 1 + Math.max(...refusals.map((refusal) => (refusal as DeletedRefusal).epoch));
  const ids = (role: MemberSpecification["role"]): string[] =>
    target.members.filter((member) => member.role === role).map(({ id }) => id);
  const founding = {
    generation: epoch * generationsPerEpoch,
    startMs: 1,
    voters: ids("voter"),
    learners: ids("learner"),
  };
  await foundGroup(cluster, () => target, { epoch, founding }, true);
}

async function replaceNode(target: Target, id: string, by: ObjectNode): Promise<void> {
  if (by.id === id) {
    throw new ApiError("invalid_parameter", "The new node needs another id than the one that it replaces.");
  }
  const { members } = (await clientOf(target).leaderStatus(target)).status;
  const replaced = members.find((member) => member.id === id);
  if (replaced === undefined && !members.some((member) => member.id === by.id)) {
    throw new ApiError("invalid_parameter", `${id} is not a node of this object.`);
  }
  if (replaced === undefined) return;
  const others = members.filter((member) => member.id !== id && member.id !== by.id);
  const kept = others.map((member) => ({ id: member.id, role: member.promoting ? "voter" : member.role }));
  await setNodes(target, [...kept, { role: replaced.role, ...by }]);
}

async function setNodes(target: Target, nodes: readonly ObjectNode[]): Promise<void> {
  const wanted = readMembers({ ...target.env, RAFT_MEMBERS: nodes.map((node) => ({ role: "voter", ...node })) });
  await placeGroup(clientOf(target), target, wanted, "replace");
}
