/**
 * Extends `backup --all-groups` and `restore --all-groups` to the objects of the planned classes.
 *
 * A deployment can have Durable Objects of replicated classes beside the groups of its store, and a move to a new
 * deployment must take them along. A class is planned unless a list in `RAFT_BACKUP_PLAN` omits it. Objects that are deleted or moved
 * to a plain class are left out.
 */

import { type Command, Option } from "commander";
import { type ObjectClasses, type ObjectPage, type ObjectRestoreResult, RaftError } from "../../../client/index.ts";
import { type Context, contextOf, untilInterrupted } from "../context.ts";
import { CliError, exitCode, exitCodeOf, messageOf } from "../exit.ts";
import { plural } from "../../../support/format.ts";
import { visible } from "../terminal/visible.ts";
import type { RestoreFlags } from "./backup-file.ts";
import { inLanes } from "./each-group.ts";
import { noteLeftBehind, titleOf } from "./object-classes.ts";

type ListedObject = ObjectPage["objects"][number];

interface Visit extends Context {
  readonly className: string;
  readonly object: ListedObject;
  readonly options: { readonly timeoutMs: number | undefined; readonly signal: AbortSignal };
  /** Prints a warning that begins with the object's name. */
  readonly warn: (text: string) => void;
}

interface Operation {
  /** Completes a line such as "3 objects saved". */
  readonly done: string;
  /** Whether the command fails if it has left out a class or an object. It then also covers objects that the bucket doesn't list. */
  readonly isExhaustive?: true;
  /** `serving` is for an object that a restore leaves alone, because it has its data. */
  readonly run: (visit: Visit) => Promise<"done" | "serving" | "skipped">;
}

const pageObjects = 1000;

/**
 * Saves every object that exists, whether or not it is known to have changed. An object announces its first change
 * after a backup with a notice in the bucket. That notice may still be on its way, so saving only the objects with a
 * notice could miss writes.
 */
export const savingObjects: Operation = {
  done: "saved to the bucket",
  isExhaustive: true,
  async run({ connection, className, object: { group, state }, options }) {
    if (state === "absent") {
      throw new CliError("It is left out, because it was never restored from an earlier deployment.", exitCode.refused);
    }
    await connection.administer((admin) => admin.backUpObject(className, { group }, options));
    return "done";
  },
};

export function effectsOption(): Option {
  return new Option("--effects <choice>", "what becomes of the effects that were pending in a backup").choices([
    "send",
    "drop",
  ]);
}

/** For `catch`: lists the effects of a backup that needs a choice, and names the flag for it. */
export function listingEffects(title: string, { output }: Context): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof RaftError) || error.code !== "effects_pending") throw error;
    const { count, effects } = error.facts as { count: number; effects: { id: string; target: string }[] };
    for (const { id, target } of effects) output.note(visible(`${title}: ${target}, idempotency key ${id}`));
    const cause = `The backup has ${plural(count, "pending effect")}, which may have been sent since.`;
    throw new CliError(`${cause} Add --effects send or --effects drop.`, exitCode.refused);
  };
}

/**
 * Whether `--all-groups` restores only what awaits a restore. Each group opens as soon as it has its data, and new objects
 * serve from the start, so restoring those too would undo acknowledged writes. A rollback must be asked for.
 */
export function sparesServing({ time, acceptLoss, keepExisting }: RestoreFlags): boolean {
  return time === undefined && acceptLoss !== true && keepExisting !== true;
}

export const rollbackHint = "For a rollback, add --time.";

/** @param report gets the result for each object */
export function restoringObjects(
  flags: RestoreFlags,
  report?: (result: ObjectRestoreResult) => Promise<void>,
): Operation {
  return {
    done: flags.dryRun === true ? "would be restored" : "restored",
    async run(visit) {
      const result = await restore(visit, flags);
      if (typeof result === "string") return result;
      await report?.(result);
      return "done";
    },
  };
}

