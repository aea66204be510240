/**
 * `backup`: saves a group, its partitions or all groups to a file or to the bucket of the server.
 *
 * `--group shop` can mean an ordinary group, the partitions of that name, or both. A backup saves both if both are in
 * use. With `--all-groups`, objects and state machines are saved too.
 */

import type { Command } from "commander";
import { type Context, contextOf, parseCount } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { isStandard, statOf } from "../files/paths.ts";
import { confirm } from "../input.ts";
import { formatBytes, formatCount, plural } from "../../../support/format.ts";
import { describeUnfinished } from "../restore/advised-command.ts";
import { showElapsed } from "../terminal/progress.ts";
import { backupAt, type BackupFlags, keysOf, save, warnOfReceipts } from "./backup-file.ts";
import { forEachGroup, forEachPartition, labelled } from "./each-group.ts";
import { inGroupsAndObjects, savingObjects } from "./each-object.ts";
import { addPartitionsFlag, partitionsOf, refuseRevision, selectGroups } from "./named-groups.ts";
import { addAcceptEmptyCommand } from "./accept-empty.ts";
import { addRestoreCommand } from "./restore.ts";

export function addBackupCommands(program: Command): void {
  const backup = program
    .command("backup")
    .description("save all keys at one revision, with types, metadata and TTLs")
    .argument("[file]", "compressed if its name ends with .gz; - is standard output; default: the server's bucket")
    .option("--prefix <text>", "only keys with this prefix")
    .option("--revision <number>", "the state at this revision", parseCount)
    .option("--allow-empty", "replace the file even if the backup has no keys")
    .option("-y, --yes", "with a file: do not ask")
    .option("--list", "print the backups in the bucket")
    .option("--former", "with --list: backups of deleted groups that had this name")
    .option("--all-groups", "save every group, object and state machine to the bucket, or fail");
  addPartitionsFlag(backup).action(async (path: string | undefined, flags: BackupFlags) => {
    if (flags.list === true) await listName(backup, flags);
    else if (path !== undefined) await saveNameToFile(backup, path, flags);
    else if (flags.allGroups === true) await saveAllGroups(backup);
    else await saveNameToBucket(backup, flags);
  });
  addRestoreCommand(program);
  addAcceptEmptyCommand(program);
}

function saveAllGroups(command: Command): Promise<void> {
  const inGroups = (): Promise<void> => forEachGroup(command, (context) => saveToBucket(labelled(context), true));
  return inGroupsAndObjects(command, inGroups, savingObjects);
}

async function listName(command: Command, flags: BackupFlags): Promise<void> {
  const partitions = await partitionsOf(command, { count: flags.partitions, mayBeDeleted: true });
  if (partitions.length === 0) await listBackups(flags, contextOf(command));
  else await forEachPartition(command, partitions, { writes: false }, (context) => listBackups(flags, context));
}

/**
 * Saves the ordinary group and the partitions that `--group` names. If both exist, the partitions are reported only on
 * standard error, because a script that backs up the ordinary group expects a single result on standard output.
 */
async function saveNameToBucket(command: Command, flags: BackupFlags): Promise<void> {
  const { partitions, hasOwn } = await selectGroups(command, { count: flags.partitions });
  if (partitions.length === 0) return await saveToBucket(contextOf(command), false);
  try {
    if (hasOwn) await saveToBucket(contextOf(command), true);
  } finally {
    await forEachPartition(command, partitions, { writes: false }, (context) => saveToBucket(context, true, hasOwn));
  }
}

async function saveNameToFile(command: Command, path: string, flags: BackupFlags): Promise<void> {
  const context = contextOf(command);
  const { partitions, hasOwn } = await selectGroups(command, { count: flags.partitions });
  const ofPartitions = partitions.map((group) => contextOf(command, group));
  const sources = hasOwn ? [context] : ofPartitions;
  if (!hasOwn) refuseRevision(partitions, flags.revision);
  await checkFileName(path, flags, context, sources);
  try {
    await saveToFile(path, flags, context, sources);
  } finally {
    if (hasOwn && partitions.length > 0) await saveBeside(path, flags, context, ofPartitions);
  }
}

/**
 * Saves partitions that share their name with an ordinary group. They get a second file, such as `shop.bak.partitions`,
 * because a restore of one file with both would merge the two stores.
 */
