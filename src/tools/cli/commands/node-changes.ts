/** The arguments and exit codes of the commands that replace or add nodes. */

import type { Member } from "../../../client/index.ts";
import { changeInSteps, type NextChanges, NodeChangeError } from "../../shared/node-changes.ts";
import { isRegion, regions } from "../../emulator/network/rules.ts";
import type { Context } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";

export function checkRegions(named: readonly string[]): void {
  const unknown = named.find((name) => !isRegion(name));
  if (unknown === undefined) return;
  throw new CliError(
    `${JSON.stringify(unknown)} is not a region.`,
    exitCode.usage,
    `The regions are ${regions.join(", ")}.`,
  );
}

export function parseRegions(text: string): string[] {
  return text.split(",").map((region) => region.trim());
}

const exitCodes = { removed: exitCode.unmet, taken: exitCode.refused, silent: exitCode.ambiguous };

export async function changeNodes(
  { connection }: Context,
  awaited: readonly string[],
  next: (members: readonly Member[]) => NextChanges,
): Promise<void> {
  try {
    await connection.administer((admin) => changeInSteps(admin, awaited, next));
  } catch (error) {
    if (!(error instanceof NodeChangeError)) throw error;
    const hint = error.reason === "silent" ? "Repeat the command, or name another region." : "";
    throw new CliError(error.message, exitCodes[error.reason], hint);
  }
}
