/** Offers the build settings with which a Worker that contains the store starts sooner. */

import { dirname } from "node:path";
import { type AddFlags, offer } from "./choices.ts";
import type { Document } from "./document.ts";
import { dependenciesOf } from "./origin.ts";
import type { Plan } from "./plan.ts";
import type { WranglerConfig } from "./store-settings.ts";

export const fastStartSettings = { minify: true, keep_names: false } as const;

const renaming =
  "Code that reads the name of a class or a function, as the agents SDK does, then sees a shortened one.";
const separateAdvice = "Each new isolate loads the store. If the start of your site matters, use --separate.";

/**
 * Sets `fastStartSettings` if the user agrees. They shorten the names of classes and functions, which breaks code that
 * reads those names. Only running the application would show whether it does, so `--yes` is not enough: they need
 * `--minify`, or an answer to their own question.
 */
export async function planStart(
  config: Document<WranglerConfig>,
  flags: AddFlags,
  isNew: boolean,
): Promise<Omit<Plan, "files">> {
  const { original } = config;
  const isBundled = original.no_bundle !== true && !("@cloudflare/vite-plugin" in dependenciesOf(dirname(config.file)));
  // Environments inherit both settings, and keep those of their own.
  const missing = Object.entries(fastStartSettings).filter(([name]) => isBundled && !(name in original));
  const named = missing.map(([name, value]) => `${name} = ${value}`).join(" and ");
  const notes = isNew ? [separateAdvice] : [];
  if (flags.minify === true && !isBundled) {
    notes.push("--minify has no effect, because Wrangler does not bundle this Worker.");
  }
  if (missing.length === 0) return { notes, nextSteps: [] };
  if (flags.minify ?? (isNew && (await offer(`Set ${named} for a faster start? ${renaming}`, flags)))) {
    for (const [name, value] of missing) config.set([name], value);
    const warning = `Warning: ${renaming}\nIf yours does, set keep_names = true.`;
    const losesNames = config.current.keep_names === false;
    return { notes: losesNames ? [...notes, warning] : notes, nextSteps: [] };
  }
  const step = `For a faster start with ${named}, unless your code reads the names of its classes: npx raftctl add --minify`;
  return { notes, nextSteps: isNew ? [step] : [] };
}
