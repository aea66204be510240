/** The operations on a group as a whole that need no knowledge of its state machine. */

import { acceptAsEmpty } from "./administration/acceptance.ts";
import { ApiError } from "./base/errors.ts";
import { placeGroup, refuseMoves } from "./administration/placement.ts";
import { createUnlisted, eraseUnlisted } from "./administration/unlisted.ts";
import { type MemberReport, reportGroup } from "./administration/node-status.ts";
import { recoverGroup } from "./recovery/recovery.ts";
import type { Target } from "./base/target.ts";
import { checkedMembers, pathIn } from "../support/settings/env.ts";
import type { MemberSpecification, NodeStatus } from "../node/protocol/calls.ts";
import { recoveryConfirmation } from "../node/protocol/membership.ts";
import { clientOf, namespaceOf } from "./client/binding-clients.ts";
import { BackupCatalog } from "./backups/catalog.ts";
import { workerEnv } from "../support/platform/worker-runtime.ts";
import { isLocked } from "../support/platform/bucket-calls.ts";

/** A node as `RAFT_MEMBERS` lists it. Its role is `voter` by default. */
export interface ObjectNode extends Pick<MemberSpecification, "id" | "locationHint"> {
  readonly role?: MemberSpecification["role"];
}

export interface ObjectStatus {
  /** The name of its group in log lines. Its nodes are the Durable Objects `group/id`. */
  readonly group: string;
  /** Null if no node that responds is the leader. */
  readonly leader: string | null;
  /**
   * The last operation within a week that the library has refused without any caller seeing the error, such as a
   * `fetch` in an alarm. Missing if there is none.
   */
  readonly refusal?: NonNullable<NodeStatus["unseenRefusal"]>;
  /**
   * The alarm or one scheduled method that has thrown, and waits for its retry: its name, its id for `unschedule`, and when
   * it was first due. The leader logs each error as `method_failed`.
   */
  readonly failing?: NonNullable<NodeStatus["failingSchedule"]>;
  /** A summary of all effects, schedules and the alarm that are failing or set aside. Missing if there are none. */
  readonly failingWork?: NonNullable<NodeStatus["failingWork"]>;
  /** Each member with its own status, or with the reason why it has given none. */
  readonly nodes: readonly (MemberSpecification & {
    readonly status: NodeStatus | null;
    readonly reason: string | null;
  })[];
}

