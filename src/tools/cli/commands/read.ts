/** `get` and `list`: read keys. */

import { type Command, Option } from "commander";
import type { Entry } from "../../../client/index.ts";
import { contextOf, parseCount, show, type SpanFlags, spanOf } from "../context.ts";
import { toKey } from "../bytes.ts";
import { CliError, exitCode } from "../exit.ts";
import type { EntriesOptions, Store } from "../store.ts";
import { formatBytes, formatDuration } from "../../../support/format.ts";
import { sorts } from "../txn-text.ts";
import { entryJson } from "./entry-json.ts";
import { noSuchKey, printEntry, printListedValue, printValue } from "./print-entry.ts";

interface ReadFlags extends SpanFlags {
  readonly revision?: number;
  readonly rev?: number;
  readonly limit?: number;
  readonly reverse?: boolean;
  readonly order?: "ASCEND" | "DESCEND";
  readonly sortBy?: keyof typeof sorts;
  readonly stale?: boolean;
  readonly consistency?: "l" | "s";
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
  readonly printValueOnly?: boolean;
}

interface ListFlags extends ReadFlags {
  readonly long?: boolean;
  readonly values?: boolean;
}

function addReadOptions(command: Command): Command {
  return command
    .option("--revision <number>", "read the state at this revision", parseCount)
    .option("--limit <count>", "read at most this many keys", parseCount)
    .option("--reverse", "from the last key to the first")
    .option("--stale", "accept the state of one node, which may lag")
    .addOption(new Option("--rev <number>").argParser(parseCount).hideHelp())
    .addOption(new Option("--order <order>").choices(["ASCEND", "DESCEND"]).hideHelp())
    .addOption(new Option("--sort-by <what>").choices(Object.keys(sorts)).hideHelp())
    .addOption(new Option("--consistency <level>").choices(["l", "s"]).hideHelp());
}

function optionsOf({ revision, rev, limit, reverse, order, stale, consistency, keysOnly }: ReadFlags): EntriesOptions {
  return {
    revision: revision ?? rev,
    // etcdctl writes 0 for no limit.
    limit: limit === 0 ? undefined : limit,
    reverse: reverse === true || order === "DESCEND",
    isStale: stale === true || consistency === "s",
    keysOnly,
  };
}

export function addReadCommands(program: Command): void {
  const get = program
    .command("get")
    .description("print the value of a key, or keys with their values")
    .argument("[key]", "key, prefix or first key")
    .argument("[end]", "first key that is not read")
    .option("--prefix", "all keys that begin with KEY")
    .option("--from-key", "all keys from KEY on")
    .option("--all", "all keys")
    .option("--keys-only", "without values")
    .option("--count-only", "only the number of keys")
    .addOption(new Option("--print-value-only").hideHelp());
  addReadOptions(get).action(async (key: string | undefined, end: string | undefined, flags: ReadFlags) => {
    await read(get, spanOf(key, end, flags, contextOf(get).notation), flags);
  });

  const list = program
    .command("list")
    .alias("ls")
    .description("list keys")
    .argument("[prefix]", "only keys with this prefix", "")
    .option("-l, --long", "with revision, version and size")
    .option("--values", "with values");
  addReadOptions(list).action(async (prefix: string, flags: ListFlags) => {
    const span = spanOf(prefix, undefined, { prefix: true }, contextOf(list).notation);
    if (flags.long === true) await listLong(list, span, flags);
    else await read(list, span, { ...flags, keysOnly: flags.values !== true });
  });

  const ttl = program
    .command("ttl")
    .description("print the remaining TTL of a key")
    .argument("<key>")
    .action(async (name: string) => {
      const { connection, output, notation } = contextOf(ttl);
      const key = toKey(name, notation);
      await connection.run(async (store) => {
        const { results } = await store.txn({ success: [{ get: { key, keysOnly: true } }] });
        const { lease } = results[0]?.entries[0] ?? {};
        if (lease === undefined) throw noSuchKey(key);
        const leftMs = lease === null ? null : ((await store.lease(lease)).remainingMs ?? 0);
        if (output.isJson) await output.json({ lease, remaining_ms: leftMs });
        else await output.line(leftMs === null ? "no end" : formatDuration(leftMs));
      });
    });
}

async function read(command: Command, span: ReturnType<typeof spanOf>, flags: ReadFlags): Promise<void> {
  const context = contextOf(command);
  const { connection, output, notation } = context;
  const options = optionsOf(flags);
  await connection.run(async (store) => {
    if (flags.countOnly === true) {
      const count = await store.count(span, options);
      await (output.isJson ? output.json({ count }) : output.line(String(count)));
      return;
    }
    let found = 0;
    for await (const entry of entriesOf(store, span, flags)) {
      found += 1;
      if (output.isJson) await output.json(entryJson(entry));
      else if (flags.keysOnly === true) await output.line(show(entry.keyBytes, notation));
      else if (span.key !== undefined) await printValue(entry, context);
      else if (flags.printValueOnly === true) await printListedValue(entry, context);
      else await printEntry(entry, context);
    }
    if (found === 0 && span.key !== undefined) throw noSuchKey(span.key as Uint8Array);
  });
}

/** The store supports other sort orders than by key only within a single response. */
async function* entriesOf(
  store: Store,
  span: ReturnType<typeof spanOf>,
  flags: ReadFlags,
): AsyncGenerator<Entry, void> {
  const { revision, limit, reverse = false, keysOnly = false, ...options } = optionsOf(flags);
  const sort = sorts[flags.sortBy ?? "KEY"];
  if (sort === "key") {
    yield* store.entries(span, { revision, limit, reverse, keysOnly, ...options });
    return;
  }
  const bounds = { ...(revision !== undefined && { revision }), ...(limit !== undefined && { limit }) };
  const get = { ...span, ...bounds, sort, order: reverse ? "descending" : "ascending", keysOnly } as const;
  const { results } = await store.txn({ success: [{ get }] });
  const { entries = [], count = 0 } = results[0] ?? {};
  if (entries.length < Math.min(count, limit ?? count)) {
    throw new CliError(
      `The server sorts only ${entries.length} of the ${count} keys.`,
      exitCode.refused,
      "Add --limit.",
    );
  }
  yield* entries;
}

async function listLong(command: Command, span: ReturnType<typeof spanOf>, flags: ListFlags): Promise<void> {
  const { connection, output, notation } = contextOf(command);
  const rows = [["KEY", "REVISION", "VERSION", "SIZE", "LEASE", "TYPE", ...(flags.values === true ? ["VALUE"] : [])]];
  await connection.run(async (store) => {
    // etcd returns no size without the value.
    for await (const entry of entriesOf(store, span, flags)) {
      if (output.isJson) {
        await output.json(entryJson(flags.values === true ? entry : { ...entry, value: null }));
        continue;
      }
      const { keyBytes, modRevision, version, valueBytes, lease, contentType } = entry;
      const value = flags.values === true ? [show(entry.value ?? new Uint8Array(), notation)] : [];
      const numbers = [modRevision, version].map(String);
      rows.push([show(keyBytes, notation), ...numbers, formatBytes(valueBytes), lease ?? "", contentType, ...value]);
    }
  });
  if (!output.isJson) await output.table(rows);
}
