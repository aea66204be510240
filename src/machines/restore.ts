/**
 * Restores a group of a user's state machine from an export.
 *
 * A log entry can't hold a whole state, so a restore is a forced recovery of one node with the export as its state. If the other
 * nodes were still members then, they would elect a leader and acknowledge writes that are lost. So the leader first stages the
 * export beside its tables, then becomes the only member, installs the export, and adds the others again, which get a snapshot.
 */

import type { Target } from "../cluster/access/target.ts";
import { ApiError, returning } from "../cluster/base/errors.ts";
import { placeGroup } from "../cluster/system/groups/creation.ts";
import { internalPath, type MemberSpecification, type NodeStatus } from "../protocol/calls.ts";
import { encodeImport, type ImportRequest, transferPath } from "../protocol/machine-exports.ts";
import { recoveryConfirmation } from "../protocol/membership.ts";
import { createObject } from "../replicated/caller/admin.ts";
import { clientOf } from "../replicated/calls/object-calls.ts";
import type { ExportSource } from "../replicated/transfer/restore.ts";
import { readExport } from "./export.ts";
import { callOnce, explaining, persist } from "./transfer-calls.ts";

export interface RestoreOptions {
  /** Needed if the group has taken any command, because its state is lost. */
  readonly confirm?: typeof recoveryConfirmation;
}

/** An export that a node has staged. */
interface Staged {
  /** The status of that node, which led the group. */
  readonly status: NodeStatus;
  /** The members that the group gets afterwards. */
  readonly wanted: readonly MemberSpecification[];
  readonly request: Pick<ImportRequest, "described" | "isConfirmed">;
}

/** The time that each page may take on its way to a node, which is a few round trips around the world. */
const pageMs = 2000;
const notRestored = "Nothing was restored.";

export async function restoreGroup(target: Target, source: ExportSource, options?: RestoreOptions): Promise<void> {
  const confirm: unknown = options?.confirm;
  if (confirm !== undefined && confirm !== recoveryConfirmation) {
    throw new ApiError("not_confirmed", `${notRestored} Confirm the loss with { confirm: "${recoveryConfirmation}" }.`);
  }
  // The whole export is verified first, because staging creates a deleted group.
  const { pages } = await readExport(source, () => undefined).catch(explaining(notRestored));
  const staged = await stage(target, source, confirm !== undefined).catch(explaining(notRestored));
  const replaced = replaceState(
    { ...target, timeoutMs: target.timeoutMs + pages * staged.wanted.length * pageMs },
    staged,
  );
  // The group has a single node during these steps, so they go on if the caller leaves.
  target.keepAlive?.(replaced.catch(() => undefined));
  await replaced;
}

async function stage(target: Target, source: ExportSource, isConfirmed: boolean): Promise<Staged> {
  await createObject(target);
  let leader: Omit<Staged, "request"> | undefined;
  const { described } = await readExport(source, (exported, sequence, page) =>
    persist(target, async (left) => {
      if (sequence === 0 || leader === undefined) leader = await findLeader(left);
      const request = encodeImport({ step: "stage", described: exported, isConfirmed, sequence }, page);
      await callOnce(left, leader.status.id, transferPath.import, request);
    }),
  );
  if (leader === undefined) throw new ApiError("invalid_body", "The export has no pages.");
  return { ...leader, request: { described, isConfirmed } };
}

async function findLeader(target: Target): Promise<Omit<Staged, "request">> {
  const cluster = clientOf(target);
  const { status } = await cluster.leaderStatus(target);
  const present = status.members.map(({ promoting, ...member }): MemberSpecification => ({
    ...member,
    ...(promoting && { role: "voter" }),
  }));
  // The others are added in one change, so an interrupted restore leaves either all members or a single one.
  const wanted = present.length > 1 ? present : target.members;
  const half = { ...target, timeoutMs: Math.ceil(target.timeoutMs / 2) };
  const results = await Promise.all(wanted.map(({ id }) => cluster.askNode(half, id, internalPath.status, null)));
  const silent = wanted.filter((_, at) => results[at]?.kind === "unreachable").map(({ id }) => id);
  if (silent.length === 0) return { status, wanted };
  const advice = "Wait for it, or first give the group nodes that respond, with replaceNode() or setNodes().";
  throw new ApiError(
    "node_unreachable",
    `A restore needs every node, and ${silent.join(", ")} does not respond. ${advice}`,
  );
}

async function replaceState(target: Target, { status, wanted, request }: Staged): Promise<void> {
  const { id, groupId } = status;
  const place = (nodes: readonly MemberSpecification[], mode: "replace" | "force") =>
    persist(target, (left) => placeGroup(clientOf(target), left, nodes, mode));
  const install = encodeImport({ ...request, step: "install", groupId, untold: wanted.map((member) => member.id) });
  const failure = await place([{ id, role: "voter" }], "replace")
    .then(() => persist(target, (left) => callOnce(left, id, transferPath.import, install)))
    .then(() => null, returning());
  // A node that has missed its removal still has the former state, which only `force` replaces.
  const unplaced = await place(wanted, "force").then(() => null, returning());
  if (failure === null && unplaced === null) return;
  const advice = "Repeat the restore. Until then, the group may have a single node.";
  if (failure === null) explaining("The state is restored, but not every node has it yet.", advice, true)(unplaced);
  const isRefused = failure !== null && ["invalid_body", "not_confirmed", "store_full"].includes(failure.code);
  if (isRefused && unplaced === null) explaining(notRestored)(failure);
  explaining(
    "The restore was interrupted, and the group has either its former or the restored state.",
    advice,
    true,
  )(failure);
}
