/**
 * `restore`: writes a file or a state from the bucket to a group, to its partitions, or to all groups.
 *
 * The server writes the keys. This file decides from the command line which groups are the source and the target, and
 * asks where the user may have meant others, because a restore overwrites data. The source is a file, or else the
 * backup of `--group` in the server's R2 bucket.
 *
 * A tenant is a name that the application passes to the client's `partition()`, and that name decides in which
 * partition its keys are.
 */

import { randomUUID } from "node:crypto";
import { fstatSync } from "node:fs";
import { type Command, Option } from "commander";
import { type ImportResult, RaftError } from "../../../client/index.ts";
import { parsePartition } from "../../../client/base/partition-name.ts";
import { partitionIndex } from "../../../client/base/partitions.ts";
import { withoutTerms } from "../cli-terms.ts";
import { type Context, contextOf, parseCount, parseLifetime, parseName, reportChange } from "../context.ts";
import { CliError, exitCode, messageOf } from "../exit.ts";
import { withFile } from "../files/paths.ts";
import { confirm, receivesInput } from "../input.ts";
import { Attempts } from "../restore/attempts.ts";
import { confirmOverwriting, restoreFromFile } from "../restore/file-restore.ts";
import { type WithPart, withParts } from "../restore/partition-file.ts";
import { lossesOf, reportRestore } from "../restore/report.ts";
import { plural } from "../../../support/format.ts";
import { showElapsed } from "../terminal/progress.ts";
import { importOptionsOf, keysOf, type RestoreFlags, scopeOfFile, storeOf } from "./backup-file.ts";
import { forEachGroup, forEachPartition, labelled, reportStep } from "./each-group.ts";
import { effectsOption, inGroupsAndObjects, restoringObjects, rollbackHint, sparesServing } from "./each-object.ts";
import {
  addPartitionsFlag,
  isInUse,
  lookUp,
  otherCount,
  partitionsOf,
  refuseRevision,
  selectGroups,
} from "./named-groups.ts";
import { warnOfLeftReceipts } from "../restore/left-receipts.ts";
import { partitionNames } from "./partitions.ts";

/**
 * How long `checkIgnoredInput` waits for data on standard input. ssh and CI give each command a pipe, which may stay
 * open without data.
 */
const inputWaitMs = 1000;

const tenantHint = "To move a tenant, restore it from the bucket with --tenant and --only.";
/**
 * The warning after `--all-groups` has restored backups that another deployment wrote, as in a move between
 * deployments. The old deployment may have accepted writes after its last backup.
 */
const moveHint =
  "Writes of the other deployment after these revisions are missing. If it still runs, close it, run `raftctl backup --all-groups --json` there, and restore again if a written_revision is higher.";
/**
 * The warning for restoring a file with `--prefix` into a group other than its source. Such a restore does not raise
 * the target's revision above the source's. New fencing tokens can then be lower than tokens that the source has
 * issued.
 */
const unraisedHint =
  "With --prefix, the target of a file keeps its own revisions, so fencing tokens, ETags and watch ids of the source are not valid there. A restore from the bucket keeps them safe.";
const renameHint =
  "To rename a tenant, restore it from the bucket with --tenant OLD --into-tenant NEW --only OLD/ --prefix NEW/.";

