/** Takes the choices for a new project from the flags, from answers on a terminal, or from the defaults. */

import { jurisdictions, type Layout, presets } from "../../config/defaults.ts";
import { CliError, exitCode } from "../exit.ts";
import { ask, canAsk } from "../input.ts";
import type { Output } from "../terminal/output.ts";
import { describeLatency, describeRegions, describeTolerance, parseLayout } from "./layouts.ts";

export interface InitFlags {
  readonly replicated?: boolean;
  readonly regions?: string;
  readonly jurisdiction?: keyof typeof jurisdictions;
  readonly free?: boolean;
  readonly from?: string;
  readonly yes?: boolean;
}

export interface AddFlags extends InitFlags {
  readonly config?: string;
  readonly binding?: string;
  readonly separate?: boolean;
  readonly backups?: boolean;
  readonly console?: boolean;
  readonly minify?: boolean;
}

export type Template = "store" | "replicated";

export interface Choices {
  readonly template: Template;
  readonly layout: Layout;
  /** Whether Cloudflare's Free plan must accept the configuration. */
  readonly isFree?: boolean;
}

/** @param only the template to use without asking the user */
export async function choose(flags: InitFlags, output: Output, only?: Template): Promise<Choices> {
  const { replicated = false, regions, jurisdiction, yes = false, free: isFree = false } = flags;
  if (jurisdiction !== undefined) {
    return { template: replicated ? "replicated" : "store", layout: jurisdictions[jurisdiction], isFree };
  }
  const layout = regions === undefined ? undefined : parseLayout(regions);
  const template = replicated ? "replicated" : (only ?? (yes ? "store" : await askForTemplate(output)));
  return { template, layout: layout ?? (yes ? presets.europe : await askForLayout(output)), isFree };
}

/** Asks whether to add an optional part. With `--yes` or without a terminal, the answer is no. */
export async function offer(question: string, { yes = false }: InitFlags): Promise<boolean> {
  return !yes && canAsk() && /^y(?:es)?$/i.test((await ask(`${question} [y/N]`))?.trim() ?? "");
}

function askForTemplate(output: Output): Promise<Template> {
  return select<Template>(
    output,
    "What do you want to build?",
    ["template", "what you get"],
    [
      { value: "store", cells: ["store", "a key-value store with its console and backups"] },
      { value: "replicated", cells: ["replicated", "a replicated class of your own, with a page"] },
    ],
  );
}

function askForLayout(output: Output): Promise<Layout> {
  const layouts: Record<string, Layout> = { ...presets, ...jurisdictions };
  const options = Object.entries(layouts).map(([name, layout]) => {
    const where = describeRegions(layout.regions) + (layout.jurisdiction === undefined ? "" : " (jurisdiction)");
    return { value: layout, cells: [name, where, describeLatency(layout), describeTolerance(layout)] };
  });
  const question = "Where shall the nodes run? They never move.";
  return select(output, question, ["preset", "data is in", "a write waits", "survives"], options);
}

/** Asks until the answer is the number or the first cell of an option. An empty answer selects the first option. */
async function select<Value>(
  output: Output,
  question: string,
  header: readonly string[],
  options: readonly { readonly value: Value; readonly cells: readonly string[] }[],
): Promise<Value> {
  if (!canAsk()) {
    throw new CliError(
      "The command has questions, but no terminal.",
      exitCode.usage,
      "Add --yes to take the defaults.",
    );
  }
  const rows = output.formatTable([
    ["", ...header],
    ...options.map(({ cells }, position) => [`${position + 1}`, ...cells]),
  ]);
  process.stderr.write(`\n${question}\n\n${rows.map((row) => `  ${row}\n`).join("")}\n`);
  for (;;) {
    const answer = (await ask(`Choose 1 to ${options.length} [1]:`))?.trim();
    if (answer === undefined) throw new CliError("Nothing was changed.", exitCode.refused);
    const chosen = options.find(({ cells: [name] }, position) => ["", `${position + 1}`, name].includes(answer));
    if (chosen !== undefined) return chosen.value;
  }
}
