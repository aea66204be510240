/** Lists the commands of raftctl that have no subcommands. */

import type { Command } from "commander";

export function leavesOf(command: Command): Command[] {
  return command.commands.length === 0 ? [command] : command.commands.flatMap(leavesOf);
}