export function addRestoreCommand(program: Command): void {
  const restore = program
    .command("restore")
    .description("write the keys of a backup, an etcd snapshot, or a dump of etcd, Consul or Workers KV")
    .argument("[file]", "- is standard input; default: the newest state in the server's bucket")
    .option(
      "--into <group>",
      "group to restore into, created if it is missing; for a file the default is --group",
      parseName,
    )
    .option("--time <time>", "restore the state at this time from the bucket, such as 2026-01-31T18:00:00Z")
    .option("--revision <number>", "restore the state at this revision from the bucket", parseCount)
    .option("--former", "use a backup of a deleted group that had this name, and create a deleted target again")
    .option("--only <prefix>", "restore only keys with this prefix from the bucket")
    .option("--prefix <text>", "prefix of the new keys")
    .option("--exact", "roll back: also delete the keys that the state in the bucket does not have")
    .option("--allow-empty", "with --exact: delete keys even if that state has none")
    .option("-y, --yes", "do not ask")
    .option("--keep-existing", "do not replace keys that exist")
    .option("--dry-run", "only check the backup, and say what would change")
    .addOption(
      new Option("--lease-ttl <duration>", "TTL of leases for which the dump has none").argParser(parseLifetime),
    )
    .addOption(
      new Option("--format <format>", "default: detected from the content").choices([
        "lines",
        "workers-kv",
        "consul",
        "etcd",
      ]),
    )
    .option("--accept-loss", "restore a damaged dump, or replace values that cannot be backed up first")
    .option("--revive-tokens", "in _system: also restore tokens and users that were revoked or changed since")
    .option("--skip-large", "leave out the keys whose values are too large, and name them")
    .option("--continue <id>", "resume an interrupted restore")
    .option("--abandon", "give up the unfinished restores into the group, and keep its keys as they are")
    .option("--tenant <name>", "with --only: use this tenant's partition of the source and of the target", parseName)
    .option("--into-tenant <name>", "with --tenant: the tenant that the keys belong to in the target", parseName)
    .addOption(effectsOption())
    .option("--all-groups", "restore each group and object that awaits it, or with --time all of them");
  addPartitionsFlag(restore).action(async (path: string | undefined, flags: RestoreFlags) => {
    if (flags.abandon === true) return await abandon(restore, flags);
    if ((flags.only !== undefined || flags.exact === true) && (flags.only === "" || flags.prefix === "")) {
      const empty = flags.only === "" ? "--only" : "--prefix";
      throw new CliError(`${empty} is empty.`, exitCode.usage, "Give a prefix, or omit the option.");
    }
    const id = flags.continue ?? randomUUID();
    if (flags.allGroups === true) await restoreAllGroups(restore, id, flags);
    else if (path === undefined) await restoreBucket(restore, id, flags);
    else await withFile(path, (file) => restoreFile(restore, file, id, flags));
  });
}

async function abandon(command: Command, flags: RestoreFlags): Promise<void> {
  const target = contextOf(command, flags.into);
  const { partitions = [], hasOwn = false } = (await lookUp(target)) ?? {};
  const groups = partitions.map((name) => contextOf(command, name));
  let abandoned = 0;
  for (const { connection } of hasOwn || groups.length === 0 ? [target, ...groups] : groups) {
    abandoned += (await connection.administer((admin) => admin.abandonRestores())).abandoned;
  }
  await reportChange(target, { abandoned }, `${plural(abandoned, "unfinished restore")} abandoned`);
}

/** Whether `--group` is on the command line, and does not come from a variable or a login. */
function namesSource(command: Command): boolean {
  return command.optsWithGlobals<{ readonly group?: string }>().group !== undefined;
}

function resumeHint(id: string, { dryRun }: RestoreFlags): string {
  return dryRun === true ? "" : `To resume it, repeat the command with --continue ${id}`;
}

async function restoreAllGroups(command: Command, id: string, flags: RestoreFlags): Promise<void> {
  const { url } = contextOf(command).connection.settings;
  if (flags.dryRun !== true) {
    const subject = `the keys of all groups at ${url}, and the objects of its planned classes,`;
    const question = sparesServing(flags)
      ? `This restores the groups and objects at ${url} that lack their data, and its tokens.`
      : `This replaces ${subject} by their backups, and restores its tokens.`;
    await confirm(question, flags.yes);
  }
  let isMove = false;
  const restoreOne = async (context: Context): Promise<void> => {
    const { group: into } = context.connection;
    // A restore of the system group undoes no change.
    const ifBehind = sparesServing(flags) && into !== "_system";
    const result = await restoreFromBucket(id, { ...flags, into }, context, ifBehind).catch((error: unknown) => {
      if (error instanceof RaftError && error.code === "precondition_failed") return null;
      throw error;
    });
    if (result === null) return await reportStep(context, { serving: true }, `It needed no restore. ${rollbackHint}`);
    isMove ||= result.other_deployment === true;
    await reportRestore(result, flags, labelled(context), true);
  };
  const inGroups = async (): Promise<void> => {
    await forEachGroup(command, restoreOne, resumeHint(id, flags));
    if (isMove && flags.time === undefined) contextOf(command).output.note(moveHint, "yellow");
  };
  await inGroupsAndObjects(command, inGroups, restoringObjects(flags));
}

