/**
 * Prepares the restore of a group that can't stage an export: one that is deleted, can't start, has stopped or is full.
 *
 * The group is erased and created again, and then refuses all calls until the export is installed. So nothing is erased
 * until a scratch object has started the deployed state machine over the export, and the caller has saved the present state.
 */

import { type Target, within } from "../../group/base/target.ts";
import { ApiError } from "../../group/base/errors.ts";
import { idsOf, isMajority, tellNodes } from "../../group/administration/node-status.ts";
import { placeGroup } from "../../group/administration/placement.ts";
import { createUnlisted } from "../../group/administration/unlisted.ts";
import { internalPath, type MemberSpecification } from "../../node/protocol/calls.ts";
import { parseJson } from "../../support/json/json.ts";
import { encodeImport, transferPath, type TrialAnswer, trialPrefix } from "../../node/protocol/machine-exports.ts";
import { memberRecord } from "../../node/protocol/membership.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import type { ExportSource } from "../../group/backups/export-source.ts";
import { readExport, tablesIn } from "./export.ts";
import { type InspectedGroup, inspectGroup, silenceMs } from "./inspection.ts";
import { callOnce, persist, reminding, requireResponses } from "./transfer-calls.ts";

/**
 * Throws unless the deployed state machine starts over the export. It changes no group.
 *
 * @returns for an export of 0.9.0, the tables that it is known not to have left out
 */
export async function tryExport(target: Target, source: ExportSource): Promise<readonly string[] | undefined> {
  const scratch = trialPrefix + crypto.randomUUID();
  const covered: string[] = [];
  const { described } = await readExport(source, async (exported, sequence, page) => {
    const body = encodeImport({ described: exported, isConfirmed: true, step: "stage", sequence }, page);
    const answered = await persist(target, (attempt) => callOnce(attempt, scratch, transferPath.trial, body));
    covered.push(
      ...(sequence === 0 ? tablesIn(page) : []),
      ...((parseJson(answered) as TrialAnswer | null)?.listed ?? []),
    );
  });
  return described.index === undefined ? covered : undefined;
}

/**
 * Stops all nodes of the group, and runs `save` meanwhile. Returns a function that replaces the group with an empty one, and
 * must be called at once. If this throws, the group continues.
 *
 * @param covered the result of `tryExport`
 */
export async function suspendGroup(
  target: Target,
  covered: readonly string[] | undefined,
  save?: () => Promise<void>,
): Promise<() => Promise<void>> {
  const suspend = (): Promise<InspectedGroup> => inspectGroup(target, "suspend");
  try {
    await persist(target, async () => requireErasable(target, await inspectGroup(target), covered));
    const before = await persist(target, async () => requireErasable(target, await suspend(), covered));
    if (save !== undefined) await reminding(suspend, save);
    const after = requireErasable(target, await suspend(), covered);
    if (after.newest?.appliedIndex !== before.newest?.appliedIndex) {
      throw new ApiError("unavailable", "The group has taken commands while it was being saved. Repeat the restore.");
    }
    return () => recreate(target, after);
  } catch (error) {
    await inspectGroup(target, "release").catch(() => undefined);
    throw error;
  }
}

/** Throws if the group could not be created again, or if it has rows that an export of 0.9.0 may have left out. */
function requireErasable(
  target: Target,
  group: InspectedGroup,
  covered: readonly string[] | undefined,
): InspectedGroup {
  const { newest, members, silent } = group;
  const missing = newest?.members.filter(({ id }) => !members.some((member) => member.id === id)) ?? target.members;
  requireResponses(missing.map(({ id }) => id));
  const founders = idsOf(target.members, "voter");
  const responding = founders.filter((id) => !silent.includes(id));
  // `createUnlisted` tolerates one former member that is lost.
  if (silent.length > 1 || silent.includes(memberRecord.node) || !isMajority(responding, founders)) {
    const message = `The group has to be created again, and ${silent.join(", ")} does not respond. Restore into another group.`;
    throw new ApiError("node_unreachable", message);
  }
  const table = members.flatMap(({ inherited }) => inherited).find((name) => covered?.includes(name) === false);
  if (table === undefined) return group;
  throw new ApiError(
    "invalid_body",
    `0.9.0 has made the export without the table ${table}, which has rows here. To lose them, add that table to \`tables\`. To keep them, restore into another group.`,
  );
}

async function recreate(target: Target, { ids, members, newest }: InspectedGroup): Promise<void> {
  const cluster = clientOf(target);
  const epoch = Math.max(...members.flatMap((member) => [member.epoch, member.generation]));
  await persist(target, async () => {
    const missed = await tellNodes(cluster, within(target, silenceMs), ids, internalPath.delete, { epoch });
    requireResponses(missed.filter((id) => members.some((member) => member.id === id)));
  });
  await persist(target, () => createUnlisted(cluster, target, { awaitsImport: true }));
  const former = (newest?.members ?? []).map(({ promoting, ...member }): MemberSpecification => ({
    ...member,
    role: promoting ? "voter" : member.role,
  }));
  await persist(target, () => placeGroup(cluster, target, former, "force"));
}