async function restore(visit: Visit, flags: RestoreFlags): Promise<ObjectRestoreResult | "serving" | "skipped"> {
  const { connection, className, object, options, warn } = visit;
  const { time, effects, keepExisting, dryRun } = flags;
  const conditions = { if_absent: keepExisting, if_behind: sparesServing(flags) || undefined, dry_run: dryRun };
  let result;
  try {
    const { group } = object;
    result = await connection
      .administer((admin) => admin.restoreObject(className, { group }, { ...options, ...conditions, time, effects }))
      .catch(listingEffects(titleOf({ ...object, class: className }), visit));
  } catch (error) {
    if (!(error instanceof RaftError)) throw error;
    if (error.code === "precondition_failed") {
      if (keepExisting !== true) refuseUnrestored(error.facts as Pick<ObjectRestoreResult, "unrestored">);
      return "serving";
    }
    // A missing backup is no failure if the object has not had its first backup yet, or if it was created after the
    // chosen time.
    const mayHaveNone = object.last_backup === null || time !== undefined;
    if (error.code !== "not_found" || !mayHaveNone) throw error;
    warn(`is left as it is. ${messageOf(error)}`);
    return "skipped";
  }
  refuseUnrestored(result);
  if (result.restored.other_deployment && result.saved !== null) {
    warn(`already had data here, which is now in the backup ${result.saved.id}`);
  }
  return result;
}

function refuseUnrestored({ unrestored }: Pick<ObjectRestoreResult, "unrestored">): void {
  if (unrestored === null) return;
  const cause = "It was called before its restore, so it got a backup of this deployment.";
  const advice = `For its earlier data, run \`raftctl objects restore\` with --backup ${unrestored.id}`;
  throw new CliError(`${cause} ${advice}`, exitCode.ambiguous);
}

/**
 * Runs `inGroups`, and then the operation on each object. The groups come first, because the alarm handler of a
 * restored object may use them. A failure does not stop the remaining work. Scripts expect one result for each group on
 * standard output, so objects are reported on standard error.
 */
export async function inGroupsAndObjects(
  command: Command,
  inGroups: () => Promise<void>,
  operation: Operation,
): Promise<void> {
  const context = contextOf(command);
  const found = await listClasses(context);
  const failures: CliError[] = [];
  const collect = (error: unknown): void => {
    if (!(error instanceof CliError) || exitCodeOf(error) === exitCode.denied) throw error;
    failures.push(error);
  };
  if (found instanceof CliError || found.has_store) await inGroups().catch(collect);
  if (found instanceof CliError) collect(found);
  else await inClasses(command, found, operation).catch(collect);
  const [first] = failures;
  if (first !== undefined) throw new CliError(failures.map(messageOf).join(" "), first.exitCode, first.hint);
}

/** A failure is returned instead of thrown, so that the groups are still saved or restored. */
async function listClasses({ connection }: Context): Promise<ObjectClasses | CliError> {
  try {
    return await connection.administer((admin) => admin.listClasses());
  } catch (error) {
    if (!(error instanceof RaftError || error instanceof CliError)) throw error;
    return new CliError(`The replicated classes can't be listed. ${messageOf(error)}`, exitCodeOf(error));
  }
}

async function inClasses(command: Command, found: ObjectClasses, operation: Operation): Promise<void> {
  const context = contextOf(command);
  const planned = found.classes.filter((one) => one.planned).map((one) => one.class);
  noteOmissions(found, context);
  const unplanned = found.classes.filter((one) => !one.planned).map((one) => one.class);
  const registered = operation.isExhaustive && found.has_bucket ? await listRegistered(context) : undefined;
  const leftOut = operation.isExhaustive ? [...new Set([...unplanned, ...(registered?.missing ?? [])])] : [];
  if (planned.length + leftOut.length === 0) return;
  const options = { timeoutMs: command.optsWithGlobals<{ timeout?: number }>().timeout, signal: untilInterrupted() };
  const failed: string[] = [];
  let hasChanged = found.has_store;
  for (const className of planned) {
    const others = registered?.groups.get(className);
    const tally = await inClass({ ...context, className, options }, operation, { others });
    if (tally.failed > 0) failed.push(className);
    hasChanged ||= tally.mayHaveChanged;
  }
  const after = await listClasses(context);
  if (after instanceof CliError) throw after;
  if (command.opts<RestoreFlags>().dryRun !== true) noteLeftBehind(after.classes, context.output);
  if (failed.length > 0) {
    const message = `The command has failed for objects of ${failed.join(", ")}.`;
    throw new CliError(
      message,
      hasChanged ? exitCode.ambiguous : exitCode.refused,
      "Repeat the command, or use `raftctl objects` for each of them.",
    );
  }
  if (leftOut.length > 0) {
    const hint =
      unplanned.length > 0
        ? "Remove `classes` from RAFT_BACKUP_PLAN, or save single objects with `raftctl objects backup`."
        : "`raftctl status --all` says why they can't be listed.";
    throw new CliError(`Objects of ${leftOut.join(", ")} are left out.`, exitCode.ambiguous, hint);
  }
}

