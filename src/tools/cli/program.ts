/** The commands of `raftctl`. */

import { Command } from "commander";
import manifest from "../../../package.json" with { type: "json" };
import { checkOptionsOf, usedGlobalOptions } from "./check-options.ts";
import { addBackupCommands } from "./commands/backup.ts";
import { addBenchCommand } from "./commands/bench.ts";
import { addCheckCommand } from "./commands/check.ts";
import { addClusterCommands } from "./commands/cluster.ts";
import { addCompletionCommands } from "./commands/completion.ts";
import { addCopyCommands } from "./commands/copy.ts";
import { addCostCommand } from "./commands/cost.ts";
import { addDevCommand } from "./commands/dev.ts";
import { addDumpCommand } from "./commands/dump.ts";
import { addExportCommand } from "./commands/export.ts";
import { addGroupCommand } from "./commands/group.ts";
import { addGrpcProxyCommand } from "./commands/grpc-proxy.ts";
import { addImportCommand } from "./commands/import.ts";
import { addInitCommand } from "./commands/init.ts";
import { addLeaseCommand } from "./commands/lease.ts";
import { addLockCommands } from "./commands/lock.ts";
import { addLoginCommands } from "./commands/login.ts";
import { addObjectsCommand } from "./commands/objects.ts";
import { addReadCommands } from "./commands/read.ts";
import { addReportCommand } from "./commands/report.ts";
import { addRevertCommand } from "./commands/revert.ts";
import { addStatusCommands } from "./commands/status.ts";
import { addSyncKvCommand } from "./commands/sync-kv.ts";
import { addCallCommand } from "./commands/call.ts";
import { addTableCommands } from "./commands/tables.ts";
import { addWorkCommand } from "./commands/work.ts";
import { addTokenCommand } from "./commands/token.ts";
import { addTopCommand } from "./commands/top.ts";
import { addTxnCommand } from "./commands/txn.ts";
import { addWatchCommands } from "./commands/watch.ts";
import { addWriteCommands } from "./commands/write.ts";
import { addGlobalOptions } from "./context.ts";
import { addExplanations } from "./help.ts";

const help = `
Exit codes:
  0  done
  1  the server refused the request, which had no effect
  2  wrong arguments or input
  3  the key is missing, a condition does not hold, or another client has the lock
     (txn: only with --fail; lock with a command has codes of its own)
  4  no server or no leader responds
  5  the token is missing, wrong or not allowed to do this
  6  the write may have taken effect, or a part of it has
  7  the output could not be written

If the output's pipe closes, commands that read or hold a lock exit with 0. backup -, take and
commands that print a secret exit with 7. All others finish their work.

Where a terminal gets a question, a script gets exit code 2, and the option that answers it.
An option without effect is refused, or gets a warning if the command only reads.
Use = to give a switch a value, or if a value starts with a dash: --prefix=--old.`;

export function createProgram(): Command {
  const program = new Command("raftctl")
    .description(
      "Command line of durable-raft. Its commands for keys, leases and locks follow etcdctl, and also work with etcd.",
    )
    .configureHelp({ showGlobalOptions: true, sortSubcommands: false, visibleGlobalOptions: usedGlobalOptions })
    .version(manifest.version, "--version", "print the version")
    .addHelpText("after", help)
    // commander must not print its errors, because `main.ts` prints them like all other errors.
    .configureOutput({ outputError: () => {} })
    .exitOverride();
  addGlobalOptions(program);
  program
    .command("version", { hidden: true })
    .description("print the version")
    .action(() => {
      process.stdout.write(`${manifest.version}\n`);
    });
  program.commandsGroup("Keys:");
  addReadCommands(program);
  addWriteCommands(program);
  addCopyCommands(program);
  addTxnCommand(program);
  addWatchCommands(program);
  addRevertCommand(program);
  program.commandsGroup("Files:");
  addImportCommand(program);
  addExportCommand(program);
  addBackupCommands(program);
  addSyncKvCommand(program);
  program.commandsGroup("Coordination:");
  addLeaseCommand(program);
  addLockCommands(program);
  program.commandsGroup("Objects and state machines:");
  addCallCommand(program);
  addTableCommands(program);
  addWorkCommand(program);
  addDumpCommand(program);
  program.commandsGroup("Cluster:");
  addStatusCommands(program);
  addTopCommand(program);
  addCostCommand(program);
  addClusterCommands(program);
  addGroupCommand(program);
  addObjectsCommand(program);
  addTokenCommand(program);
  addBenchCommand(program);
  addCheckCommand(program);
  addReportCommand(program);
  program.commandsGroup("This machine:");
  addInitCommand(program);
  addDevCommand(program);
  addGrpcProxyCommand(program);
  addLoginCommands(program);
  addCompletionCommands(program);
  addExplanations(program);
  checkOptionsOf(program);
  return program;
}
