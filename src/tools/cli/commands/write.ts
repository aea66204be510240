/** `put`, `incr`, `take` and `del`: change keys. */

import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Command, Option } from "commander";
import { type Entry, type Json, type PutOptions, RaftError, type Span } from "../../../client/index.ts";
import type { OptionOf } from "../../../client/base/option-names.ts";
import { textOf, toBytes, toKey } from "../bytes.ts";
import {
  contextOf,
  endBy,
  isZero,
  mayBeAllKeys,
  type Context,
  parseCount,
  parseInteger,
  parseLeaseId,
  parseLifetime,
  reportChange,
  show,
  type SpanFlags,
  spanOf,
  untilInterrupted,
} from "../context.ts";
import { CliError, exitCode, messageOf } from "../exit.ts";
import { confirm, readPath } from "../input.ts";
import { parseWithDigits } from "../raft-json.ts";
import type { Store } from "../store.ts";
import { plural } from "../../../support/format.ts";
import { showElapsed } from "../terminal/progress.ts";
import { surviveOutputErrors } from "../terminal/stdout.ts";
import { entryJson } from "./entry-json.ts";
import { noSuchKey, printEntry, printValue } from "./print-entry.ts";

interface PutFlags {
  readonly file?: string;
  readonly ttl?: number;
  readonly lease?: string;
  readonly keepLease?: boolean;
  readonly contentType?: string;
  readonly metadata?: string;
  readonly ifRevision?: number;
  readonly ifAbsent?: boolean;
  readonly ifPresent?: boolean;
  readonly previous?: boolean;
}

interface IncrementFlags {
  readonly min?: bigint;
  readonly max?: bigint;
  readonly ttl?: number;
}

interface DeleteFlags extends SpanFlags {
  readonly previous?: boolean;
  readonly prevKv?: boolean;
  readonly range?: boolean;
  readonly yes?: boolean;
}

