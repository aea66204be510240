/** Runs an operation on the nodes of one group, or of all groups. */

import type { Command } from "commander";
import { RaftError } from "../../client/index.ts";
import { type Context, contextOf } from "../context.ts";
import { CliError, exitCode, exitCodeOf, sentenceOf } from "../exit.ts";
import { clearProgress, Progress, showElapsed } from "../terminal/progress.ts";

export interface GroupFlags {
  readonly allGroups?: boolean;
  readonly dryRun?: boolean;
}

const systemGroup = "_system";
const concurrentGroups = 4;

export function addGroupFlags(command: Command): Command {
  return command
    .option("--all-groups", "in every group, beginning with _system")
    .option("--dry-run", "only print what would be done");
}

/** Prints a step, with the name of its group. */
export async function reportStep({ connection, output }: Context, step: object, line: string): Promise<void> {
  const { group } = connection;
  clearProgress();
  await (output.isJson ? output.json({ ...step, group }) : output.line(`${group}: ${line}`));
}

/** Prints a warning, with the name of its group. */
export function reportWarning({ connection, output }: Context, text: string): void {
  clearProgress();
  output.note(`${connection.group}: ${text}`, "yellow");
}

/** The error for an id that the command has found in none of its groups. */
export function unknownNode(command: Command, id: string): CliError {
  const where = command.opts<GroupFlags>().allGroups === true ? "any group" : contextOf(command).connection.name;
  return new CliError(`${id} is not a member of ${where}.`, exitCode.unmet);
}

/** A group that fails does not stop the others. The system group comes first, because it has the list of the others. */
export async function forEachGroup(command: Command, work: (context: Context) => Promise<void>): Promise<void> {
  const { allGroups, dryRun } = command.opts<GroupFlags>();
  const context = contextOf(command);
  if (allGroups !== true) return await showElapsed(command.name(), work(context));
  const failures: number[] = [];
  const attempt = async (group: string): Promise<void> => {
    const own = contextOf(command, group);
    await work(own).catch((error: unknown) => {
      // Without a server or the right to the system group, the command can't cover all groups.
      const isMissing = error instanceof CliError && error.exitCode === exitCode.unavailable;
      if (group === systemGroup && (isMissing || exitCodeOf(error) === exitCode.denied)) throw error;
      if (!(error instanceof RaftError || error instanceof CliError)) throw error;
      failures.push(exitCodeOf(error));
      reportWarning(own, sentenceOf(error));
    });
  };
  await showElapsed(systemGroup, attempt(systemGroup));
  const groups = await listGroups(context);
  const progress = new Progress("groups", groups.length);
  const waiting = groups.values();
  let done = 0;
  const lanes = Array.from({ length: concurrentGroups }, async () => {
    for (const group of waiting) {
      await attempt(group);
      progress.update((done += 1));
    }
  });
  await Promise.all(lanes).finally(() => progress.end());
  const [code] = failures;
  const all = `${groups.length + 1} groups at ${context.connection.settings.url}`;
  if (code === undefined) return context.output.note(`in ${all}`);
  const sentence = `The command has failed in ${failures.length} of ${all}.`;
  throw new CliError(sentence, dryRun === true ? code : exitCode.ambiguous, "Repeat the command to continue.");
}

async function listGroups({ connection }: Context): Promise<string[]> {
  const groups = new Set(["default"]);
  try {
    for (let cursor: string | null | undefined; cursor !== null;) {
      const options = { cursor };
      const page = await connection.administer((admin) => admin.listGroups(options));
      for (const { group } of page.groups) groups.add(group);
      ({ cursor } = page);
    }
  } catch (error) {
    const hint = `The list is in ${systemGroup}. If that has lost its majority, recover it first: --group ${systemGroup}.`;
    throw new CliError(`The groups can't be listed. ${sentenceOf(error)}`, exitCodeOf(error), hint);
  }
  return [...groups];
}
