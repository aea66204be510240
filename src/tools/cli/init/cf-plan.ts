/** Plans the store for a project with a cloudflare.config.ts, which is a program that only its author edits. */

import { CliError, exitCode } from "../exit.ts";
import type { Output } from "../terminal/output.ts";
import { type AddFlags, choose } from "./choices.ts";
import { exportLine, importLine } from "./entry.ts";
import { describeLayout } from "./layouts.ts";
import { firstClassNote, manual, type Plan } from "./plan.ts";
import { nodeClass } from "./store-settings.ts";

export const cfConfig = "cloudflare.config.ts";
const guide = `${manual}/start/existing-project.md#projects-of-cf`;

/** @param leftover the name of a Wrangler configuration in the same folder */
export async function planForCf(flags: AddFlags, output: Output, leftover: string | undefined): Promise<Plan> {
  const given = (["separate", "binding", "backups", "console", "minify"] as const).find(
    (name) => flags[name] !== undefined,
  );
  if (given !== undefined) {
    const message = `--${given} edits a Wrangler configuration, but this project has a ${cfConfig}. Nothing was changed.`;
    throw new CliError(message, exitCode.usage, `Omit it, and then see ${guide}`);
  }
  const { layout } = await choose(flags, output, "store");
  const options = Object.entries({
    ...layout,
    ...(flags.free === true && { free: true }),
    ...(leftover === undefined && { historyDays: 30 }),
  })
    .map(([name, value]) => `${name}: ${JSON.stringify(value).replaceAll(",", ", ")}`)
    .join(", ");
  const lines = `Add these lines to ${cfConfig} yourself, unless it has them:

  ${importLine("withStore", "durable-raft/config")}
  worker: withStore({ /* your Worker as it is */ }, { ${options} }),

And this line to your Worker's entry:

  ${exportLine([nodeClass, "Raft"])}`;
  const unused = `${leftover} stays as it is, because ${cfConfig} replaces it.
If you have deployed a store with it, keep the values of its RAFT_ variables.`;
  return {
    files: [],
    notes: [...(leftover === undefined ? [] : [unused]), describeLayout(layout), firstClassNote, lines],
    nextSteps: [`The store works once you have added the lines above. See ${guide}`],
  };
}
