/** `members replace` and `members leave`: put new nodes in place of others, without a moment with fewer voters. */

import type { Command } from "commander";
import type { Member } from "../../../client/index.ts";
import { findSuccessor, nextReplacementChanges, type Successor, successorIn } from "../../shared/node-changes.ts";
import { commandFor } from "../../../group/base/group-name.ts";
import type { Context } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import {
  addGroupFlags,
  forEachKindOfGroup,
  type GroupFlags,
  reportStep,
  reportWarning,
  unknownNode,
} from "./each-group.ts";
import { changeNodes, checkRegions, parseRegions } from "./node-changes.ts";

interface Move {
  readonly old: Member;
  readonly by: Successor;
}

export function addReplaceCommands(members: Command): void {
  const replace = addGroupFlags(members.command("replace"))
    .description("replace a node by a new one")
    .argument("<id>")
    .option("--region <hint>", "region of the new node (default: that of the old one)")
    .action(async (old: string, { region, allGroups, dryRun }: GroupFlags & { readonly region?: string }) => {
      if (region !== undefined) checkRegions([region]);
      let isKnown = false as boolean;
      await forEachKindOfGroup(replace, async (context) => {
        const present = await readMembers(context);
        const leaving = present.find(({ id }) => id === old);
        const begun = findSuccessor(present, old);
        isKnown ||= (leaving ?? begun) !== undefined;
        if (leaving === undefined) {
          const message =
            begun === undefined ? `${old} is not a member` : `${old} is gone, and ${begun.id} is a ${begun.role}`;
          if (begun !== undefined || allGroups === true) await reportStep(context, { step: "none" }, message);
          return;
        }
        await move(context, { old: leaving, by: successorIn(old, region ?? (begun ?? leaving).location_hint) }, dryRun);
      });
      if (!isKnown) throw unknownNode(replace, old);
    });

  const leave = addGroupFlags(members.command("leave"))
    .description("replace all nodes of a region, one at a time")
    .argument("<region>")
    .requiredOption("--to <regions>", "regions for the new nodes, such as wnam,apac", parseRegions)
    .action(async (region: string, { to, dryRun }: GroupFlags & { readonly to: readonly string[] }) => {
      checkRegions([region, ...to]);
      if (to.includes(region)) {
        throw new CliError(`--to names ${region}, which the nodes are to leave.`, exitCode.usage);
      }
      await forEachKindOfGroup(leave, async (context) => {
        const present = await readMembers(context);
        for (const { id } of present.filter(({ location_hint: hint }) => hint === null)) {
          const advice = `${commandFor(context.connection.group, `members replace ${id} --region REGION`)} moves it.`;
          reportWarning(context, `The region of ${id} is unknown, so it stays. ${advice}`);
        }
        const moves = movesOutOf(present, region, to);
        if (moves.length === 0) await reportStep(context, { step: "none" }, `no node is in ${region}`);
        for (const one of moves) await move(context, one, dryRun);
      });
    });
}

/**
 * Plans the replacement of each node in `region`, the voters first. A new node goes to the region of `to` with the
 * fewest voters. If an interrupted command has already added it in one of those regions, it stays there.
 */
export function movesOutOf(members: readonly Member[], region: string, to: readonly string[]): Move[] {
  const voters = members.filter(({ role }) => role === "voter");
  const taken = voters.map(({ location_hint: hint }) => hint);
  const votersIn = (hint: string): number => taken.filter((one) => one === hint).length;
  const inRegion = [...new Set([...voters, ...members])].filter(({ location_hint: hint }) => hint === region);
  // An interrupted command can leave a learner that was meant to replace a node. It needs no move of its own, because
  // the move of that node removes it.
  const isLeftOver = (member: Member): boolean =>
    member.role === "learner" && inRegion.some(({ id }) => findSuccessor(members, id) === member);
  return inRegion
    .filter((member) => !isLeftOver(member))
    .map((old) => {
      const { id } = old;
      const begun = to.filter((hint) => hint === findSuccessor(members, id)?.location_hint);
      const [target = null] = [...begun, ...to.toSorted((one, other) => votersIn(one) - votersIn(other))];
      taken.push(target);
      return { old, by: successorIn(id, target) };
    });
}

async function readMembers({ connection }: Context): Promise<readonly Member[]> {
  return (await connection.administer((admin) => admin.listMembers())).members;
}

async function move(context: Context, { old: replaced, by }: Move, isDryRun = false): Promise<void> {
  const old = replaced.id;
  if (by.region === null) {
    reportWarning(context, `The region of ${old} is unknown. Without --region, ${by.id} is created near the leader.`);
  } else if (replaced.role === "voter" && by.region !== replaced.location_hint) {
    const other = (await readMembers(context)).find((one) => one.role === "voter" && one.location_hint === by.region);
    if (other !== undefined) {
      reportWarning(context, `${by.id} and the voter ${other.id} would fail with the same region.`);
    }
  }
  const fields = { old, by: by.id, region: by.region };
  if (isDryRun) return await reportStep(context, { step: "planned", ...fields }, `would replace ${old} by ${by.id}`);
  await reportStep(context, { step: "begun", ...fields }, `copying the data to ${by.id}`);
  await changeNodes(context, [by.id], (members) => nextReplacementChanges(members, replaced, by));
  await reportStep(context, { step: "finished", ...fields }, `replaced ${old} by ${by.id}`);
}
