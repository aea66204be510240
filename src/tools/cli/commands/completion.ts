/** `completion`: prints the script that completes commands and keys in a shell. */

import { Argument, type Command } from "commander";
import { complete, completionScripts } from "../completion.ts";

const shells = Object.keys(completionScripts) as (keyof typeof completionScripts)[];

const help = `
  bash  add to ~/.bashrc:                     source <(raftctl completion bash)
  zsh   add to ~/.zshrc, below compinit:      source <(raftctl completion zsh)
  fish  add to ~/.config/fish/config.fish:    raftctl completion fish | source`;

export function addCompletionCommands(program: Command): void {
  program
    .command("completion")
    .description("print a script that completes commands and keys")
    .addArgument(new Argument("<shell>").choices(shells))
    .addHelpText("after", help)
    .action((shell: keyof typeof completionScripts) => {
      process.stdout.write(completionScripts[shell]);
    });
  program
    .command("complete", { hidden: true })
    .argument("[words...]")
    .action(async (words: readonly string[]) => {
      const candidates = await complete(program, words);
      const lines = candidates.map(({ word, description }) => (description === "" ? word : `${word}\t${description}`));
      if (lines.length > 0) process.stdout.write(`${lines.join("\n")}\n`);
    });
}
