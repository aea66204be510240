/** `accept-empty`: lets a group that has started empty serve without the keys of its backup. */

import type { Command } from "commander";
import { reportChange } from "../context.ts";
import { forEachGroup } from "./each-group.ts";

export function addAcceptEmptyCommand(program: Command): void {
  const accept = program
    .command("accept-empty")
    .description("let a group that has started empty serve without the keys of its backup")
    .option("--all-groups", "in every group, beginning with _system")
    .action(() =>
      forEachGroup(accept, async (context) => {
        const { accepted } = await context.connection.administer((admin) => admin.acceptEmpty());
        const outcome = accepted ? "starts without its backup, which stays in the bucket" : "serves already";
        await reportChange(context, { accepted }, `${context.connection.group ?? "default"} ${outcome}`);
      }),
    );
}
