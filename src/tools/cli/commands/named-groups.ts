/**
 * Finds the groups that a name on the command line stands for.
 *
 * An ordinary group `shop` can exist beside the partitions `shop._p4.0` to `shop._p4.3`, with other data. So `--group
 * shop` can mean either. The directory, which is the list of all groups in `_system`, shows which of them exist.
 */

import type { Command } from "commander";
import { RaftError } from "../../../client/index.ts";
import { groupsNamed, parsePartition } from "../../../client/base/partition-name.ts";
import { isBoundName } from "../../../group/base/group-name.ts";
import { type Context, contextOf, parseCount } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { partitionNames } from "./partitions.ts";

export interface NamedGroups {
  /** The group names of the partitions, in the order of their indexes. Empty if the name has no partitions. */
  readonly partitions: readonly string[];
  /** Whether an ordinary group has the name, too. */
  readonly hasOwn: boolean;
}

/**
 * The timeout for reading the directory. It is short, because `status` must not wait long if the system group is down.
 */
const lookupTimeoutMs = 4000;

export function addPartitionsFlag(command: Command): Command {
  return command.option(
    "--partitions <count>",
    "select the partitions, if an ordinary group has their name too",
    parseCount,
  );
}

/**
 * Returns the groups with the context's name, or null if they can't be listed. It asks the directory, because a request
 * to a group that does not exist could create it.
 */
export async function lookUp(context: Context, deleted = false): Promise<NamedGroups | null> {
  const { connection, output } = context;
  const name = connection.group;
  if (name === undefined || name === "_system" || isBoundName(name) || parsePartition(name) !== null) {
    return { partitions: [], hasOwn: true };
  }
  const timeoutMs = Math.min(connection.timeoutMs, lookupTimeoutMs);
  const listed = await connection
    .administer((admin) => admin.listGroups({ name, deleted, timeoutMs }))
    .then(
      ({ groups }) => groups.map(({ group }) => group),
      async (error: unknown) => {
        if (!(error instanceof RaftError)) throw error;
        if (["unreachable", "unavailable", "no_leader", "timeout", "overloaded"].includes(error.code)) {
          output.note(
            `The list of groups is unavailable. If ${name} has partitions, select them with --partitions.`,
            "yellow",
          );
        }
        // The server may be etcd. Otherwise the command's own request reports a wrong address or token.
        return null;
      },
    );
  if (listed === null) return null;
  const groups = groupsNamed(name, listed);
  const [first] = groups.flatMap((group) => parsePartition(group) ?? []);
  return { partitions: first === undefined ? [] : partitionNames(name, first.count), hasOwn: groups.includes(name) };
}

interface Choice {
  /** The name to look up. It defaults to the value of `--group`. */
  readonly name?: string | undefined;
  /** The value of `--partitions`. */
  readonly count?: number | undefined;
  /** Whether to look among deleted groups if no group has the name. Deleted partitions still have their backups. */
  readonly mayBeDeleted?: boolean;
}

/**
 * Returns the groups that a name selects. If the name has partitions, an ordinary group of the same name is included
 * only if it is in use (`isInUse`).
 */
export async function selectGroups(
  command: Command,
  { name, count, mayBeDeleted = false }: Choice,
): Promise<NamedGroups> {
  const context = contextOf(command, name);
  const { group = "" } = context.connection;
  let named = await lookUp(context);
  if (mayBeDeleted && named?.hasOwn === false && named.partitions.length === 0) named = await lookUp(context, true);
  const { partitions = [], hasOwn = false } = named ?? {};
  if (count !== undefined) {
    if (named !== null && partitions.length !== count) throw otherCount(group, partitions.length, count);
    return { partitions: partitionNames(group, count), hasOwn: false };
  }
  return { partitions, hasOwn: partitions.length === 0 || (hasOwn && (await isInUse(context))) };
}

/**
 * Returns the partitions that a command is to work on, or none if it means one group. If an ordinary group of that name
 * is in use, the name means that group unless `--partitions` is given. Otherwise a script that was written for the
 * ordinary group could roll the partitions back.
 */
export async function partitionsOf(command: Command, choice: Choice): Promise<readonly string[]> {
  const { partitions, hasOwn } = await selectGroups(command, choice);
  if (partitions.length === 0 || !hasOwn) return partitions;
  const { connection, output } = contextOf(command, choice.name);
  output.note(
    `This is the ordinary group ${connection.group}. For its partitions, add --partitions ${partitions.length}.`,
    "yellow",
  );
  return [];
}

/**
 * Whether a group has keys, or a backup that contains a write. A group can exist without being in use: `default` always
 * exists, and a read with a wrong name creates any other group. A group whose keys were all deleted is still in use if
 * it has backups.
 */
export async function isInUse({ connection }: Context): Promise<boolean> {
  try {
    if ((await connection.run((store) => store.count({ all: true }, {}))) > 0) return true;
  } catch {
    return true;
  }
  return await connection
    .administer((admin) => admin.listBackups())
    .then(
      ({ backups }) => backups.some(({ until_revision: revision }) => revision > 1),
      (error: unknown) => !(error instanceof RaftError && ["misconfigured", "forbidden"].includes(error.code)),
    );
}

export function otherCount(name: string, recorded: number, count: number, hint = ""): CliError {
  return new CliError(`The number of partitions of ${name} is ${recorded}, not ${count}.`, exitCode.usage, hint);
}

/** The contexts of the partitions that the command line names, or else that of its one group. */
export async function sourcesOf(command: Command): Promise<readonly Context[]> {
  const { partitions: count, revision } = command.opts<{ partitions?: number; revision?: number }>();
  const partitions = await partitionsOf(command, { count });
  refuseRevision(partitions, revision);
  return partitions.length === 0 ? [contextOf(command)] : partitions.map((group) => contextOf(command, group));
}

/**
 * Throws if `--revision` is given for several partitions. Each counts its own revisions, so only the first revision
 * means the same state in all of them.
 */
export function refuseRevision(partitions: readonly string[], revision = 0): void {
  if (partitions.length <= 1 || revision <= 1) return;
  const hint = `Omit --revision, or select one partition, as in --group ${partitions[0]}.`;
  throw new CliError("Each partition has its own revisions.", exitCode.usage, hint);
}
