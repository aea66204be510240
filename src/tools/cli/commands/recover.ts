/**
 * `recover`: restarts groups that have lost their majority, and gives them new nodes.
 *
 * A group that has lost its majority for good can never elect a leader again. A recovery makes one surviving node its
 * only member, which can lose committed writes that this node lacks. So the command first makes sure that no majority
 * responds, and then looks for the survivor with the newest log, unless the user has named a node. With `--add` it adds
 * new voters afterwards. It can be repeated after an interruption.
 */

import type { Command } from "commander";
import { type ForceOptions, type GroupState, RaftError, type Recovery } from "../../../client/index.ts";
import { recoveryOf } from "../../../node/protocol/group-id.ts";
import { commandFor, isBoundName } from "../../../group/base/group-name.ts";
import { withoutTerms } from "../cli-terms.ts";
import { type Context, contextOf, reportChange } from "../context.ts";
import { CliError, exitCode, messageOf } from "../exit.ts";
import { confirm } from "../input.ts";
import { showElapsed } from "../terminal/progress.ts";
import {
  addGroupFlags,
  forEachKindOfGroup,
  type GroupFlags,
  reportStep,
  reportWarning,
  unknownNode,
} from "./each-group.ts";
import { changeNodes, checkRegions, parseRegions } from "./node-changes.ts";

interface RecoverFlags extends GroupFlags {
  readonly add?: readonly string[];
  readonly force?: boolean;
  readonly yes?: boolean;
}

const nothingToRecover = "a majority responds, so there is nothing to recover";
/**
 * A group counts as lost if this many status calls in a row show no majority. In a degraded region about half of the
 * calls for a status fail or are late, so a single status often misses a voter that works.
 */
const maxLooks = 8;
/**
 * The timeout for the recovery of a stalled group, which has no leader although most voters respond. With a shorter
 * timeout, the server refuses to recover such a group.
 */
const stalledTimeoutMs = 30_000;

export function addRecoverCommand(program: Command): void {
  const command = addGroupFlags(program.command("recover"))
    .description("restart a group from one survivor, after the permanent loss of its majority")
    .argument("[id]", "default: the survivor with the newest log")
    .option("--add <regions>", "then add a new voter in each of these regions, such as wnam,apac", parseRegions)
    .option("--force", "even if another node has a newer log")
    .option("--yes", "do not ask")
    .action(async (node: string | undefined, flags: RecoverFlags) => {
      const { add, allGroups = false, dryRun = false, yes } = flags;
      checkRegions(add ?? []);
      if (add !== undefined && add.length % 2 === 1) {
        const hint = "With the survivor, the group then has an odd number of voters.";
        throw new CliError(`--add takes an even number of regions, not ${add.length}.`, exitCode.usage, hint);
      }
      if (flags.force === true && node === undefined) {
        throw new CliError("--force needs the id of a survivor.", exitCode.usage);
      }
      const context = contextOf(command);
      const { connection, output } = context;
      const where = allGroups
        ? `each group, object and state machine without a majority at ${connection.settings.url}`
        : connection.name;
      const question = `This drops all nodes but ${node ?? "one"} from ${where}, and can lose committed writes.`;
      if (!dryRun) await confirm(question, yes);
      if (node === undefined || allGroups || dryRun || add !== undefined) {
        let isKnown = false as boolean;
        await forEachKindOfGroup(command, async (own) => {
          const state = await lookForMajority(own);
          isKnown ||= state.nodes.some(({ id }) => id === node);
          if (allGroups && yes === true && !dryRun) refuseUnasked(own, state);
          await recoverGroup(own, state, node, flags);
        });
        if (node !== undefined && !isKnown) throw unknownNode(command, node);
        return;
      }
      const recovery = recoverFrom(context, [node], { force: flags.force });
      const { result, warning } = withoutTerms(await showElapsed("recovering", recovery));
      await reportChange(context, result, `recovered from ${node}`);
      const advice = `${warning}\n${commandFor(connection.group, "members add ID")} adds nodes.`;
      if (!output.isJson) output.note(advice.trim(), "yellow");
    });
}

