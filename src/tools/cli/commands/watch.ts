/** `watch` and `log`: show changes of keys, new ones and past ones. */

import { type Command, Option } from "commander";
import type { Change, Span } from "../../../client/index.ts";
import { toKey } from "../bytes.ts";
import { type Context, contextOf, parseCount, show, type SpanFlags, spanOf, untilInterrupted } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import type { Store } from "../store.ts";
import { formatBytes } from "../../../support/format.ts";
import { entryJson } from "./entry-json.ts";
import { runFor, splitOperands } from "./watch-command.ts";

interface WatchFlags extends SpanFlags {
  readonly from?: number;
  readonly rev?: number;
  readonly previous?: boolean;
  readonly prevKv?: boolean;
}

export function addWatchCommands(program: Command): void {
  const watch = program
    .command("watch")
    .description("print changes as they happen, until Ctrl-C")
    .argument("[key]", "key, prefix or first key; default: all keys")
    .argument("[end]", "first key that is not watched")
    .argument("[command...]", "after --: runs for each change, with etcdctl's ETCD_WATCH_* variables")
    .option("--prefix", "all keys that begin with KEY")
    .option("--from-key", "all keys from KEY on")
    .option("--from <revision>", "start at this revision", parseCount)
    .option("--previous", "with the value before each change")
    .addOption(new Option("--rev <revision>").argParser(parseCount).hideHelp())
    .addOption(new Option("--prev-kv").hideHelp())
    .action(async () => {
      const context = contextOf(watch);
      const flags = watch.opts<WatchFlags>();
      const warn = (message: string): void => context.output.note(message, "yellow");
      const { keys, command } = splitOperands(watch.args, process.argv);
      const [key, end] = keys;
      const span: Span = key === undefined ? { all: true } : spanOf(key, end, flags, context.notation);
      const signal = untilInterrupted();
      const previous = flags.previous === true || flags.prevKv === true;
      await context.connection.run(async (store) => {
        const options = { from: flags.from ?? flags.rev, previous, signal };
        for await (const change of store.follow(span, options)) {
          await print(change, previous, context);
          if (command.length > 0) await runFor(change, command, signal, warn);
        }
      });
    });

  const log = program
    .command("log")
    .alias("history")
    .description("print the history of a key, oldest change first")
    .argument("<key>")
    .action(async (name: string) => {
      const context = contextOf(log);
      const key = toKey(name, context.notation);
      await context.connection.run((store) => printHistory(store, key, context));
    });
}

async function print(change: Change, withPrevious: boolean, { output, notation }: Context): Promise<void> {
  if (output.isJson) {
    await output.json(changeJson(change));
    return;
  }
  const { type, entry, previous } = change;
  const key = show(entry.keyBytes, notation);
  const before = withPrevious && previous?.value ? `\t(was ${show(previous.value, notation)})` : "";
  const after = type === "put" ? `\t${show(entry.value ?? new Uint8Array(), notation)}` : "";
  await output.line(`${type === "put" ? "put" : "del"}\t${key}${after}${before}`, type === "put" ? undefined : "red");
}

function changeJson({ type, entry, previous }: Change): Readonly<Record<string, unknown>> {
  const { key, key_encoding, ...rest } = entryJson(entry);
  const name = { key, ...(key_encoding !== undefined && { key_encoding }) };
  const state = type === "put" ? rest : { mod_revision: entry.modRevision };
  return { type, ...name, ...state, ...(previous !== null && { previous: entryJson(previous) }) };
}

async function printHistory(store: Store, key: Uint8Array, { output, notation }: Context): Promise<void> {
  const changes = await store.history(key);
  if (output.isJson) {
    for (const { time, author, ...change } of changes) {
      const origin = {
        ...(time !== undefined && { updated_at: time }),
        ...(author !== undefined && { updated_by: author }),
      };
      await output.json({ ...changeJson(change), ...origin });
    }
    return;
  }
  if (changes.length === 0) throw new CliError("This key has no history.", exitCode.unmet);
  const hasOrigin = changes.some(({ time }) => time !== undefined);
  const rows = changes.map(({ type, entry, time = "", author = "" }) => {
    const value = entry.value ?? new Uint8Array();
    const size = type === "put" ? formatBytes(value.length) : "";
    const origin = hasOrigin ? [time, author] : [];
    return [String(entry.modRevision), ...origin, type, size, shorten(show(value.subarray(0, 200), notation))];
  });
  await output.table([["REVISION", ...(hasOrigin ? ["TIME", "BY"] : []), "CHANGE", "SIZE", "VALUE"], ...rows]);
}

function shorten(text: string): string {
  return text.length > 60 ? `${text.slice(0, 59)}…` : text;
}