/** What `$admin` offers for a replicated object and for a group of a state machine alike. */
export interface CommonAdmin {
  /** Asks every node, and needs no leader. */
  status(): Promise<ObjectStatus>;
  /** Erases the storage of every node. Calls then fail with the code `group_deleted`, until `create` or `restore`. */
  delete(): Promise<void>;
  /** Lets a deleted object begin again without any data. Does nothing to one that exists. */
  create(): Promise<void>;
  /** Ends the error `awaits_restore` of an object whose data is elsewhere, and lets it start empty. It erases nothing. */
  acceptEmpty(): Promise<void>;
  /** Adds the node `by`, which needs a new id, and removes the node `id` once the new node has all data. */
  replaceNode(id: string, by: ObjectNode): Promise<void>;
  /** Adds and removes nodes until the object has exactly the given nodes. */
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

/** Calls its argument with the group's target. */
export type UsingTarget = <Result>(work: (target: Target) => Promise<Result>) => Promise<Result>;

/** @param probe see `Recovery.probe` */
export function commonAdminOf(using: UsingTarget, probe?: Uint8Array): CommonAdmin {
  return {
    status: () => using(status),
    delete: () => using((target) => deleteUnlisted(target, target.env.RAFT_BACKUPS)),
    create: async () => void (await using((target) => createUnlisted(clientOf(target), target))),
    acceptEmpty: () => using(acceptAsEmpty),
    replaceNode: (id, by) => using((target) => replaceNode(target, id, by)),
    setNodes: (nodes) => using((target) => setNodes(target, nodes)),
    recover: (node, options) =>
      using(async (target) => {
        const { confirm, force = false, ...others }: Readonly<Record<string, unknown>> = { ...options };
        const [unknown] = Object.keys(others);
        if (unknown !== undefined) {
          throw new ApiError("invalid_parameter", `Unknown option \`${unknown}\`. Use confirm, force.`);
        }
        if (typeof force !== "boolean") throw new ApiError("invalid_parameter", "`force` must be true or false.");
        if (confirm !== recoveryConfirmation) {
          throw new ApiError("not_confirmed", `Confirm the loss with { confirm: "${recoveryConfirmation}" }.`);
        }
        await recoverGroup(clientOf(target), target, { node, force, probe });
      }),
  };
}

/**
 * Erases a group, and records that in the bucket. An error of the bucket is not thrown, because the deletion itself has
 * succeeded. A later trigger then finds that the health registry no longer has the group.
 */
export async function deleteUnlisted(target: Target, bucket: R2Bucket | undefined): Promise<void> {
  await eraseUnlisted(clientOf(target), target);
  // A group from before `RAFT_JURISDICTION` shares its entry with the one inside, whose backups must not expire.
  const isOutside = target.env.RAFT_JURISDICTION === undefined && "RAFT_JURISDICTION" in workerEnv;
  if (bucket === undefined || isOutside) return;
  const [catalog, timeMs] = [BackupCatalog.of(bucket, namespaceOf(target)), Date.now()];
  try {
    const known = await catalog.entry(target.group);
    if (known !== undefined) await catalog.addDeletion(target.group, known, timeMs);
  } catch (error) {
    // If a bucket lock has refused the change, we store a failure, for which each cron trigger retries the object. The
    // catalog has logged any other error of the bucket.
    if (isLocked(error)) await catalog.addFailure(target.group, (error as Error).message).catch(() => undefined);
  }
}

async function status(target: Target): Promise<ObjectStatus> {
  const { nodes, newest } = await reportGroup(clientOf(target), target);
  const describe = ({ member, report }: MemberReport): ObjectStatus["nodes"][number] =>
    "status" in report
      ? { ...member, status: report.status, reason: null }
      : { ...member, status: null, reason: report.startFailure ?? report.reason };
  const refusals = nodes.flatMap((node) => describe(node).status?.unseenRefusal ?? []);
  const [refusal] = refusals.toSorted((one, other) => other.atMs - one.atMs);
  const { failingSchedule: failing, failingWork } = newest?.status ?? {};
  return {
    ...(refusal !== undefined && { refusal }),
    ...(failing !== undefined && { failing }),
    ...(failingWork !== undefined && { failingWork }),
    group: target.group,
    leader: newest?.status.role === "leader" ? newest.status.id : null,
    nodes: nodes.map(describe),
  };
}

async function replaceNode(target: Target, id: string, by: ObjectNode): Promise<void> {
  if (by.id === id) {
    throw new ApiError("invalid_parameter", "The new node needs a different id from the node that it replaces.");
  }
  // A list needs a voter, and `by` may be a learner.
  readNodes([by, { id }], ["by", ""]);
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

/**
 * Checks nodes by the rules of `RAFT_MEMBERS`, but refuses what that setting only warns of, and names the caller's
 * argument.
 *
 * @param names what a message calls each node, if the nodes were not passed as a list
 */
function readNodes(nodes: readonly ObjectNode[], names: readonly string[] = []): readonly MemberSpecification[] {
  const nameOf = (position?: number, field?: string): string => {
    const name = position === undefined ? undefined : names[position];
    if (name === undefined) return `The argument ${pathIn("nodes", position, field)}`;
    return `The argument ${[name, field].filter(Boolean).join(".")}`;
  };
  const refusal = (problem: string): Error => new ApiError("invalid_parameter", `${problem}.`);
  return checkedMembers(nodes, nameOf, refusal, (problem) => {
    throw refusal(problem);
  });
}

async function setNodes(target: Target, nodes: readonly ObjectNode[]): Promise<void> {
  const wanted = readNodes(nodes);
  refuseMoves((await clientOf(target).leaderStatus(target)).status.members, wanted);
  await placeGroup(clientOf(target), target, wanted, "replace");
}