async function restoreBucket(command: Command, id: string, flags: RestoreFlags): Promise<void> {
  const { into, tenant, intoTenant, only, exact } = flags;
  if (into === undefined) throw new CliError("Name a file, or the target group with --into.", exitCode.usage);
  if (tenant !== undefined && only === undefined) {
    throw new CliError("Tenants share partitions, so --tenant needs the tenant's prefix in --only.", exitCode.usage);
  }
  if (tenant === undefined && intoTenant !== undefined) {
    throw new CliError("--into-tenant needs --tenant.", exitCode.usage, renameHint);
  }
  const [source, target, isNamed] = [contextOf(command), contextOf(command, into), namesSource(command)];
  await checkIgnoredInput(flags, isNamed, source);
  if (tenant !== undefined) return await restoreTenant(command, id, { ...flags, into, tenant });
  const sources = await partitionsOf(command, { count: flags.partitions, mayBeDeleted: true });
  const isMany = sources.length > 0;
  if (isMany) refuseRevision(sources, flags.revision);
  const isInPlace = into === source.connection.group;
  if (sources.length > 1) requireTenant(flags);
  if (exact === true) await confirmExact(flags, source, target, isNamed, sources.length);
  if (!isNamed) checkUnnamedSource(source, target);
  if (isMany) {
    const targets = isInPlace ? sources : await targetPartitions(target, sources.length);
    if (targets === null) {
      throw new CliError(
        `${source.connection.group} has partitions, but ${into} is one group.`,
        exitCode.usage,
        tenantHint,
      );
    }
    return await restorePartitions(command, id, flags, sources, targets);
  }
  if (!isInPlace) await warnOfPartitions(target);
  if (!isInPlace && only !== undefined && flags.former !== true) await warnOfLeftReceipts(only, source);
  await confirmPreview(flags, target, (own) => restoreFromBucket(id, own, source));
  await reportRestore(await restoreFromBucket(id, flags, source), flags, target);
}

/**
 * Restores the keys of one tenant, from its partition of the source into its partition of the target. If an ordinary
 * group of the source's name is in use, that group is the source, as when a store has outgrown one group and moves into
 * partitions. If the target's name has partitions, it always means them.
 */
async function restoreTenant(
  command: Command,
  id: string,
  flags: RestoreFlags & { readonly into: string; readonly tenant: string },
): Promise<void> {
  const { into, tenant, intoTenant = tenant, partitions: count } = flags;
  const [source, isNamed] = [contextOf(command), namesSource(command)];
  const { partitions, hasOwn } = await selectGroups(command, { count, mayBeDeleted: true });
  const isInPlace = into === source.connection.group;
  const targets = isInPlace && partitions.length > 0 ? partitions : await partitionsOfTarget(contextOf(command, into));
  if (targets.length > 1) requireTenant(flags);
  const from = hasOwn ? source : contextOf(command, partitions[partitionIndex(tenant, partitions.length)]);
  const to = contextOf(command, targets[partitionIndex(intoTenant, targets.length)] ?? into);
  const restore = (own: RestoreFlags): Promise<ImportResult> =>
    restoreFromBucket(id, { ...own, into: to.connection.group }, from);
  if (flags.exact === true) await confirmExact(flags, source, contextOf(command, into), isNamed, 0);
  if (!isNamed) checkUnnamedSource(source, contextOf(command, into));
  // The name stands for two stores. If the chosen one has no such keys, the user has probably meant the other.
  if (partitions.length > 0 && (hasOwn || (count !== undefined && (await lookUp(source))?.hasOwn === true))) {
    const hint = hasOwn
      ? `To restore from its partitions, add --partitions ${partitions.length}.`
      : "--partitions selects the source. To restore from the ordinary group, omit it.";
    // With `--continue`, the first attempt has already passed this check, and a later backup may lack the keys.
    const isChecked = flags.allowEmpty === true || flags.continue !== undefined;
    if (!isChecked && (await lacksKeys(restore({ ...flags, exact: false, dryRun: true })))) {
      throw new CliError(`The backup of ${from.connection.group} has no such keys.`, exitCode.unmet, hint);
    }
    if (hasOwn) source.output.note(`The source is the ordinary group ${from.connection.group}. ${hint}`, "yellow");
  }
  if (from.connection.group !== to.connection.group) await warnOfLeftReceipts(flags.only ?? "", from);
  await confirmPreview(flags, to, restore);
  await reportRestore(await restore(flags), flags, to);
  to.output.note(`into ${targets.length > 0 ? "the partition" : "the group"} ${to.connection.group}`);
}

