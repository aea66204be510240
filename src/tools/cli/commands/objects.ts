/**
 * `objects`: lists, shows, backs up and restores the objects of replicated classes.
 *
 * These commands select an object by the binding of its class and by its name. Backups of objects are in the server's
 * bucket, and the server does the work.
 */

import type { Command } from "commander";
import type { ObjectBackup, ObjectChoice, ObjectRestoreResult, ObjectState } from "../../../client/index.ts";
import { timeIn } from "../../shared/typed-time.ts";
import { type Context, contextOf, parseCount, reportChange, untilInterrupted } from "../context.ts";
import { futureProblem } from "../../../support/time/past-time.ts";
import { CliError, exitCode, exitCodeOf, messageOf } from "../exit.ts";
import { confirm } from "../input.ts";
import { formatBytes, formatCount, plural } from "../../../support/format.ts";
import { showElapsed } from "../terminal/progress.ts";
import { visible } from "../terminal/visible.ts";
import { inLanes } from "./each-group.ts";
import { effectsOption, inClass, listingEffects, restoringObjects } from "./each-object.ts";
import { printClasses, titleOf } from "./object-classes.ts";

interface ListFlags {
  readonly prefix?: string;
  readonly limit?: number;
  readonly after?: string;
}

interface RestoreFlags {
  readonly backup?: string;
  readonly time?: string;
  readonly effects?: "send" | "drop";
  readonly all?: boolean;
  readonly prefix?: string;
  readonly yes?: boolean;
}

interface Target extends Context {
  readonly className: string;
  readonly object: ObjectChoice;
  /** Without `--timeout`, the server's default applies. */
  readonly options: { readonly timeoutMs: number | undefined };
}

const maxPageObjects = 1000;
const classHelp = "the name of its binding, such as ROOM";

export function addObjectsCommand(program: Command): void {
  const objects = program
    .command("objects")
    .description("list, show, back up and restore replicated objects and state machines");
  const list = objects
    .command("list", { isDefault: true })
    .description("print the classes, or the objects of one")
    .argument("[class]", classHelp)
    .option("--prefix <text>", "only names with this prefix")
    .option("--limit <count>", "at most this many objects", parseCount)
    .option("--after <cursor>", "continue a list that --limit has cut short")
    .action(async (className: string | undefined, flags: ListFlags) => {
      const context = contextOf(list);
      if (className !== undefined) return await printObjects(className, flags, context);
      const found = await context.connection.administer((admin) => admin.listClasses());
      if (context.output.isJson) for (const one of found.classes) await context.output.json(one);
      else await printClasses(found, context.output);
    });
  const add = (name: string, action: (target: Target) => Promise<void>): Command =>
    objects
      .command(name)
      .argument("<class>", classHelp)
      .argument("[object]", "its name; --group selects an object that has none")
      .action((className: string, object: string | undefined, _flags: object, command: Command) =>
        action(targetOf(className, object, command)),
      );
  add("show", show).description("print the nodes, the size and the backups of an object");
  add("backup", backUp).description("save an object to the bucket");
  objects
    .command("accept-empty")
    .description("let objects start without the data that they have in a backup or elsewhere")
    .argument("<class>", classHelp)
    .argument("[object]", "its name; --group selects an object that has none")
    .option("--all", "every object of the class")
    .option("-y, --yes", "do not ask")
    .action(acceptEmpty);
  objects
    .command("restore")
    .description("replace the data of objects with a backup, by default the last one")
    .argument("<class>", classHelp)
    .argument("[objects...]", "their names; --group selects an object that has none")
    .action((className: string, names: string[], flags: RestoreFlags, command: Command) =>
      flags.all === true || names.length > 1
        ? restoreSeveral(className, names, flags, command)
        : restore(targetOf(className, names[0], command), flags),
    )
    .option("--backup <id>", "a backup that show lists")
    .option("--time <time>", "the last backup up to this time, such as 2026-01-31T18:00:00Z")
    .option("--all", "every object of the class")
    .option("--prefix <text>", "with --all: only names with this prefix")
    .addOption(effectsOption())
    .option("-y, --yes", "do not ask");
}

/**
 * An object without a name is selected by its group, but only through the flag `--group`. `RAFT_GROUP` and the group of
 * a login name a group of the key-value store.
 */
function targetOf(className: string, name: string | undefined, command: Command): Target {
  const { group, timeout } = command.optsWithGlobals<{ group?: string; timeout?: number }>();
  const object = name ?? (group === undefined ? undefined : { group });
  if (object === undefined) {
    throw new CliError("Name a class and an object.", exitCode.usage, "`raftctl objects list CLASS` prints the names.");
  }
  return { ...contextOf(command), className, object, options: { timeoutMs: timeout } };
}

export function parseTime(text: string): string {
  const time = timeIn(text);
  if (time === undefined) throw new CliError("--time takes a time such as 2026-01-31T18:00:00Z.", exitCode.usage);
  return time;
}

