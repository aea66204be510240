/** `init` and `add`: make a new or an existing project depend on this package. */

import { type Command, Option } from "commander";
import { Output } from "../terminal/output.ts";
import type { AddFlags, InitFlags } from "../init/choices.ts";

export function addInitCommand(program: Command): void {
  const init = program
    .command("init")
    .description("create a project to run, test and deploy")
    .argument("<folder>", "a new or empty folder; its name becomes that of the Worker")
    .option("--replicated", "begin with a replicated class instead of the store")
    .action(async (folder: string) => {
      const flags = init.optsWithGlobals<InitFlags & { readonly color: boolean }>();
      const { createProject } = await import("../init/create.ts");
      await createProject(folder, flags, new Output({ json: false, colour: flags.color }));
    });
  const add = program
    .command("add")
    .description("add the store to the Worker in this folder")
    .option("--config <file>", "the Wrangler configuration; by default the one in this folder")
    .option("--binding <name>", "reach the store through a service binding of this name")
    .option("--separate", "run the store in a second Worker, in the folder raft")
    .option("--backups", "make hourly backups to an R2 bucket")
    .option("--console", "serve the console and the HTTP API at /store")
    .option("--minify", "set minify and turn off keep_names, for a faster start")
    .option("--no-minify", "do not set minify")
    .action(async () => {
      const flags = add.optsWithGlobals<AddFlags & { readonly color: boolean }>();
      const { addStore } = await import("../init/add.ts");
      await addStore(process.cwd(), flags, new Output({ json: false, colour: flags.color }));
    });
  for (const command of [init, add]) {
    command
      .option("--regions <regions>", "europe, america, asia or world, or a list such as weur,eeur,enam")
      .addOption(new Option("--jurisdiction <name>", "keep nodes and backups inside it").choices(["eu", "us"]))
      .option("--free", "use only what Cloudflare's Free plan allows")
      .option("--from <source>", "where npm gets durable-raft; by default from a copy in the folder vendor")
      .option("-y, --yes", "ask nothing, and take the defaults");
  }
}