/**
 * Whether a dry run has found no keys in the backup. Returns false if the server refuses the dry run because the state
 * is ambiguous or missing. The commands that this refusal advises would be dry runs too, so the restore itself is left
 * to report it.
 */
async function lacksKeys(preview: Promise<ImportResult>): Promise<boolean> {
  try {
    return !hasKeys(await preview);
  } catch (error) {
    if (error instanceof RaftError && ["not_confirmed", "not_found"].includes(error.code)) return false;
    throw error;
  }
}

/**
 * Returns the partitions of the target, and throws if the groups can't be listed. Assuming that there are none could
 * put the keys into an ordinary group that the application never reads.
 */
async function partitionsOfTarget(target: Context): Promise<readonly string[]> {
  const named = await lookUp(target);
  if (named !== null) return named.partitions;
  // If the address or the token is wrong, this call reports it.
  await target.connection.administer((admin) => admin.listGroups({ name: target.connection.group }));
  throw new CliError(
    `The partitions of ${target.connection.group} can't be listed.`,
    exitCode.unavailable,
    "Try again.",
  );
}

/**
 * Throws if the keys could end up in the wrong partition. Suppose that `acme/` is restored as `globex/`. The
 * application looks for those keys only in the partition of `globex`, and only it knows which tenant a key belongs to.
 * So the user must name the tenant in the target with `--into-tenant`, unless the keys keep a prefix that contains the
 * name in `--tenant`.
 */
function requireTenant({ tenant, intoTenant, only, prefix = only }: RestoreFlags): void {
  if (only === undefined || intoTenant !== undefined) return;
  const renamed = "With a new prefix, the keys may belong to another tenant, and so to another partition.";
  if (prefix !== only) {
    const missing = `${tenant === undefined ? "--tenant OLD " : ""}--into-tenant NEW`;
    throw new CliError(
      renamed,
      exitCode.usage,
      `Add ${missing}. NEW is the name that your application passes to partition() for them.`,
    );
  }
  if (tenant === undefined || segmentsOf(only).includes(segmentsOf(tenant))) return;
  const hint = "Correct --tenant or --only. If these keys do belong to that tenant, repeat its name in --into-tenant.";
  throw new CliError(
    `The prefix ${JSON.stringify(only)} does not name the tenant ${JSON.stringify(tenant)}.`,
    exitCode.usage,
    hint,
  );
}

function segmentsOf(text: string): string {
  return `/${text.replaceAll(":", "/")}/`;
}

/**
 * Returns the names of the groups that receive `count` partitions. They need not exist yet. Returns null if the target
 * is a single partition, or an ordinary group that is in use.
 */
async function targetPartitions(target: Context, count: number): Promise<readonly string[] | null> {
  const { group = "" } = target.connection;
  if (parsePartition(group) !== null) return null;
  const { partitions = [], hasOwn = false } = (await lookUp(target)) ?? {};
  if (partitions.length === 0) return hasOwn && (await isInUse(target)) ? null : partitionNames(group, count);
  if (partitions.length !== count) throw otherCount(group, partitions.length, count, tenantHint);
  return partitions;
}

async function warnOfPartitions(target: Context): Promise<void> {
  if (((await lookUp(target))?.partitions.length ?? 0) === 0) return;
  target.output.note(
    `The keys go into the ordinary group ${target.connection.group}, not into its partitions. ${tenantHint}`,
    "yellow",
  );
}