async function printObjects(className: string, flags: ListFlags, { connection, output }: Context): Promise<void> {
  const rows: string[][] = [];
  let { after } = flags;
  // As for keys, a limit of 0 means no limit.
  let remaining = flags.limit === undefined || flags.limit === 0 ? Infinity : flags.limit;
  do {
    const options = {
      ...(flags.prefix !== undefined && { prefix: flags.prefix }),
      after,
      limit: Math.min(remaining, maxPageObjects),
    };
    const page = await connection.administer((admin) => admin.listObjects(className, options));
    for (const one of page.objects) {
      const { name, group, state, last_backup: last } = one;
      if (output.isJson) await output.json(one);
      else rows.push([name ?? `(group ${group})`, state, last?.time ?? "–", sizeOf(last?.size_bytes)]);
    }
    remaining -= page.objects.length;
    after = page.next ?? undefined;
  } while (after !== undefined && remaining > 0);
  if (!output.isJson) await output.table([["OBJECT", "STATE", "LAST BACKUP", "BACKUP SIZE"], ...rows]);
  if (after !== undefined) output.note(`The list continues with --after=${after}`);
}

function readState({ connection, className, object, options }: Target): Promise<ObjectState> {
  return connection.administer((admin) => admin.getObject(className, object, options));
}

async function show(target: Target): Promise<void> {
  const { output } = target;
  const state = await readState(target);
  if (output.isJson) await output.json(state);
  else await printState(state, target);
  if (state.health?.available === false) throw new CliError("The object is unavailable.", exitCode.unavailable);
}

async function printState(state: ObjectState, { output }: Context): Promise<void> {
  const { last_backup: last, size_bytes: bytes, leader } = state;
  await output.line(`${titleOf(state)}: ${activityOf(state)}${bytes === null ? "" : `, ${formatBytes(bytes)}`}`);
  const since = state.changed ? ", changed since" : "";
  const plan = state.planned ? "" : "; not in RAFT_BACKUP_PLAN";
  await output.line(`last backup: ${last === null ? "none" : last.time + since}${plan}`);
  const nodes = state.nodes.map(({ id, reachable, member, location_hint: region, lag, version }) => [
    id,
    !reachable ? "unreachable" : id === leader ? "leader" : member,
    region ?? "–",
    lag === undefined ? "–" : formatCount(lag),
    version ?? "–",
  ]);
  const backups = state.backups.map((one) => [one.id, one.time, sizeOf(one.size_bytes), one.reason + originOf(one)]);
  const tables = [
    [["NODE", "STATE", "REGION", "LAG", "VERSION"], ...nodes],
    [["BACKUP", "TIME", "SIZE", "REASON"], ...backups],
  ];
  for (const table of tables.filter((rows) => rows.length > 1)) {
    await output.line("");
    await output.table(table);
  }
  for (const { text, advice } of state.health?.findings ?? []) output.note(`${text} ${advice}`, "yellow");
  noteUnrestored(state, output);
}

function noteUnrestored({ unrestored }: ObjectState, output: Context["output"]): void {
  if (unrestored === null) return;
  const { id, time, size_bytes: bytes } = unrestored;
  const cause = `This object has begun again without its data of an earlier deployment (${time}, ${sizeOf(bytes)}).`;
  output.note(`${cause} To get that data, restore with --backup ${id}`, "yellow");
}

function activityOf({ state, health, quiescent, leader }: ObjectState): string {
  if (state !== "present") return state;
  if (health?.available === false) return "unavailable";
  return quiescent ? "idle" : `${leader ?? "no node"} leads`;
}

async function acceptEmpty(
  className: string,
  name: string | undefined,
  flags: RestoreFlags,
  command: Command,
): Promise<void> {
  const context = contextOf(command);
  const objects = flags.all === true ? ({ all: true } as const) : targetOf(className, name, command).object;
  if (flags.all === true) {
    const place = `${className} at ${context.connection.settings.url}`;
    await confirm(visible(`This lets each object of ${place} that has not been restored start empty.`), flags.yes);
  }
  const result = await context.connection.administer((admin) => admin.acceptEmptyObjects(className, objects));
  const subject = result.group === null ? `Each object of ${className}` : `${className}/${name ?? result.group}`;
  await reportChange(
    context,
    result,
    `${subject} starts empty if it has no data here. Its backups stay in the bucket.`,
  );
}

async function backUp({ connection, output, className, object, options }: Target): Promise<void> {
  const request = connection.administer((admin) => admin.backUpObject(className, object, options));
  const result = await showElapsed("saving", request);
  if (output.isJson) await output.json(result);
  else await output.line(`${titleOf(result)} saved as backup ${result.backup.id}, ${sizeOf(result.backup.size_bytes)}`);
}

/**
 * Asks for confirmation, and restores. The request names the id of the backup that the user has confirmed. "The last
 * backup" could be another one by then, because the cron trigger may save the damaged data while the question is open.
 */