/**
 * Throws for an object or a state machine that needs a recovery. A script that recovers the store has not accepted the
 * loss of their writes, which can't be undone.
 */
function refuseUnasked({ connection: { group } }: Context, state: GroupState): void {
  if (!isBoundName(group ?? "") || survivorsOf(state) === null) return;
  const cause = "It has no majority, but --yes covers only the groups of the store.";
  throw new CliError(`${cause} Run ${commandFor(group, "recover")}, or omit --yes and confirm.`, exitCode.usage);
}

/**
 * Returns the ids of the members that respond, sorted by the length of their logs, longest first. Returns null if the
 * group needs no recovery, because a majority of its voters responds and it is not stalled.
 */
export function survivorsOf(
  state: Pick<GroupState, "nodes"> & Partial<Pick<GroupState, "joint" | "leader">>,
): string[] | null {
  const { nodes, joint = false, leader } = state;
  const alive = nodes.filter(({ reachable, standing }) => reachable && standing === "member");
  const voters = nodes.filter(({ member }) => member === "voter");
  const responding = voters.filter((voter) => alive.includes(voter)).length;
  // A group can be stalled although most voters respond. In a joint configuration it needs majorities of both the old
  // and the new voters, and the status does not tell them apart. And if the original nodes that respond have lost their
  // storage, they wait for the others.
  const isStalled =
    (joint || alive.every(({ log }) => log?.last_index === 0)) && leader === null && responding < voters.length;
  if (2 * responding > voters.length && !isStalled) return null;
  return alive.toSorted((one, other) => (other.log?.last_index ?? 0) - (one.log?.last_index ?? 0)).map(({ id }) => id);
}

/**
 * Reads the group's status up to `maxLooks` times. Returns the first status that shows a majority, or else the last
 * status.
 */
async function lookForMajority({ connection }: Context): Promise<GroupState> {
  for (let looks = 1; ; looks += 1) {
    const state = await connection.administer((admin) => admin.status());
    if (looks === maxLooks || survivorsOf(state) === null) return state;
  }
}

async function recoverGroup(
  context: Context,
  state: GroupState,
  node: string | undefined,
  flags: RecoverFlags,
): Promise<void> {
  const { connection, output } = context;
  const survivors = survivorsOf(state);
  if (survivors === null) {
    // An earlier command may have been interrupted after the recovery.
    const isAlone = state.nodes.filter(({ member }) => member === "voter").length === 1;
    if (isAlone && flags.add !== undefined) return await addVoters(context, state.group_id, flags);
    return await reportStep(context, { step: "none" }, nothingToRecover);
  }
  const candidates = survivors.filter((id) => id === (node ?? id));
  const [first] = candidates;
  if (first === undefined) {
    throw new RaftError(
      "unavailable",
      node === undefined ? "No member responds." : `${node} is not responding, or is not a member.`,
    );
  }
  const survivor = state.nodes.find(({ id }) => id === first);
  if (survivor?.log?.last_index === 0) {
    const loss = `${first} has no data, so a recovery leaves the group empty.`;
    const remedy = `Wait for the other nodes. If they are lost for good, name ${first} as the survivor, and restore a backup.`;
    if (node === undefined) throw new CliError(`${loss} ${remedy}`, exitCode.refused);
    reportWarning(context, loss);
  }
  const regions = [survivor?.location_hint, ...(flags.add ?? [])];
  const shared = regions.find((region, at) => regions.indexOf(region) < at);
  if (shared !== undefined) {
    reportWarning(
      context,
      `Several voters would fail with ${shared}. ${commandFor(connection.group, "members replace ID")} moves one.`,
    );
  }
  if (flags.dryRun === true) {
    const adding = flags.add === undefined ? "" : `, and add voters in ${flags.add.join(", ")}`;
    const dropped = state.nodes.map(({ id }) => id).filter((id) => id !== first);
    const line = `would recover from ${first}, drop ${dropped.join(", ")}${adding}`;
    return await reportStep(context, { step: "planned", node: first, dropped, regions: flags.add ?? [] }, line);
  }
  // The status has waited only briefly for each node. Before it recovers, the server looks for a majority itself, and
  // refuses with `group_alive` if it finds one.
  const isStalled = state.joint || 2 * survivors.length > state.nodes.length;
  const timeoutMs = isStalled ? Math.max(connection.timeoutMs, stalledTimeoutMs) : undefined;
  const recover = node === undefined ? recoverFromBest : recoverFrom;
  const recovery = recover(context, candidates, { force: flags.force, timeoutMs });
  const sent = await recovery.catch((error: unknown) => {
    if (error instanceof RaftError && error.code === "group_alive") return null;
    throw error;
  });
  if (sent === null) return await reportStep(context, { step: "none" }, nothingToRecover);
  const { result, warning } = withoutTerms(sent);
  await reportStep(context, { step: "recovered", ...result }, `recovered from ${result.node}`);
  if (!output.isJson) reportWarning(context, warning);
  if (flags.add !== undefined) await addVoters(context, result.group_id, flags);
}