async function restorePartitions(
  command: Command,
  id: string,
  flags: RestoreFlags,
  sources: readonly string[],
  targets: readonly string[],
): Promise<void> {
  const restoreOne = (index: number, own: RestoreFlags): Promise<ImportResult> =>
    restoreFromBucket(id, { ...own, into: targets[index] }, contextOf(command, sources[index]));
  // The server refuses `--exact` for a backup without keys, because that suggests a wrong name or time. But an empty
  // partition is normal. So if a dry run finds keys in any partition, the others may be empty.
  let { allowEmpty = false } = flags;
  for (const index of flags.exact === true ? sources.keys() : []) {
    allowEmpty ||= await restoreOne(index, { ...flags, exact: false, dryRun: true }).then(hasKeys, (error: unknown) => {
      if (error instanceof RaftError || error instanceof CliError) return false;
      throw error;
    });
  }
  const results: ImportResult[] = [];
  await forEachPartition(
    command,
    targets,
    { writes: flags.dryRun !== true, hint: resumeHint(id, flags) },
    async (context, index) => {
      const result = await restoreOne(index, { ...flags, allowEmpty });
      results.push(result);
      await reportRestore(result, flags, context, true);
    },
  );
  if (!results.some(hasKeys)) {
    contextOf(command).output.note("No partition has such keys in its backup at that time.", "yellow");
  }
}

function hasKeys({ created, replaced, skipped, expired }: ImportResult): boolean {
  return created + replaced + skipped + expired > 0;
}

async function restoreFile(command: Command, file: string, id: string, flags: RestoreFlags): Promise<void> {
  const target = contextOf(command, flags.into);
  const { connection, output } = target;
  if (!namesSource(command)) {
    if (flags.into === undefined) await checkUnnamedTarget(file, flags, target);
  } else if (contextOf(command).connection.group !== connection.group) {
    throw new CliError("For a file, --group and --into both name the target.", exitCode.usage, "Omit one of them.");
  }
  const asOneGroup = async (): Promise<void> => {
    if (flags.partitions !== undefined) {
      throw new CliError(
        "--partitions needs a backup of partitions, and a target that is not one partition.",
        exitCode.usage,
      );
    }
    await reportRestore(await restoreFromFile(file, id, flags, target), flags, target);
  };
  const { group = "", prefix = "" } = (await scopeOfFile(file)) ?? {};
  const saved = parsePartition(group);
  if (group !== "" && (flags.prefix ?? "") !== "" && ![group, storeOf(group)].includes(connection.group ?? "")) {
    output.note(unraisedHint, "yellow");
  }
  if (saved === null) return await warnOfPartitions(target).then(asOneGroup);
  await withParts(file, async (parts) => {
    const targets = await targetsOfParts(target, saved, parts.size, flags);
    if (targets !== null && prefix !== "" && (flags.prefix ?? prefix) !== prefix) {
      const question = `The renamed keys stay in their partitions, where another tenant may not find them. ${renameHint}`;
      if (flags.dryRun === true) output.note(question, "yellow");
      else await confirm(question, flags.yes);
    }
    await (targets === null ? asOneGroup() : restoreParts(command, id, flags, parts, targets));
  });
}

/**
 * Returns the partitions that receive a backup file of partitions, or null if all its keys go into one group. A script
 * may put such a file into any single group. So without `--partitions`, the file replaces keys of the target's
 * partitions only if it has each of them, and no ordinary group of that name is in use.
 */
async function targetsOfParts(
  target: Context,
  { base, count }: { readonly base: string; readonly count: number },
  found: number,
  { partitions: wanted }: RestoreFlags,
): Promise<readonly string[] | null> {
  const { group = "" } = target.connection;
  if (found === 0 || parsePartition(group) !== null) return null;
  const { partitions = [], hasOwn = false } = (await lookUp(target)) ?? {};
  const fits = partitions.length === 0 || partitions.length === count;
  const content = `The file has ${found} of ${count} partitions.`;
  if (wanted !== undefined) {
    if (wanted !== count) throw otherCount("the file", count, wanted, tenantHint);
    if (!fits) throw otherCount(group, partitions.length, count, tenantHint);
    if (found < count) target.output.note(`${content} The others stay as they are.`, "yellow");
    return partitionNames(group, count);
  }
  const isPartitioned = partitions.length > 0 || group === base;
  if (isPartitioned && fits && found === count && !(hasOwn && (await isInUse(target)))) {
    return partitionNames(group, count);
  }
  if (isPartitioned || found > 1) {
    const advice = fits ? `To restore them into partitions, add --partitions ${count}.` : tenantHint;
    target.output.note(`${content} Its keys go into the ordinary group ${group}. ${advice}`, "yellow");
  }
  return null;
}