export function addWriteCommands(program: Command): void {
  const put = program
    .command("put")
    .alias("set")
    .description("store a value, from the command line, a file or standard input")
    .argument("<key>")
    .argument("[value]", "default: standard input")
    .option("--file <path>", "store the content of this file")
    .option("--ttl <duration>", "delete the key after this time", parseLifetime)
    .option("--lease <id>", "delete the key when this lease ends", parseLeaseId)
    .option("--keep-lease", "keep the current TTL of the key")
    .option("--content-type <type>", "store this type with the value")
    .option("--metadata <json>", "store this JSON with the value")
    .option("--if-revision <number>", "only if the key was last changed at this revision", parseCount)
    .option("--if-absent", "only if the key does not exist")
    .option("--if-present", "only if the key exists")
    .option("--previous", "print the key with its previous value")
    .addOption(new Option("--prev-kv").implies({ previous: true }).hideHelp())
    .addOption(new Option("--ignore-lease").implies({ keepLease: true }).hideHelp())
    .action(async (key: string, given: string | undefined, flags: PutFlags) => {
      const context = contextOf(put);
      const { connection, output, notation } = context;
      if (given === "-" && !process.argv.includes("--")) {
        const advice = "To store standard input, omit the value. To store a dash, write -- before it.";
        throw new CliError("A dash as the value is ambiguous.", exitCode.usage, advice);
      }
      const value = await valueOf(given, flags.file, (text) => toBytes(text, notation));
      await connection.run(async (store) => {
        const written = await store.put(toKey(key, notation), value, putOptionsOf(flags));
        const { revision, version, lease, previous } = written;
        const before = previous !== null && { previous: entryJson(previous) };
        const result = { revision, version, ...(lease !== null && { lease }), ...before };
        // `reportChange` also names the group in which data was overwritten. A new key has overwritten nothing.
        if (version > 1 || output.isJson) await reportChange(context, result, `OK, revision ${revision}`);
        else await output.line(`OK, revision ${revision}`);
        if (previous !== null && !output.isJson) await printEntry(previous, context);
      });
    });

  const increment = program
    .command("incr")
    .aliases(["increment", "incrby"])
    .description("add to a number, and print the sum")
    .argument("<key>", "a missing key counts as 0")
    .argument("[by]", "default: 1; a negative number subtracts", parseInteger)
    .option("--min <number>", "refuse a smaller sum", parseInteger)
    .option("--max <number>", "refuse a greater sum", parseInteger)
    .option("--ttl <duration>", "delete a new key after this time; an existing one keeps its own", parseLifetime)
    .action(async (name: string, by: bigint | undefined, { min, max, ttl }: IncrementFlags) => {
      const { connection, output, notation } = contextOf(increment);
      const limits = defined({ min, max, ttlMs: ttl } satisfies FromFlags<"increment">);
      await connection.run(async (store) => {
        const key = toKey(name, notation);
        const operation = { increment: { key, by: by ?? 1, ...limits } };
        const { results, revision } = await store.txn({ success: [operation] }).catch(async (error: unknown) => {
          throw await explainNumber(error, store, key);
        });
        const value = String(results[0]?.value);
        await (output.isJson ? output.json({ value, revision }) : output.line(value));
      });
    });

  const take = program
    .command("take")
    .alias("getdel")
    .description("print the value of a key and delete it, in one step")
    .argument("<key>")
    .action(async (name: string) => {
      const context = contextOf(take);
      const key = toKey(name, context.notation);
      await context.connection.run(async (store) => {
        const signal = untilInterrupted();
        const { entry, revision } = await takeEntry(key, store);
        if (entry === undefined) throw noSuchKey(key);
        surviveOutputErrors();
        const print = async (): Promise<void> => {
          if (!context.output.isJson) await printValue(entry, context);
          await reportChange(context, entryJson(entry));
        };
        try {
          signal.throwIfAborted();
          await Promise.race([print(), once(signal, "abort").then(() => signal.throwIfAborted())]);
        } catch (error) {
          const outcome = await putBack(entry, revision, store);
          if (signal.aborted) {
            context.output.note(outcome, "red");
            // The rest of the value would keep the process alive.
            endBy(signal);
          }
          throw new CliError(`The output cannot be written: ${messageOf(error)}`, exitCode.output, outcome);
        }
      });
    });

  const del = program
    .command("del")
    .aliases(["delete", "rm"])
    .description("delete keys")
    .argument("[key]", "key, prefix or first key")
    .argument("[end]", "first key that is not deleted")
    .option("--prefix", "all keys that begin with KEY")
    .option("--from-key", "all keys from KEY on")
    .option("--all", "all keys")
    .option("--range", "all keys from KEY up to END, without a question")
    .option("--previous", "print the deleted keys with their values")
    .option("--yes", "do not ask before all keys or a range are deleted")
    .addOption(new Option("--prev-kv").implies({ previous: true }).hideHelp())
    .action(async (key: string | undefined, end: string | undefined, flags: DeleteFlags) => {
      const context = contextOf(del);
      const { connection, output, notation } = context;
      const span = spanOf(key, end, flags, notation);
      if (mayBeAllKeys(span)) await confirm(`This deletes all keys of ${connection.name}.`, flags.yes);
      if (span.end !== undefined && flags.range !== true && flags.yes !== true) await confirmRange(span, context);
      await connection.run(async (store) => {
        const { previous = false } = flags;
        const options = { previous } satisfies FromFlags<"delete">;
        const deletion = store.txn({ success: [{ delete: { ...span, ...options } }] });
        const { results, revision } = await showElapsed("deleting", deletion);
        const { deleted = 0, previous: entries = [] } = results[0] ?? {};
        const result = { deleted, revision, ...(previous && { previous: entries.map(entryJson) }) };
        await reportChange(context, result, `${plural(deleted, "key")} deleted`);
        if (!output.isJson) for (const entry of entries) await printEntry(entry, context);
      });
    });
}

interface Taken {
  /** Undefined if the key did not exist. */
  readonly entry: Entry | undefined;
  readonly revision: number;
}

async function takeEntry(key: Uint8Array, store: Store): Promise<Taken> {
  try {
    const { results, revision } = await store.txn({ success: [{ delete: { key, previous: true } }] });
    return { entry: results[0]?.previous[0], revision };
  } catch (error) {
    if (!(error instanceof RaftError) || error.code !== "answer_too_large" || error.ambiguous) throw error;
  }
  // The store remembers the result of a write for retries, and the largest values do not fit into that result. So such
  // a value is read first, and then deleted if it is unchanged.
  const read = await store.txn({ success: [{ get: { key } }] });
  const entry = read.results[0]?.entries[0];
  if (entry === undefined) return { entry, revision: read.revision };
  const isUnchanged = { key, target: "modRevision", to: entry.modRevision } as const;
  const { succeeded, revision } = await store.txn({ if: [isUnchanged], success: [{ delete: { key } }] });
  return succeeded ? { entry, revision } : await takeEntry(key, store);
}