async function saveBeside(
  path: string,
  flags: BackupFlags,
  context: Context,
  partitions: readonly Context[],
): Promise<void> {
  const { connection, output } = context;
  const [subject, option] = [`The partitions of ${connection.group}`, `--partitions ${partitions.length}`];
  if (flags.revision !== undefined || isStream(path)) {
    return output.note(`${subject} are not in this backup, only its ordinary group. Save them with ${option}.`, "red");
  }
  const beside = path.replace(/(?:\.gz)?$/, ".partitions$&");
  try {
    const { keys } = await save(beside, flags, context, partitions);
    output.note(
      `${subject} are in ${beside}, with ${plural(keys, "key")}. Restore that file with ${option}.`,
      "yellow",
    );
  } catch (error) {
    // Empty partitions leave an earlier file as it is, which is no failure of the ordinary group's backup.
    if (!(error instanceof CliError) || error.exitCode !== exitCode.unmet) throw error;
    output.note(`${subject} have no such keys, so ${beside} was not replaced.`, "yellow");
  }
}

function isStream(path: string): boolean {
  return isStandard(path, "output") || statOf(path)?.isFile() === false;
}

async function listBackups({ former }: BackupFlags, { connection, output }: Context): Promise<void> {
  const { backups } = await connection.administer((admin) => admin.listBackups({ former }));
  if (output.isJson) {
    for (const one of backups) await output.json(one);
    return;
  }
  const rows = backups.map(({ time, until, revision, until_revision, until_keys, keys, bytes, complete }) => {
    const revisions = `${revision} to ${until_revision}`;
    return [time, until, revisions, formatCount(until_keys ?? keys), formatBytes(bytes), complete ? "" : "incomplete"];
  });
  await output.table([["FROM", "TO", "REVISIONS", "KEYS", "SIZE", ""], ...rows]);
  if (former === true) return;
  // The backups of a group that is lost or deleted must still be listed.
  const unfinished = await connection
    .administer((admin) => admin.listUnfinishedRestores({ timeoutMs: 3000 }))
    .catch(() => null);
  for (const restore of unfinished?.restores ?? []) {
    output.note(describeUnfinished(connection.group ?? "default", restore), "yellow");
  }
}

async function saveToBucket({ connection, output }: Context, mayBeEmpty: boolean, asNote = false): Promise<void> {
  const request = connection.administer((admin) => admin.createBackup());
  const stored = await showElapsed("saving", request);
  const keys = plural(stored.until_keys ?? stored.keys, "key");
  if ((stored.until_keys ?? stored.keys) === 0 && !mayBeEmpty) {
    output.note(`${connection.name} has no keys. Check the name of the group.`, "yellow");
  }
  if (stored.warning !== undefined) output.note(stored.warning, "yellow");
  const line = `${keys} saved to the bucket, ${formatBytes(stored.bytes)}`;
  if (asNote) output.note(line);
  else await (output.isJson ? output.json(stored) : output.line(line));
}

/**
 * Asks before the backup replaces anything but an earlier backup of the same keys, as when `--group` was
 * forgotten. It also asks about a bare word, as in `raftctl backup list`, which may be meant as a subcommand or a
 * group.
 */
async function checkFileName(
  path: string,
  { prefix = "", yes }: BackupFlags,
  { connection }: Context,
  [first]: readonly Context[],
): Promise<void> {
  if (isStream(path)) return;
  const saved = await backupAt(path);
  if (saved !== undefined && saved.group !== (first?.connection.group ?? "default")) {
    await confirm(`${path} is a backup of ${saved.group}. This replaces it with one of ${connection.name}.`, yes);
  } else if (saved !== undefined && !saved.prefix.startsWith(prefix)) {
    await confirm(
      `${path} is a backup of ${keysOf(saved.prefix)}. This replaces it with one of ${keysOf(prefix)}.`,
      yes,
    );
  } else if (saved === undefined && (statOf(path)?.size ?? 0) > 0) {
    await confirm(`${path} is not a backup. This replaces it with one of ${connection.name}.`, yes);
  } else if (/^[\w-]+$/.test(path)) {
    const advice = `--list prints the backups, --group selects a group, and ./${path} confirms the file.`;
    await confirm(`This saves ${connection.name} to a file named ${path}. ${advice}`, yes);
  }
}

async function saveToFile(
  path: string,
  flags: BackupFlags,
  context: Context,
  sources: readonly Context[],
): Promise<void> {
  const { keys, content, bytes } = await save(path, flags, context, sources);
  if (keys === 0) context.output.note(`The backup is empty: ${context.connection.name} has no such keys.`, "yellow");
  if ((flags.prefix ?? "") !== "") await warnOfReceipts(context);
  if (isStandard(path, "output")) context.output.note(`${plural(keys, "key")} saved`);
  else if (context.output.isJson) await context.output.json({ file: path, keys, content });
  else await context.output.line(`${plural(keys, "key")} saved to ${path}, ${formatBytes(bytes)}`);
}