/** Returns the groups of the health registries by binding, and the bindings whose groups are unknown. */
async function listRegistered({
  connection,
}: Context): Promise<{ groups: Map<string, Set<string>>; missing: string[] }> {
  const [groups, missing] = [new Map<string, Set<string>>(), [] as string[]];
  for (let after: string | null | undefined; after !== null;) {
    const asked = { after, limit: pageObjects };
    const page = await connection.administer((admin) => admin.listRegisteredGroups(asked));
    for (const { group: name } of page.groups) {
      const [group = "", binding = "RAFT_NODE"] = name.split("/").toReversed();
      groups.getOrInsertComputed(binding, () => new Set()).add(group);
    }
    missing.push(...page.missing);
    after = page.next;
  }
  return { groups, missing };
}

function noteOmissions(found: ObjectClasses, { output }: Context): void {
  const { classes, other_bindings: others, maintenance } = found;
  for (const one of classes.filter(({ planned }) => !planned)) {
    output.note(`${one.class} is left out, because it is not among the classes of RAFT_BACKUP_PLAN.`, "yellow");
  }
  for (const name of others) {
    const causes = "Its class is plain or unused. If not, list it in RAFT_CLASSES.";
    output.note(`${name} is left out, because it has no registered objects. ${causes}`, "yellow");
  }
  if (maintenance === "store" && classes.length > 0) {
    const text = "Replicated objects still take calls, so a move can leave their writes behind.";
    output.note(`${text} To close them too, set RAFT_MAINTENANCE to "all".`, "yellow");
  }
}

/** Runs the operation on the objects of a class, by default on all. A failure does not stop the remaining work. */
export async function inClass(
  place: Omit<Visit, "object" | "warn">,
  operation: Operation,
  {
    prefix,
    chosen,
    others = new Set(),
  }: {
    readonly prefix?: string | undefined;
    readonly chosen?: readonly ListedObject[] | undefined;
    /** Groups that the list may lack. Those that it has are removed from the set. */
    readonly others?: Set<string> | undefined;
  } = {},
): Promise<{ readonly failed: number; readonly mayHaveChanged: boolean }> {
  const { connection, output, className, options } = place;
  const counts = { done: 0, serving: 0, skipped: 0 };
  let [failed, isInDoubt] = [0, false];
  const fail = (subject: string, error: unknown): void => {
    options.signal.throwIfAborted();
    if (!(error instanceof RaftError || error instanceof CliError)) throw error;
    failed += 1;
    isInDoubt ||= exitCodeOf(error) === exitCode.ambiguous;
    output.note(`${subject} has failed. ${messageOf(error)}`, "red");
  };
  const visit = async (object: ListedObject): Promise<void> => {
    const title = titleOf({ ...object, class: className });
    const warn = (text: string): void => output.note(`${title} ${text}`, "yellow");
    if (object.state === "moved") warn("is left out, because its data is in its plain class.");
    // A restore would create a deleted object again, so it must be named.
    if (object.state === "moved" || (object.state === "deleted" && chosen === undefined)) return;
    try {
      const outcome = await operation.run({ ...place, object, warn });
      counts[outcome] += 1;
    } catch (error) {
      // The health registry also has groups that were only looked at.
      if (!others.has(object.group) || !(error instanceof RaftError) || error.code !== "not_found") fail(title, error);
    }
  };
  const visitListed = async (): Promise<void> => {
    for (let after: string | null | undefined; after !== null;) {
      const asked = { ...options, ...(prefix !== undefined && { prefix }), after, limit: pageObjects };
      const page = await connection.administer((admin) => admin.listObjects(className, asked));
      for (const { group } of page.objects) others.delete(group);
      await inLanes(page.objects, visit, className);
      after = page.next;
    }
    const unlisted = [...others].map((group) => ({ name: null, group, state: "present", last_backup: null }) as const);
    if (unlisted.length > 0) await inLanes(unlisted, visit, className);
  };
  try {
    await (chosen === undefined ? visitListed() : inLanes(chosen, visit, className));
  } catch (error) {
    fail(`The list of ${className}`, error);
  }
  const { done, serving } = counts;
  if (serving > 0) {
    output.note(`${className}: ${plural(serving, "object")} needed no restore. ${rollbackHint}`, "yellow");
  }
  output.note(`${className}: ${plural(done, "object")} ${operation.done}`);
  return { failed, mayHaveChanged: isInDoubt || done > 0 };
}
