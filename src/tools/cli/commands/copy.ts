/** `cp` and `mv`: give keys another name. */

import type { Command } from "commander";
import { type CopyResult, RaftError } from "../../../client/index.ts";
import { toKey } from "../bytes.ts";
import { contextOf, parseCount, reportChange, show, untilInterrupted } from "../context.ts";
import { CliError, exitCode, exitCodeOf, PartlyDone, messageOf } from "../exit.ts";
import { plural } from "../../../support/format.ts";
import { ProgressLine } from "../terminal/progress.ts";
import { withCliTerms } from "../cli-terms.ts";

interface CopyFlags {
  readonly prefix?: boolean;
  readonly revision?: number;
  readonly overwrite?: boolean;
  readonly keepExisting?: boolean;
}

type Verb = "copy" | "move";

const forms = { copy: { doing: "copying", done: "copied" }, move: { doing: "moving", done: "moved" } } as const;

export function addCopyCommands(program: Command): void {
  addCommand(program, "cp", "copy")
    .description("copy keys with their types, metadata and TTLs")
    .option(
      "--revision <number>",
      "copy the keys as of this revision; copy them onto themselves to restore them",
      parseCount,
    );
  addCommand(program, "mv", "move").description("rename keys with their types, metadata and TTLs");
}

function addCommand(program: Command, name: string, verb: Verb): Command {
  const command = program
    .command(name)
    .alias(verb)
    .argument("<from>", "key or prefix")
    .argument("<to>", "its new name")
    .option("--prefix", "all keys that begin with FROM")
    .option("--overwrite", "replace a key that already has the new name")
    .option("--keep-existing", "skip a key whose new name is taken");
  return command.action((from: string, to: string, flags: CopyFlags) => copyKeys(command, verb, [from, to], flags));
}

async function copyKeys(command: Command, verb: Verb, names: [string, string], flags: CopyFlags): Promise<void> {
  const context = contextOf(command);
  const { connection, notation } = context;
  const [from, to] = [toKey(names[0], notation), toKey(names[1], notation)];
  const { prefix = false, revision, overwrite = false, keepExisting = false } = flags;
  const progress = new ProgressLine(forms[verb].doing);
  const signal = untilInterrupted();
  const options = {
    signal,
    existing: overwrite ? "replace" : keepExisting ? "skip" : "refuse",
    ...(revision !== undefined && { revision }),
    onProgress: ({ keys, skipped }: CopyResult) => progress.update(keys + skipped),
  } as const;
  const result = await connection
    .run((store) => store.copy(verb, prefix ? { prefix: from } : from, to, options))
    .catch((error: unknown) => {
      if (signal.aborted) context.output.note(`The ${verb} may be partly done. Repeat the command to continue.`, "red");
      signal.throwIfAborted();
      throw explain(error, prefix);
    })
    .finally(() => progress.end());
  if (result.warning !== undefined) context.output.note(result.warning, "yellow");
  if (result.keys + result.skipped + result.expired === 0) {
    throw new CliError(`No key begins with ${show(from, notation)}.`, exitCode.unmet);
  }
  await reportChange(context, result, summaryOf(verb, result));
}

function summaryOf(verb: Verb, { keys, skipped, expired }: CopyResult): string {
  return [
    `${plural(keys, "key")} ${forms[verb].done}`,
    ...(skipped === 0 ? [] : [`${skipped} skipped`]),
    ...(expired === 0 ? [] : [`${expired} omitted, because the store no longer has their TTLs`]),
  ].join(", ");
}

/** Replaces the server's field names with the names of arguments and options. */
function explain(error: unknown, isPrefix: boolean): unknown {
  if (!(error instanceof RaftError)) return error;
  const hinted = (hint: string): CliError => new CliError(messageOf(error), exitCodeOf(error), hint);
  if (error.code === "precondition_failed" && "key" in error.facts) {
    return hinted("--overwrite replaces such keys, and --keep-existing skips them.");
  }
  if (error.code === "key_not_found" && !isPrefix) return hinted("Add --prefix to select all keys that begin with it.");
  // The message says how many keys are done, and how to go on.
  if (error.ambiguous && "keys" in error.facts) return new PartlyDone(error.code, messageOf(error), "");
  if (error.code !== "invalid_body") return error;
  const names: Readonly<Record<string, string>> = { to: "TO", key: "FROM", prefix: "FROM", revision: "--revision" };
  return new CliError(messageOf(withCliTerms(error, { field: ({ text }) => names[text] ?? text })), exitCode.usage);
}
