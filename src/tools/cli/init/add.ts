/** Adds the store to an existing project: plans all changes, shows them, and then writes them. */

import { existsSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { CliError, exitCode } from "../exit.ts";
import { confirm } from "../input.ts";
import type { Output } from "../terminal/output.ts";
import { cfConfig, planForCf } from "./cf-plan.ts";
import type { AddFlags } from "./choices.ts";
import { Document } from "./document.ts";
import { importLine } from "./entry.ts";
import { chooseSource, isOutside, type Manifest, packageManagerOf, type Source } from "./origin.ts";
import { type Plan, writeAll } from "./plan.ts";
import type { WranglerConfig } from "./store-settings.ts";
import { planForWrangler } from "./wrangler-plan.ts";

export async function addStore(folder: string, flags: AddFlags, output: Output): Promise<void> {
  const { binding = "RAFT" } = flags;
  if (!/^(?!RAFT_)[A-Za-z_]\w*$/.test(binding)) {
    throw new CliError(
      "--binding takes a name such as STORE. Names that start with RAFT_ are reserved.",
      exitCode.usage,
    );
  }
  const manifestFile = join(folder, "package.json");
  const manifest = new Document<Manifest>(manifestFile, existsSync(manifestFile) ? undefined : "{}\n");
  const plan = await planStore(folder, flags, output);
  const source = addDependency(manifest, flags.from);
  const files = [...plan.files, manifest].filter(({ changes }) => changes.length > 0);
  const print = async (text: string): Promise<void> => {
    for (const line of text.split("\n")) await output.line(line);
  };
  for (const { file, changes } of files) await print(`${[relative(folder, file), ...changes].join("\n  + ")}\n`);
  for (const note of plan.notes) await print(`${note}\n`);
  if (files.length === 0) return await print("The project already has what this command writes. Nothing was changed.");
  await confirm("Make these changes?", flags.yes);
  writeAll([...files, ...(source?.filesFor(folder) ?? [])]);
  const install = files.includes(manifest) ? `Run \`${packageManagerOf(folder)} install\`. ` : "";
  await print(`The changes are made. ${install}To use the store in your Worker:

  ${importLine("connect", "durable-raft/client")}
  await connect(${binding === "RAFT" ? "" : `env.${binding}`}).put("greeting", "hello");

${plan.nextSteps.join("\n")}`);
}

async function planStore(folder: string, flags: AddFlags, output: Output): Promise<Plan> {
  const exists = (name: string): boolean => existsSync(resolve(folder, name));
  const wranglerNames = ["wrangler.json", "wrangler.jsonc", "wrangler.toml"];
  const names = flags.config === undefined ? [cfConfig, ...wranglerNames] : [flags.config];
  const [name, leftover] = names.filter(exists);
  if (name === undefined) {
    const hint = "Run this in the folder of your Worker. `raftctl init FOLDER` creates a new project.";
    const wanted = flags.config ?? `${wranglerNames.join(", ")} or ${cfConfig}`;
    throw new CliError(`There is no ${wanted} in this folder. Nothing was changed.`, exitCode.usage, hint);
  }
  if (name.endsWith(cfConfig)) return await planForCf(flags, output, leftover);
  const config = new Document<WranglerConfig>(resolve(folder, name));
  if (typeof config.original.name !== "string") throw config.error("the Worker needs a name");
  return await planForWrangler(config, flags, output);
}

/**
 * Adds durable-raft to the project's dependencies, and returns the source from which it will be installed. Without
 * `--from`, an existing dependency that other machines can install is kept, and this returns undefined.
 */
function addDependency(manifest: Document<Manifest>, from: string | undefined): Source | undefined {
  const table = manifest.original.devDependencies?.["durable-raft"] === undefined ? "dependencies" : "devDependencies";
  const present = manifest.original[table]?.["durable-raft"];
  if (from === undefined && present !== undefined && !isOutside(present)) return undefined;
  const source = chooseSource(from);
  if (source.specifier !== present) manifest.set([table, "durable-raft"], source.specifier);
  return source;
}
