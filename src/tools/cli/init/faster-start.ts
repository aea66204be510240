/** Chooses the build settings with which a Worker that contains the store starts sooner. */

import { dirname } from "node:path";
import { type AddFlags, offer } from "./choices.ts";
import type { Document } from "./document.ts";
import { dependenciesOf } from "./origin.ts";
import type { Plan } from "./plan.ts";
import { scopesOf, type WranglerConfig } from "./store-settings.ts";

export const fastStartSettings = { minify: true, keep_names: false } as const;

const renaming =
  "Code that reads the name of a class or a function, as the agents SDK does, then sees a shortened one.";
const separateAdvice = "Each new isolate loads the store. If the start of your site matters, use --separate.";

/**
 * Minifies a Worker that has just got the store, if Wrangler then keeps the names of classes and functions. Keeping
 * them takes time at each start, but code that reads those names breaks without it. Only running the application would
 * show whether it does, so `--yes` is not enough to drop them: that needs `--minify`, or an answer to its own question.
 */
export async function planStart(
  config: Document<WranglerConfig>,
  flags: AddFlags,
  isNew: boolean,
): Promise<Omit<Plan, "files">> {
  const { original } = config;
  const isBundled = original.no_bundle !== true && !("@cloudflare/vite-plugin" in dependenciesOf(dirname(config.file)));
  // Environments inherit these settings, and keep those of their own.
  const missing = Object.entries(fastStartSettings).filter(([name]) => isBundled && !(name in original));
  const named = missing.map(([name, value]) => `${name} = ${value}`).join(" and ");
  const notes = isNew ? [separateAdvice] : [];
  if (flags.minify === true && !isBundled) {
    notes.push("--minify has no effect, because Wrangler does not bundle this Worker.");
  }
  if (missing.length === 0 || flags.minify === false) return { notes, nextSteps: [] };
  const isAgreed = flags.minify ?? (isNew && (await offer(`Set ${named} for a faster start? ${renaming}`, flags)));
  const keepsNames = scopesOf(original).every(({ all }) => all.keep_names !== false);
  for (const [name, value] of missing) {
    if (isAgreed || (name === "minify" && isNew && keepsNames)) config.set([name], value);
  }
  // Without the source map, a stack trace would no longer show the lines of the user's code.
  if (config.current.minify !== original.minify) config.setDefault(["upload_source_maps"], true);
  if (isAgreed) {
    const warning = `Warning: ${renaming}\nIf yours does, set keep_names = true.`;
    return { notes: config.current.keep_names === false ? [...notes, warning] : notes, nextSteps: [] };
  }
  const step = "For a faster start, unless your code reads the names of its classes: npx raftctl add --minify";
  const isOpen = missing.some(([name]) => !(name in config.current));
  return { notes, nextSteps: isNew && isOpen ? [step] : [] };
}