/** Checks all parts before it writes the first. */
async function restoreParts(
  command: Command,
  id: string,
  flags: RestoreFlags,
  parts: ReadonlyMap<number, WithPart>,
  targets: readonly string[],
): Promise<void> {
  const { dryRun: isPreview = false } = flags;
  const checked = { overwritten: 0 };
  for (const dryRun of isPreview ? [true] : [true, false]) {
    if (!dryRun) await confirmOverwriting(checked.overwritten, flags, contextOf(command, flags.into));
    await forEachPartition(
      command,
      targets,
      { writes: !dryRun, hint: resumeHint(id, { dryRun }) },
      async (context, index) => {
        const own = {
          ...flags,
          into: targets[index],
          dryRun,
          ...(dryRun ? { precedesWrite: !isPreview } : { yes: true }),
        };
        const result = await parts.get(index)?.((part) => restoreFromFile(part, id, own, context));
        checked.overwritten += result?.overwritten ?? 0;
        if (result !== undefined && dryRun === isPreview) await reportRestore(result, flags, context, true);
      },
    );
  }
}

/**
 * Warns or throws if a restore from the bucket has something on standard input, because the user may have forgotten the
 * `-` that reads a file from there. The input may also belong to a shell loop over groups, and reading it would take
 * the loop's lines. So a pipe is read only for a rollback with `--exact`.
 */
async function checkIgnoredInput(
  { exact = false }: RestoreFlags,
  isNamed: boolean,
  { connection, output }: Context,
): Promise<void> {
  const input = fstatSync(0);
  const isFile = input.isFile() && input.size > 0;
  if (!isFile && !input.isFIFO()) return;
  const hasData = isFile || (exact ? await receivesInput(inputWaitMs) : undefined);
  if (hasData === false) return;
  const advice = `To restore it, add -${exact ? " and omit --exact" : ""}. For the backup of ${connection.group} in the bucket, add </dev/null.`;
  if (hasData === true && (exact || !isNamed)) {
    throw new CliError("Standard input would be ignored.", exitCode.usage, advice);
  }
  output.note(`Standard input is not restored. ${advice}`, "yellow");
}

function checkUnnamedSource({ connection: { group }, output }: Context, target: Context): void {
  if (group === target.connection.group) return;
  output.note(`The source is the backup of ${group} in the bucket, since no file and no --group is named.`, "yellow");
}

/**
 * Asks if the file is the backup of another group than the default target, because the user may expect a backup to
 * return to its own group.
 */
async function checkUnnamedTarget(
  path: string,
  { dryRun, yes }: RestoreFlags,
  { connection, output }: Context,
): Promise<void> {
  const saved = (await scopeOfFile(path))?.group;
  if (saved === undefined || saved === connection.group || storeOf(saved) === connection.group) return;
  const message = `The file is a backup of ${saved}, but the target is ${connection.name}.`;
  const advice = `Name the target: --into ${storeOf(saved)} or --into ${connection.group}.`;
  if (saved === "_system") throw new CliError(message, exitCode.usage, advice);
  if (dryRun === true) output.note(`${message} ${advice}`, "yellow");
  else await confirm(`${message} ${advice}`, yes);
}

/**
 * @param isNamed whether the command line names the source
 * @param partitions 0 for one group
 */
