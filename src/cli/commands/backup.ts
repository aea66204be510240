/** `backup`: saves a group, its partitions or all groups to a file or to the bucket of the server. */

import type { Command } from "commander";
import { type Context, contextOf, parseCount } from "../context.ts";
import { isStandard, statOf } from "../files/paths.ts";
import { formatBytes, formatCount, plural } from "../terminal/format.ts";
import { showElapsed } from "../terminal/progress.ts";
import { askOrWarn, backupAt, type BackupFlags, keysOf, save } from "./backup-file.ts";
import { forEachGroup, forEachPartition, labelled } from "./each-group.ts";
import { addPartitionsFlag, partitionsOf, sourcesOf } from "./named-groups.ts";
import { addRestoreCommand } from "./restore.ts";

export function addBackupCommands(program: Command): void {
  const backup = program
    .command("backup")
    .description("save all keys at one revision, with types, metadata and TTLs")
    .argument("[file]", "compressed if its name ends with .gz; - is standard output; default: the server's bucket")
    .option("--prefix <text>", "only keys with this prefix")
    .option("--revision <number>", "the state at this revision", parseCount)
    .option("--allow-empty", "replace the file even if the backup has no keys")
    .option("--list", "print the backups in the bucket")
    .option("--former", "with --list: backups of deleted groups that had this name")
    .option("--all-groups", "save every group to the bucket");
  addPartitionsFlag(backup).action(async (path: string | undefined, flags: BackupFlags) => {
    const { list = false, allGroups = false } = flags;
    if (!list && path !== undefined) return await saveToFile(path, flags, contextOf(backup), await sourcesOf(backup));
    if (!list && allGroups) return await forEachGroup(backup, (context) => saveToBucket(labelled(context), true));
    const partitions = await partitionsOf(backup, { count: flags.partitions, mayBeDeleted: list });
    const work = (context: Context): Promise<void> =>
      list ? listBackups(flags, context) : saveToBucket(context, partitions.length > 0);
    await (partitions.length === 0
      ? work(contextOf(backup))
      : forEachPartition(backup, partitions, { writes: false }, work));
  });
  addRestoreCommand(program);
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
}

async function saveToBucket({ connection, output }: Context, mayBeEmpty: boolean): Promise<void> {
  const request = connection.administer((admin) => admin.createBackup());
  const stored = await showElapsed("saving", request);
  const keys = plural(stored.until_keys ?? stored.keys, "key");
  if ((stored.until_keys ?? stored.keys) === 0 && !mayBeEmpty) {
    output.note(`${connection.name} has no keys. Check the name of the group.`, "yellow");
  }
  if (output.isJson) await output.json(stored);
  else await output.line(`${keys} saved to the bucket, ${formatBytes(stored.bytes)}`);
}

/** The user may have meant a subcommand or a group, or forgotten `--group`. Scripts get only a warning. */
async function checkFileName(
  path: string,
  { prefix = "" }: BackupFlags,
  { connection, output }: Context,
  [first]: readonly Context[],
): Promise<void> {
  const present = statOf(path);
  if (isStandard(path, "output") || present?.isFile() === false) return;
  const saved = await backupAt(path);
  if (saved !== undefined && saved.group !== (first?.connection.group ?? "default")) {
    await askOrWarn(`${path} is a backup of ${saved.group}. This replaces it with one of ${connection.name}.`, output);
  } else if (saved !== undefined && !saved.prefix.startsWith(prefix)) {
    await askOrWarn(
      `${path} is a backup of ${keysOf(saved.prefix)}. This replaces it with one of ${keysOf(prefix)}.`,
      output,
    );
  } else if (/^[\w-]+$/.test(path)) {
    const advice = `--list prints the backups, --group selects a group, and ./${path} confirms the file.`;
    await askOrWarn(`This saves ${connection.name} to a file named ${path}. ${advice}`, output);
  }
}

async function saveToFile(
  path: string,
  flags: BackupFlags,
  context: Context,
  sources: readonly Context[],
): Promise<void> {
  await checkFileName(path, flags, context, sources);
  const { keys, content, bytes } = await save(path, flags, context, sources);
  if (keys === 0) context.output.note(`The backup is empty: ${context.connection.name} has no such keys.`, "yellow");
  if (isStandard(path, "output")) context.output.note(`${plural(keys, "key")} saved`);
  else if (context.output.isJson) await context.output.json({ file: path, keys, content });
  else await context.output.line(`${plural(keys, "key")} saved to ${path}, ${formatBytes(bytes)}`);
}
