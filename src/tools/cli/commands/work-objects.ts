/** Finds the objects that a `work` command is about, and visits them. */

import type { Command } from "commander";
import { RaftError } from "../../../client/index.ts";
import { plural } from "../../../support/format.ts";
import { contextOf } from "../context.ts";
import { CliError, exitCode, exitCodeOf, messageOf } from "../exit.ts";
import { visible } from "../terminal/visible.ts";
import { inLanes } from "./each-group.ts";
import { type Labels, labelsOf } from "./object-labels.ts";

export interface Objects {
  /** Names such as `EVENT/gig`. */
  readonly groups: readonly string[];
  /** Whether the operator has named only their class. They are then those with failing work. */
  readonly isClass: boolean;
  /** What the operator has named, such as `EVENT` or `EVENT/gig`. */
  readonly subject: string;
  readonly labelOf: Labels;
}

/** Each object has nodes of its own, so only the receivers of their effects limit this. */
const concurrentObjects = 16;

export async function objectsOf(command: Command, className?: string, object?: string): Promise<Objects> {
  const { connection } = contextOf(command);
  const named = object === undefined ? undefined : `${className}/${object}`;
  const group = className === undefined ? connection.group : (named ?? className);
  if (group?.includes("/") === true) return { groups: [group], isClass: false, subject: group, labelOf: String };
  if (className === undefined) {
    throw new CliError("Name a class, or a class and an object.", exitCode.usage, "`raftctl status --all` lists them.");
  }
  const groups: string[] = [];
  for (let after: string | null | undefined; after !== null;) {
    const options = { binding: className, failing_work: true, after, limit: 1000 };
    const page = await connection.administer((admin) => admin.listRegisteredGroups(options));
    if (page.missing.length > 0) {
      const hint = "Name an object too. `raftctl status --all` has the cause.";
      throw new CliError(`The objects of ${visible(className)} can't be listed now.`, exitCode.unavailable, hint);
    }
    groups.push(...page.groups.map((one) => one.group));
    after = page.next;
  }
  return { groups, isClass: true, subject: className, labelOf: await labelsOf({ connection }, groups) };
}

/** Returns the error for the command's end if `work` has failed for some objects of a class. The others get their turn. */
export async function inObjects(
  command: Command,
  { groups, isClass, labelOf }: Objects,
  work: (group: string, index: number) => Promise<void>,
): Promise<CliError | undefined> {
  const codes: number[] = [];
  const attempt = (group: string, index: number): Promise<void> =>
    work(group, index).catch((error: unknown) => {
      if (!isClass || !(error instanceof RaftError || error instanceof CliError)) throw error;
      if (exitCodeOf(error) === exitCode.denied) throw error;
      codes.push(exitCodeOf(error));
      contextOf(command).output.note(`${visible(labelOf(group))}: ${messageOf(error)}`, "red");
    });
  await inLanes(groups, attempt, "objects", concurrentObjects);
  const [code] = codes;
  if (code === undefined) return undefined;
  const message = `The command has failed for ${codes.length} of ${plural(groups.length, "object")}.`;
  return new CliError(message, code, "It is safe to repeat.");
}