async function confirmExact(
  flags: RestoreFlags,
  source: Context,
  target: Context,
  isNamed: boolean,
  partitions: number,
): Promise<void> {
  const { only, prefix = only ?? "", yes, dryRun } = flags;
  const [from, into] = [source.connection.group, target.connection.group];
  if (!isNamed && from !== into) {
    const advice = `To roll ${into} back to its own backup, add --group ${into}.`;
    throw new CliError("With --exact, name the source group with --group.", exitCode.usage, advice);
  }
  if (dryRun === true) return;
  const keys = keysOf(prefix);
  const isMoved = prefix !== (only ?? "");
  const backup = `${keysOf(only ?? "")} in the backup of ${from}`;
  const name = (partitions === 0 ? "" : `the ${partitions} partitions of `) + target.connection.name;
  const message = isMoved
    ? `This replaces ${keys} of ${name} by ${backup}.`
    : `This deletes ${keys} of ${name}, unless the backup of ${from} has them.`;
  await confirm(message, yes);
}

/** Asks before a restore whose dry run has warnings. With `--yes`, they come with the result. */
async function confirmPreview(
  flags: RestoreFlags,
  target: Context,
  restore: (flags: RestoreFlags) => Promise<ImportResult>,
): Promise<void> {
  if (flags.yes === true || flags.exact === true || flags.dryRun === true || flags.continue !== undefined) return;
  const preview = await restore({ ...flags, dryRun: true }).catch((error: unknown) => {
    // The restore itself reports it.
    if (error instanceof RaftError) return null;
    throw error;
  });
  if (preview === null) return;
  // The server itself refuses to overwrite a group with its own newest backup.
  const isOwnNewest =
    preview.from === target.connection.group && flags.former !== true && (flags.time ?? flags.revision) === undefined;
  const isDecided = isOwnNewest || flags.acceptLoss === true;
  const warnings = lossesOf(isDecided ? { ...preview, overwritten: 0 } : preview, true, target);
  if (preview.warning !== undefined && hasKeys(preview)) warnings.unshift(withoutTerms(preview).warning);
  if (warnings.length > 0) await confirm(warnings.join(" "), flags.yes);
}

function restoreFromBucket(
  id: string,
  flags: RestoreFlags,
  { connection, output }: Context,
  ifBehind = false,
): Promise<ImportResult> {
  const { into = "", time, revision, only, exact, former } = flags;
  const options = {
    ...importOptionsOf(flags),
    into,
    time,
    revision,
    ...(only !== undefined && { only }),
    exact,
    former,
    allow_empty: flags.allowEmpty,
    ...(ifBehind && { if_behind: true }),
  };
  const restore = (): Promise<ImportResult> =>
    new Attempts(id, output).run(flags.dryRun !== true, (signal) => {
      const mode = flags.dryRun === true ? { dry_run: true } : { idempotencyKey: id };
      let written = 0;
      const request = connection.administer((admin) =>
        admin.restore({ ...options, ...mode, signal, onProgress: (progress) => void ({ written } = progress) }),
      );
      return showElapsed("restoring", request, () => (written === 0 ? "" : `(${plural(written, "key")} written)`));
    });
  return restore().catch(async (error: unknown) => {
    if (!(error instanceof RaftError) || error.code !== "group_deleted" || error.ambiguous) throw error;
    // A continued restore has begun in the group that is now deleted.
    if (former !== true || flags.dryRun === true || flags.continue !== undefined) {
      throw explainDeletion(error, into, connection.group);
    }
    if ((await connection.administer((admin) => admin.listBackups({ former }))).backups.length === 0) {
      throw new CliError(`The bucket has no backup of a deleted group ${connection.group}.`, exitCode.unmet);
    }
    await connection.administer((admin) => admin.putGroup(into, {}, { recreate: true, closed: true }));
    output.note(`Created the group ${into} again. It refuses calls until it is restored.`);
    return await restore();
  });
}

function explainDeletion(error: RaftError, into: string, from: string | undefined): RaftError {
  const partition = parsePartition(into);
  const words = partition === null ? into : `${partition.base} --partitions ${partition.count}`;
  const advice =
    from === into
      ? "A restore with --former brings it back."
      : `To restore into its name, first run \`raftctl group put ${words} --recreate\`. A deleted source needs --former.`;
  return new RaftError(error.code, `${messageOf(error)} ${advice}`, error);
}
