/** `dev`: runs the project in this folder as a local cluster. */

import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { stripVTControlCharacters } from "node:util";
import type { Command } from "commander";
import { CliError, exitCode } from "../exit.ts";
import { runDevServer } from "./dev-server.ts";

/**
 * The exports of `src/tools/local/dev.ts`. That module is not part of this program's bundle, and is loaded from the project.
 */
interface DevModule {
  develop(flags: object): Promise<void>;
}

export function addDevCommand(program: Command): void {
  const dev = program
    .command("dev")
    .description("run the project in this folder, with all its nodes, on this machine")
    .argument("[command...]", "after --, a dev server to run beside the store, such as npm run dev")
    .option("--port <port>", "port of 127.0.0.1 to listen on (8787)")
    .option("--network", "follow the rules of Cloudflare's network: distances, commits, clock, limits and errors")
    .option("--regions", "let messages take as long as between the regions of the nodes")
    .option("--nodes <count>", "1 to 9 nodes; by default those of the stored state or of wrangler.toml")
    .option("--state <folder>", "folder that keeps the state (.wrangler/state/local)")
    .option("--fresh", "delete the state first")
    .option("--env <name>", "environment of wrangler.toml, such as staging (CLOUDFLARE_ENV)")
    .option("--config <file>", "the Wrangler configuration; by default the nearest one, in this folder or above")
    .option("--worker <files...>", "the configurations of other Workers to run beside it")
    .addHelpText(
      "after",
      "\nWith --token the cluster requires that token. POST /_durable-raft/cron fires the cron triggers.",
    )
    .action(async (command: string[]) => {
      const local = await loadFromProject();
      try {
        const flags = { ...dev.optsWithGlobals<{ env?: string }>(), hasCommand: command.length > 0 };
        await local.develop(flags);
        if (flags.hasCommand) process.exit(await runDevServer(command, flags.env));
      } catch (error) {
        // A failure may leave workerd running, which would keep this process alive.
        setImmediate(() => process.exit());
        if (!(error instanceof Error)) throw error;
        const [message = "", ...details] = stripVTControlCharacters(error.message).trim().split(/\r?\n/);
        throw new CliError(
          message,
          error.name === "UsageError" ? exitCode.usage : exitCode.refused,
          details.join("\n"),
        );
      }
    });
}

/**
 * Loads the code of the local cluster from the project's own copy of the package, because that code must share classes
 * with the project's Worker.
 */
async function loadFromProject(): Promise<DevModule> {
  return (await import(pathToFileURL(join(dirname(findTesting()), "dev.js")).href)) as DevModule;
}

function findTesting(): string {
  try {
    return createRequire(join(process.cwd(), "package.json")).resolve("durable-raft/testing");
  } catch {
    const hint = "Run `npm install` in your project. `raftctl init FOLDER` creates one.";
    throw new CliError("durable-raft is not installed in this folder.", exitCode.usage, hint);
  }
}