/**
 * Recovers from one of the candidates. The server may know of members that joined later than those in the status, and
 * refuse because of them. The next status then shows these members, and the recovery is tried again with them.
 */
async function recoverFromBest(
  context: Context,
  candidates: readonly string[],
  options: ForceOptions,
): Promise<Recovery> {
  try {
    return await recoverFrom(context, candidates, options);
  } catch (error) {
    if (!(error instanceof RaftError && ["newer_survivor", "node_unreachable"].includes(error.code))) throw error;
    const survivors = survivorsOf(await context.connection.administer((admin) => admin.status())) ?? [];
    const later = survivors.filter((id) => !candidates.includes(id));
    if (later.length === 0) throw error;
    return await recoverFrom(context, later, options);
  }
}

/**
 * Tries the candidates in order. They are sorted by the length of their logs, but the longest log need not be the
 * newest. The server knows the terms, and refuses all survivors but the right one.
 */
async function recoverFrom(context: Context, candidates: readonly string[], options: ForceOptions): Promise<Recovery> {
  const [node = "", ...others] = candidates;
  try {
    return await context.connection.administer((admin) => admin.recover(node, options));
  } catch (error) {
    if (others.length === 0 || !(error instanceof RaftError && error.code === "newer_survivor")) throw error;
    return await recoverFrom(context, others, options);
  }
}

/**
 * Adds a voter in each region of `--add`. Their ids contain the generation of the group, which is the time of its
 * recovery. So they name Durable Objects that were never used before, and a repeated command computes the same ids.
 */
async function addVoters(context: Context, groupId: string | null, { add = [], dryRun }: RecoverFlags): Promise<void> {
  const generation = recoveryOf(groupId);
  if (generation === null) return await reportStep(context, { step: "none" }, "its one voter responds");
  const nodes = add.map((region, at) => ({
    id: `${generation.toString(36)}${at + 1}-${region}`,
    location_hint: region,
  }));
  const ids = nodes.map(({ id }) => id);
  if (dryRun === true) return await reportStep(context, { step: "planned", add: ids }, `would add ${ids.join(", ")}`);
  await changeNodes(context, ids, (members) => {
    // An interrupted command may have named other regions.
    const stale = members.filter(({ id }) => id.startsWith(generation.toString(36)) && !ids.includes(id));
    const missing = nodes.filter((one) => !members.some(({ id }) => id === one.id));
    const changes = [
      ...stale.map(({ id }) => ({ remove: id })),
      ...missing.map((one) => ({ add: { ...one, promote: true } })),
    ];
    return changes.length > 0 || members.some(({ promoting }) => promoting) ? changes : null;
  }).catch((error: unknown) => {
    if (!(error instanceof RaftError || error instanceof CliError)) throw error;
    const message = `The group is recovered, but its new voters are missing. ${messageOf(error)}`;
    throw new CliError(message, exitCode.ambiguous, "Repeat the command, with other regions if one does not respond.");
  });
  await reportStep(context, { step: "finished", add: ids }, `added the voters ${ids.join(", ")}`);
}