/** Undoes a `take` whose value could not be delivered. Returns the outcome for the user. */
async function putBack(entry: Entry, deletion: number, store: Store): Promise<string> {
  try {
    const messages = ["The key was put back."];
    await store.putBack(entry, deletion, (message) => messages.push(message));
    return messages.join("\n");
  } catch (error) {
    const advice = `\`raftctl log\` shows its value at revision ${entry.modRevision}, unless that is compacted.`;
    return `The key was deleted, and putting it back failed: ${messageOf(error)}\n${rescue(entry)} ${advice}`;
  }
}

/**
 * Saves an entry that `take` has deleted to a temporary file, and returns a message that names the file. This process
 * may have the last copy of the entry. Only the user can open the new folder.
 */
function rescue(entry: Entry): string {
  try {
    const path = join(mkdtempSync(join(tmpdir(), "raftctl-")), "taken.ndjson");
    const { key, key_encoding, value, encoding, content_type, metadata } = entryJson(entry);
    writeFileSync(path, `${JSON.stringify({ key, key_encoding, value, encoding, content_type, metadata })}\n`);
    return `\`raftctl restore ${path}\` brings it back${entry.lease === null ? "" : ", without its TTL"}.`;
  } catch (error) {
    return `It cannot be saved to a file: ${messageOf(error)}`;
  }
}

/** Asks before `del A B` deletes all keys from A up to B, because users of `rm` and Redis expect it to delete two keys. */
async function confirmRange(span: Span, { connection, notation }: Context): Promise<void> {
  const [start, end] = [span.start, span.end].map((key) => show(key as Uint8Array, notation));
  const until = isZero(span.end) ? "on" : `up to, but not including, ${end}`;
  const meaning = `Two keys are a range: this deletes all keys from ${start} ${until}`;
  const count = await connection.run((store) => store.count(span));
  await confirm(`${meaning}: ${plural(count, "key")} of ${connection.name}.`, false, "--range");
}

/**
 * Adds the cause to an error `not_a_number` if the value is a number with whitespace around it. `echo 5 | raftctl put`
 * stores a newline, which no output shows.
 */
async function explainNumber(error: unknown, store: Store, key: Uint8Array): Promise<unknown> {
  if (!(error instanceof RaftError) || error.code !== "not_a_number") return error;
  const { results } = await store.txn({ success: [{ get: { key } }] });
  const text = textOf(results[0]?.entries[0]?.value ?? new Uint8Array()) ?? "";
  if (text === text.trim() || !/^-?\d+$/.test(text.trim())) return error;
  const cause = `It is ${JSON.stringify(text)}, with a newline or a space. printf writes a number without one.`;
  return new RaftError(error.code, `${messageOf(error)} ${cause}`);
}

async function valueOf(
  given: string | undefined,
  file: string | undefined,
  parse: (text: string) => Uint8Array,
): Promise<Uint8Array> {
  if (given !== undefined && file !== undefined) {
    throw new CliError("Give the value on the command line or with --file, not both.", exitCode.usage);
  }
  if (given !== undefined) return parse(given);
  const value = await readPath(file ?? "-", "the value");
  // The cause may be an unset variable, or a command before the pipe that has failed.
  if (file === undefined && value.length === 0) {
    const advice = "To store an empty value, pass '' as the value, or add --file -.";
    throw new CliError("No value was given, and standard input is empty.", exitCode.usage, advice);
  }
  return value;
}

function putOptionsOf(flags: PutFlags): PutOptions {
  const { ttl, lease, keepLease, contentType, ifRevision, ifAbsent, ifPresent, previous } = flags;
  const metadata = flags.metadata === undefined ? undefined : parseMetadata(flags.metadata);
  const given = { ttlMs: ttl, expiresAt: undefined, lease, keepLease, contentType, metadata, previous };
  return defined({ ...(given satisfies FromFlags<"put">), ifRevision, ifAbsent, ifPresent });
}

/** The value of each option of a write. It is undefined if the flag is not given, or if the option has no flag. */
type FromFlags<Kind extends keyof OptionOf> = Record<OptionOf[Kind], unknown>;

type Defined<Given> = { [Name in keyof Given]?: Exclude<Given[Name], undefined> };

function defined<Given extends object>(given: Given): Defined<Given> {
  return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined)) as Defined<Given>;
}

function parseMetadata(text: string): Json {
  try {
    return parseWithDigits(text);
  } catch {
    throw new CliError(`--metadata takes JSON, such as '{"by":"me"}'.`, exitCode.usage);
  }
}
