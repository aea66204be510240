/** `skip` and `settle`: let a group continue whose nodes fail at an entry, or disagree about its data. */

import type { Command } from "commander";
import { contextOf, parseCount, reportChange } from "../context.ts";
import { confirm } from "../input.ts";
import { showElapsed } from "../terminal/progress.ts";

interface RepairFlags {
  readonly onward?: boolean;
  readonly force?: boolean;
  readonly yes?: boolean;
}

export function addRepairCommands(program: Command): void {
  const skip = program
    .command("skip")
    .description("skip an entry of the log at which the nodes fail")
    .argument("<entry>", "as status prints it", parseCount)
    .option("--onward", "also skip the commands after it")
    .option("--force", "even without the nodes that do not respond")
    .option("--yes", "do not ask")
    .action(async (entry: number, { onward, force, yes }: RepairFlags) => {
      const context = contextOf(skip);
      const { connection } = context;
      const which = onward === true ? `all commands from entry ${entry} on` : `the command of entry ${entry}`;
      await confirm(`This drops ${which} in ${connection.name}, and can lose acknowledged writes.`, yes);
      const skipping = connection.administer((admin) => admin.skipEntry(entry, { onward, force }));
      const result = await showElapsed("skipping", skipping);
      const skipped = result.through === undefined ? `entry ${entry}` : `entries ${entry} to ${result.through}`;
      await reportChange(context, result, `skipped ${skipped}`);
    });

  const settle = program
    .command("settle")
    .description("end a dispute by giving all nodes the data of one")
    .argument("<id>", "the voter whose data is right")
    .option("--force", "even if no node reports a dispute")
    .option("--yes", "do not ask")
    .action(async (node: string, { force, yes }: RepairFlags) => {
      const context = contextOf(settle);
      const { connection } = context;
      await confirm(`This replaces the data of all other nodes of ${connection.name} with that of ${node}.`, yes);
      const settling = connection.administer((admin) => admin.settleDispute(node, { force }));
      await reportChange(context, await showElapsed("copying", settling), `all nodes have the data of ${node}`);
    });
}
