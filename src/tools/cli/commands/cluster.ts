/** `members`, `transfer`, `recover` and `compaction`: administer a group. */

import { type Command, Option } from "commander";
import { repairWarning } from "../../shared/repair-warning.ts";
import type { Members, RaftAdmin } from "../../../client/index.ts";
import { commandFor } from "../../../group/base/group-name.ts";
import { type Context, contextOf, parseCount, reportChange } from "../context.ts";
import { showElapsed } from "../terminal/progress.ts";
import { addRecoverCommand } from "./recover.ts";
import { addRepairCommands } from "./repair.ts";
import { addReplaceCommands } from "./replace.ts";

interface AddFlags {
  readonly learner?: boolean;
  readonly region?: string;
  readonly force?: boolean;
}

export function addClusterCommands(program: Command): void {
  const members = program.command("members").alias("member").description("list and change the nodes of a group");
  const list = members
    .command("list", { isDefault: true })
    .description("print the nodes")
    .action(async () => {
      const { connection, output } = contextOf(list);
      const found = await connection.run((store) => store.members());
      if (output.isJson) for (const member of found) await output.json(member);
      else await output.table([["NODE", "ROLE", ""], ...found.map(({ id, role, detail }) => [id, role, detail])]);
    });
  const force = (): Option => new Option("--force", "even if the group may lose its majority");
  const add = members
    .command("add")
    .description("add a node, which votes as soon as it has caught up")
    .argument("<id>")
    .option("--learner", "never vote")
    .option("--region <hint>", "region of its object, such as apac")
    .addOption(force())
    .action(async (id: string, { learner, region, force: isForced }: AddFlags) => {
      const role = learner === true ? ({ role: "learner" } as const) : {};
      const member = { id, ...role, ...(region !== undefined && { location_hint: region }) };
      const context = contextOf(add);
      if (learner !== true) await warnOfRepair(context);
      await change(context, (admin) => admin.addMember(member, { force: isForced }));
    });
  const remove = members
    .command("remove")
    .description("remove a node")
    .argument("<id>")
    .addOption(force())
    .action(async (id: string, { force: isForced }: AddFlags) => {
      const context = contextOf(remove);
      await warnOfRepair(context);
      await change(context, (admin) => admin.removeMember(id, { force: isForced }));
    });
  for (const [verb, description] of [
    ["promote", "make a learner a voter"],
    ["demote", "make a voter a learner"],
  ] as const) {
    const command = members
      .command(verb)
      .description(description)
      .argument("<id>")
      .addOption(force())
      .action(async (id: string, { force: isForced }: AddFlags) => {
        await change(contextOf(command), (admin) => admin[`${verb}Member`](id, { force: isForced }));
      });
  }
  addReplaceCommands(members);

  const transfer = program
    .command("transfer")
    .alias("move-leader")
    .description("make another node the leader")
    .argument("[id]", "default: the most up-to-date voter")
    .action(async (id: string | undefined) => {
      const { connection, output } = contextOf(transfer);
      const leader = await connection.run(async (store) => {
        await showElapsed("transferring", store.transfer(id));
        return (await store.status()).leader;
      });
      await (output.isJson ? output.json({ leader }) : output.line(`${leader ?? "no node"} leads`));
    });

  addRecoverCommand(program);
  addRepairCommands(program);

  const compaction = program
    .command("compaction")
    .alias("compact")
    .description("delete the history before a revision")
    .argument("<revision>", "", parseCount)
    .action(async (revision: number) => {
      const context = contextOf(compaction);
      await context.connection.run((store) => store.compact(revision));
      await reportChange(context, { compact_revision: revision }, `compacted revision ${revision}`);
    });
}

/**
 * Warns if the automatic repair is on, which replaces lost nodes. Removing a node and adding it again by hand can then
 * leave one voter too many. The warning is printed before the change, because the change fails if the repair has
 * already replaced the node.
 */
async function warnOfRepair({ connection, output }: Context): Promise<void> {
  const warning = await connection.administer((admin) =>
    repairWarning(admin, commandFor(connection.group, "members replace ID")),
  );
  if (warning !== null) output.note(warning, "yellow");
}

async function change(context: Context, action: (admin: RaftAdmin) => Promise<Members>): Promise<void> {
  const { connection, output } = context;
  const result = await showElapsed("changing the members", connection.administer(action));
  const rows = result.members.map(({ id, role, promoting, location_hint: region }) => {
    return [id, promoting ? `${role}, votes soon` : role, region ?? ""];
  });
  if (!output.isJson) await output.table([["NODE", "ROLE", "REGION"], ...rows]);
  await reportChange(context, result);
}
