/**
 * Runs an operation in one group, in the partitions of a name, or in all groups.
 *
 * A few groups are handled at a time, and each line of output names its group. A failure in one group is printed, and
 * the others normally continue.
 */

import type { Command } from "commander";
import { type ObjectClasses, RaftError } from "../../../client/index.ts";
import { isBoundName } from "../../../group/base/group-name.ts";
import { type Context, contextOf } from "../context.ts";
import { CliError, exitCode, exitCodeOf, messageOf } from "../exit.ts";
import { GroupOutput } from "../terminal/output.ts";
import { ProgressLine, showElapsed } from "../terminal/progress.ts";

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

/** Returns a copy of the context that adds the name of its group to the output. */
export function labelled(context: Context): Context {
  return { ...context, output: new GroupOutput(context.output, context.connection.group ?? "") };
}

/** Prints a step, with the name of its group. */
export async function reportStep(context: Context, step: object, line: string): Promise<void> {
  const { output } = labelled(context);
  await (output.isJson ? output.json(step) : output.line(line));
}

/** Prints a warning, with the name of its group. */
export function reportWarning(context: Context, text: string): void {
  labelled(context).output.note(text, "yellow");
}

/** Returns the error for a node id that is not a member of any group that the command has visited. */
export function unknownNode(command: Command, id: string): CliError {
  const where = command.opts<GroupFlags>().allGroups === true ? "any group" : contextOf(command).connection.name;
  return new CliError(`${id} is not a member of ${where}.`, exitCode.unmet);
}

/**
 * Runs `work` in the chosen group, or in every group with `--all-groups`. A failure in one group does not stop the work
 * in the others. The system group comes first, because it stores the list of groups.
 *
 * @param kinds `all` includes objects and state machines
 */
export async function forEachGroup(
  command: Command,
  work: (context: Context) => Promise<void>,
  hint = "Repeat the command to continue.",
  kinds: "store" | "all" = "store",
): Promise<void> {
  const { allGroups, dryRun } = command.opts<GroupFlags>();
  const context = contextOf(command);
  if (allGroups !== true) return await showElapsed(command.name(), work(context));
  const failures: number[] = [];
  // If this fails, the store's groups still get their turn, and `listBoundGroups` reports the failure.
  const classes = kinds === "all" ? context.connection.administer((admin) => admin.listClasses()) : undefined;
  const hasStore = (await classes?.catch(() => undefined))?.has_store !== false;
  const attempt = async (group: string): Promise<void> => {
    const own = contextOf(command, group);
    await work(own).catch((error: unknown) => {
      // Without a server or the right to the system group, the command can't cover all groups.
      const isMissing = error instanceof CliError && error.exitCode === exitCode.unavailable;
      if (group === systemGroup && (isMissing || exitCodeOf(error) === exitCode.denied)) throw error;
      const code = error instanceof RaftError ? error.code : undefined;
      if (isBoundName(group) && code === "group_deleted") reportWarning(own, "It was deleted.");
      else failures.push(reportFailure(own, error));
    });
  };
  if (hasStore) await showElapsed(systemGroup, attempt(systemGroup));
  const ofStore = hasStore ? await listGroups(context) : [];
  await inLanes(ofStore, attempt);
  const { others = [], gap } = classes === undefined ? {} : await listBoundGroups(context, classes);
  await inLanes(others, attempt);
  const [code] = failures;
  const count = Number(hasStore) + ofStore.length + others.length;
  const all = `${count} groups at ${context.connection.settings.url}`;
  if (gap !== undefined) {
    const outcome = `The command has succeeded in ${count - failures.length} of ${all}.`;
    const exit = dryRun === true ? exitCode.unavailable : exitCode.ambiguous;
    throw new CliError(`${outcome} ${gap}`, exit, "Name each of the others with --group BINDING/NAME.");
  }
  if (code === undefined) return context.output.note(`in ${all}`);
  const message = `The command has failed in ${failures.length} of ${all}.`;
  throw new CliError(message, dryRun === true ? code : exitCode.ambiguous, hint);
}

