/** `backup` and `restore`: save a group to a file or to the bucket of its server, and write it back. */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { type Command, Option } from "commander";
import { mayPass } from "../../client/errors.ts";
import { RaftError } from "../../client/index.ts";
import { type Context, contextOf, parseCount, parseLifetime, parseName, reportChange } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { isStandard, withFile } from "../files/paths.ts";
import { formatBytes, formatCount, plural } from "../terminal/format.ts";
import { showElapsed } from "../terminal/progress.ts";
import { type BackupFlags, type ImportResponse, importQuery, type RestoreFlags, save, send } from "./backup-file.ts";

interface StoredBackup {
  readonly time: string;
  readonly revision: number;
  /** The last state that it has. */
  readonly until: string;
  readonly until_revision: number;
  readonly keys: number;
  readonly bytes: number;
  readonly complete: boolean;
}

/** An interrupted restore is repeated so often, and goes on where it stopped. */
const maxAttempts = 5;
const retryMs = 1000;

export function addBackupCommands(program: Command): void {
  const backup = program
    .command("backup")
    .description("save all keys at one revision, with types, metadata and lifetimes")
    .argument("[file]", "compressed if its name ends with .gz; - is standard output; default: the bucket of the server")
    .option("--prefix <text>", "only keys that begin with it")
    .option("--revision <number>", "the state at this revision", parseCount)
    .option("--list", "print the backups in the bucket")
    .action(async (path: string | undefined, flags: BackupFlags) => {
      const context = contextOf(backup);
      if (flags.list === true) await listBackups(context);
      else if (path === undefined) await saveToBucket(context);
      else await saveToFile(path, flags, context);
    });

  const restore = program
    .command("restore")
    .description("write the keys of a backup, or of a dump of etcd, Consul or Workers KV")
    .argument("[file]", "- is standard input; default: the newest state in the bucket of the server")
    .option("--into <group>", "group that gets the keys; for a file the default is --group", parseName)
    .option("--time <time>", "take the last state before it from the bucket, such as 2030-01-31T18:00:00Z")
    .option("--revision <number>", "take the state at this revision from the bucket", parseCount)
    .option("--prefix <text>", "prefix of the new keys")
    .option("--keep-existing", "do not replace keys that exist")
    .option("--dry-run", "only check the backup, and say what would change")
    .addOption(new Option("--lease-ttl <duration>", "lifetime of leases whose dump lacks it").argParser(parseLifetime))
    .option("--accept-loss", "restore a dump that shows signs of missing keys or damaged values")
    .option("--continue <id>", "go on with an interrupted restore")
    .action(async (path: string | undefined, flags: RestoreFlags) => {
      const target = contextOf(restore, flags.into);
      const id = flags.continue ?? randomUUID();
      const result =
        path === undefined
          ? await untilComplete(restoreFromBucket(flags, contextOf(restore)), id, target)
          : await withFile(path, async (file) => {
              return await untilComplete(await restoreFromFile(file, flags, target), id, target);
            });
      const { format, created, replaced, skipped, expired } = result;
      const counts = `${plural(created, "key")} created, ${replaced} replaced, ${skipped} skipped, ${expired} expired`;
      await reportChange(
        target,
        result,
        flags.dryRun === true ? `Nothing was written. A restore means: ${counts}` : counts,
      );
      for (const loss of result.losses ?? []) target.output.note(loss, "yellow");
      if (format === "etcd" && expired > 0 && flags.leaseTtl === undefined) {
        target.output.note("The dump does not say how long leases last. Give their keys a lifetime with --lease-ttl.");
      }
    });
}

async function listBackups({ connection, output }: Context): Promise<void> {
  const { backups } = await connection.call<{ readonly backups: readonly StoredBackup[] }>("/backups");
  if (output.isJson) {
    for (const one of backups) await output.json(one);
    return;
  }
  const rows = backups.map(({ time, until, revision, until_revision, keys, bytes, complete }) => {
    const revisions = `${revision} to ${until_revision}`;
    return [time, until, revisions, formatCount(keys), formatBytes(bytes), complete ? "" : "incomplete"];
  });
  await output.table([["FROM", "TO", "REVISIONS", "KEYS", "SIZE", ""], ...rows]);
}

async function saveToBucket({ connection, output }: Context): Promise<void> {
  const request = connection.open("/backups", { method: "POST" });
  const stored = (await (await showElapsed("saving", request)).json()) as StoredBackup;
  if (output.isJson) await output.json(stored);
  else await output.line(`${plural(stored.keys, "key")} saved to the bucket, ${formatBytes(stored.bytes)}`);
}

async function saveToFile(path: string, flags: BackupFlags, context: Context): Promise<void> {
  const { keys, content, bytes } = await save(path, flags, context);
  if (keys === 0) context.output.note(`The backup is empty: ${context.connection.name} has no such keys.`, "yellow");
  if (isStandard(path, "output")) context.output.note(`${plural(keys, "key")} saved`);
  else if (context.output.isJson) await context.output.json({ file: path, keys, content });
  else await context.output.line(`${plural(keys, "key")} saved to ${path}, ${formatBytes(bytes)}`);
}

type Send = (id: string) => Promise<ImportResponse>;

function restoreFromBucket(flags: RestoreFlags, { connection }: Context): Send {
  const { into, time, revision } = flags;
  if (into === undefined) {
    throw new CliError("Name a file, or the group that gets the backup with --into.", exitCode.usage);
  }
  const state = { into, time, revision: revision === undefined ? undefined : String(revision) };
  const query = { ...state, ...importQuery(flags), dry_run: flags.dryRun === true ? "true" : undefined };
  return async (id) => {
    const headers = flags.dryRun === true ? {} : { "idempotency-key": id };
    const response = await showElapsed("restoring", connection.open("/restore", { method: "POST", headers, query }));
    return (await response.json()) as ImportResponse;
  };
}

/** The server refuses a damaged file, and finds that out at its end: so it first reads it without writing. */
async function restoreFromFile(path: string, flags: RestoreFlags, context: Context): Promise<Send> {
  const plan = await send(path, flags, "checked", { dry_run: "true" }, context);
  return flags.dryRun === true ? async () => plan : (id) => send(path, flags, "restored", {}, context, id);
}

function mayContinue(error: RaftError): boolean {
  return error.code === "no_leader" || (error.ambiguous && (mayPass(error) || error.code === "internal"));
}

async function untilComplete(sendOnce: Send, id: string, { output }: Context): Promise<ImportResponse> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await sendOnce(id);
    } catch (error) {
      // A refusal, as by a quota, stays one, even if a part was written before it.
      if (!(error instanceof RaftError) || !mayContinue(error)) throw error;
      if (attempt === maxAttempts) {
        output.note(`The restore is not complete. To go on, repeat it with --continue ${id}`, "red");
        throw error;
      }
      await sleep(retryMs * attempt);
    }
  }
}
