/** `init`: creates a project that depends on this package. */

import { type Command, Option } from "commander";
import { Output } from "../terminal/output.ts";
import type { InitFlags } from "../init/choices.ts";

export function addInitCommand(program: Command): void {
  const init = program
    .command("init")
    .description("create a project to run, test and deploy")
    .argument("<folder>", "a new or empty folder; its name becomes that of the Worker")
    .option("--replicated", "begin with a replicated class instead of the store")
    .option("--regions <regions>", "europe, america, asia or world, or a list such as weur,eeur,enam")
    .addOption(new Option("--jurisdiction <name>", "keep nodes and backups inside it").choices(["eu", "us"]))
    .option("--from <source>", "where npm gets durable-raft; by default where this command came from")
    .option("-y, --yes", "ask nothing, and take the defaults")
    .action(async (folder: string) => {
      const flags = init.optsWithGlobals<InitFlags & { readonly color: boolean }>();
      const { createProject } = await import("../init/create.ts");
      await createProject(folder, flags, new Output({ json: false, colour: flags.color }));
    });
}