/** Like `forEachGroup`, for a command on nodes, which every kind of group has. */
export function forEachKindOfGroup(command: Command, work: (context: Context) => Promise<void>): Promise<void> {
  return forEachGroup(command, work, undefined, "all");
}

/**
 * Runs `work` in each partition, and adds the partition's name to its output. A failure in one partition does not stop
 * the work in the others.
 */
export async function forEachPartition(
  command: Command,
  partitions: readonly string[],
  { writes, hint }: { readonly writes: boolean; readonly hint?: string },
  work: (context: Context, index: number) => Promise<void>,
): Promise<void> {
  const failures: number[] = [];
  await inLanes(partitions, async (group, index) => {
    const own = contextOf(command, group);
    await work(labelled(own), index).catch((error: unknown) => failures.push(reportFailure(own, error)));
  });
  const [code] = failures;
  if (code === undefined) return;
  const message = `The command has failed in ${failures.length} of ${partitions.length} partitions.`;
  const isPartlyDone = writes && (failures.length < partitions.length || failures.includes(exitCode.ambiguous));
  throw isPartlyDone ? new CliError(message, exitCode.ambiguous, hint) : new CliError(message, code);
}

/**
 * Prints the failure of one group, and returns its exit code. Rethrows an error that must end the whole command, such
 * as an interruption by a signal.
 */
function reportFailure(context: Context, error: unknown): number {
  if (!(error instanceof RaftError || error instanceof CliError)) throw error;
  reportWarning(context, messageOf(error));
  return exitCodeOf(error);
}

/**
 * Runs `work` for each item, a few at a time, and shows the progress. After `work` has thrown, no further item begins.
 */
export async function inLanes<Item>(
  items: readonly Item[],
  work: (item: Item, index: number) => Promise<void>,
  task = "groups",
  concurrent = concurrentGroups,
): Promise<void> {
  // The restore of each group listens for signals, which Node would report as a leak.
  process.setMaxListeners(0);
  const progress = new ProgressLine(task, items.length);
  const waiting = [...items.entries()];
  let done = 0;
  const lanes = Array.from({ length: concurrent }, async () => {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      await work(next[1], next[0]);
      progress.update((done += 1));
    }
  });
  await Promise.all(lanes).finally(() => {
    waiting.length = 0;
    progress.end();
  });
}

export async function listGroups({ connection }: Context): Promise<string[]> {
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
    throw new CliError(`The groups can't be listed. ${messageOf(error)}`, exitCodeOf(error), hint);
  }
  return [...groups];
}

/**
 * Returns the objects and state machines, and what the list may lack. A registry learns of a group only at its next use, so
 * an idle one can be in the bucket alone.
 */
export async function listBoundGroups(
  { connection }: Context,
  classes: Promise<ObjectClasses>,
): Promise<{ others: string[]; gap?: string }> {
  const [names, missing] = [new Set<string>(), new Set<string>()];
  try {
    for (let after: string | null | undefined; after !== null;) {
      const options = { after, limit: 1000 };
      const page = await connection.administer((admin) => admin.listRegisteredGroups(options));
      for (const { group } of page.groups) names.add(isBoundName(group) ? group : `RAFT_NODE/${group}`);
      for (const binding of page.missing) missing.add(binding);
      after = page.next;
    }
    for (const { class: binding } of (await classes).classes) {
      for (let after: string | null | undefined; after !== null;) {
        const options = { after, limit: 1000 };
        const page = await connection.administer((admin) => admin.listObjects(binding, options));
        for (const { group, state } of page.objects) if (state === "present") names.add(`${binding}/${group}`);
        after = page.next;
      }
    }
  } catch (error) {
    if (!(error instanceof RaftError)) throw error;
    return { others: [...names], gap: `The objects and state machines can't be listed. ${messageOf(error)}` };
  }
  const others = [...names];
  return missing.size === 0 ? { others } : { others, gap: `The groups of ${[...missing].join(", ")} can't be listed.` };
}