async function restore(target: Target, flags: RestoreFlags): Promise<void> {
  const { connection, output, className, object, options } = target;
  const state = await readState(target);
  const time = flags.time === undefined ? undefined : parseTime(flags.time);
  const chosen = chooseBackup(state, flags.backup, time);
  const source = chosen === undefined ? "an earlier deployment" : chosen.time + originOf(chosen);
  const place = `${titleOf(state)} at ${connection.settings.url}`;
  if (chosen?.other_deployment === false) noteUnrestored(state, output);
  await confirm(visible(`This replaces all data of ${place} with the backup of ${source}.`), flags.yes);
  const request = connection.administer((admin) =>
    admin.restoreObject(className, object, {
      ...options,
      effects: flags.effects,
      ...(chosen === undefined ? { time } : { backup: chosen.id }),
    }),
  );
  await printRestored(await showElapsed("restoring", request).catch(listingEffects(titleOf(state), target)), output);
}

async function printRestored(result: ObjectRestoreResult, output: Context["output"]): Promise<void> {
  if (output.isJson) return await output.json(result);
  // Both lines are written at once, because several objects are restored at a time.
  const undo = result.saved === null ? [] : [`To undo this, restore with --backup ${result.saved.id}`];
  const { id, time } = result.saved_earlier ?? {};
  if (id !== undefined) undo.push(`The data from before the earlier restore of ${time} is in --backup ${id}`);
  await Promise.all(
    [`${titleOf(result)} restored to ${result.restored.time}`, ...undo].map((line) => output.line(line)),
  );
}

/** Needs a time, because the last backup of some of the objects may have the damage already. */
async function restoreSeveral(
  className: string,
  names: string[],
  flags: RestoreFlags,
  command: Command,
): Promise<void> {
  if (flags.time === undefined) {
    throw new CliError("Several objects need --time, such as the time before the damage.", exitCode.usage);
  }
  const [context, time, { prefix, effects }] = [contextOf(command), parseTime(flags.time), flags];
  const { connection, output } = context;
  // A wrong name, or an object without such a backup, fails the command before any object is restored.
  const chosen: ObjectState[] = [];
  await inLanes(
    [...new Set(names)],
    async (name) => {
      const state = await readState(targetOf(className, name, command)).catch((error: unknown) => {
        throw new CliError(`${visible(JSON.stringify(name))}: ${messageOf(error)}`, exitCodeOf(error));
      });
      chooseBackup(state, undefined, time);
      chosen.push(state);
    },
    className,
  );
  const those = prefix === undefined ? "" : ` whose names begin with ${JSON.stringify(prefix)}`;
  const which =
    flags.all === true ? `all objects of ${className}${those}` : `${plural(chosen.length, "object")} of ${className}`;
  const question = `This replaces the data of ${which} at ${connection.settings.url} with their last backups up to ${time}.`;
  await confirm(visible(question), flags.yes);
  const options = { timeoutMs: command.optsWithGlobals<{ timeout?: number }>().timeout, signal: untilInterrupted() };
  const operation = restoringObjects({ time, ...(effects && { effects }) }, (result) => printRestored(result, output));
  const selection = flags.all === true ? { prefix } : { chosen };
  const { failed, mayHaveChanged } = await inClass({ ...context, className, options }, operation, selection);
  if (failed === 0) return;
  const code = mayHaveChanged ? exitCode.ambiguous : exitCode.refused;
  throw new CliError(`The restore has failed for ${plural(failed, "object")}.`, code, "Repeat it with their names.");
}

/**
 * Chooses the backup with this id, or else the last one up to `time`. Each restore first saves the data that it
 * replaces. Such a backup is chosen only by its id, because repeating a restore would otherwise undo it. Returns
 * undefined if all candidates come from other deployments, because only the server can tell whether that deployment is
 * a predecessor of this one or a preview.
 */
function chooseBackup(state: ObjectState, id?: string, time?: string): ObjectBackup | undefined {
  const untilMs = time === undefined ? Infinity : Date.parse(time);
  // The server gets only the id, so it can't check the time. A backup shows if its clock is ahead, as in a test.
  const nowMs = Math.max(Date.now(), ...state.backups.map((one) => Date.parse(one.time)));
  const problem = time === undefined ? undefined : futureProblem(untilMs, nowMs);
  if (problem !== undefined) throw new CliError(`--time ${problem}.`, exitCode.usage);
  const candidates = state.backups.filter((one) =>
    id === undefined ? one.reason !== "before_restore" && Date.parse(one.time) <= untilMs : one.id === id,
  );
  if (candidates.length > 0) return candidates.find((one) => id !== undefined || !one.other_deployment);
  const which = id ?? (time === undefined ? "to restore" : `up to ${time}`);
  const hint = state.backups.length > 0 ? "`raftctl objects show` lists the ids for --backup." : "";
  throw new CliError(`${titleOf(state)} has no backup ${which}.`, exitCode.unmet, hint);
}

const originOf = (backup: ObjectBackup): string => (backup.other_deployment ? ", from another deployment" : "");
const sizeOf = (bytes: number | undefined): string => (bytes === undefined ? "–" : formatBytes(bytes));
