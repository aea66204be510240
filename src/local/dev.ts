/** The body of `raftctl dev`: runs the project in the current folder. */

import { findConfiguration, readProject, readShippedProject } from "./project.ts";
import { serve } from "./serve.ts";
import { readStartOptions, type StartFlags, UsageError } from "./start-options.ts";

/** Returns when the cluster serves. Throws a `UsageError` for wrong flags. */
export async function develop(flags: StartFlags & { readonly env?: string }): Promise<void> {
  const folder = process.cwd();
  const options = readStartOptions(flags, folder);
  const file = findConfiguration(folder);
  if (file !== undefined) return void (await serve(options, () => readProject(file, flags.env), true));
  if (flags.env !== undefined) throw new UsageError("--env needs a wrangler.toml in this folder");
  await serve(options, () => readShippedProject(folder));
}
