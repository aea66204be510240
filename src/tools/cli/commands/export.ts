/**
 * `export`: writes keys to a file.
 *
 * Unlike a backup, the file is meant for other programs and for `import`, and has no revisions or checksum. The private
 * keys below `_raft/` hold the results of an application's calls. A published file must not have them, and a move must
 * not lose them, so an export that meets one needs the user's choice.
 */

import { type Command, Option } from "commander";
import { isPrivate } from "../../../store/model/private-keys.ts";
import { dumpedValue, jsonOf, toBytes } from "../bytes.ts";
import { type Context, contextOf, parseCount, show } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { isStandard, keepCopy, mayHaveKeys, writePath } from "../files/paths.ts";
import { type Format, formatOf } from "../files/read-file.ts";
import { csvLine, safeCell, safeJson } from "../files/safe-cell.ts";
import { exportHeader } from "../files/table.ts";
import { confirm } from "../input.ts";
import type { Copy, Store } from "../store.ts";
import { plural } from "../../../support/format.ts";
import { ProgressLine } from "../terminal/progress.ts";
import { backupAt, warnOfReceipts } from "./backup-file.ts";
import { addPartitionsFlag, sourcesOf } from "./named-groups.ts";

interface ExportFlags {
  readonly format?: Extract<Format, "csv" | "json" | "ndjson">;
  readonly prefix: string;
  readonly revision?: number;
  readonly allowEmpty?: boolean;
  readonly withPrivate?: boolean;
  readonly skipPrivate?: boolean;
  readonly yes?: boolean;
}

export function addExportCommand(program: Command): void {
  const exporter = program
    .command("export")
    .description("write keys to a CSV, JSON or NDJSON file, as they are at one revision")
    .argument("[file]", "default: standard output")
    .addOption(
      new Option("--format <format>", "default: inferred from the file name, otherwise ndjson").choices([
        "csv",
        "json",
        "ndjson",
      ]),
    )
    .option("--prefix <text>", "only keys with this prefix", "")
    .option(
      "--with-private",
      "include private keys: results of once, receipts of transactions, and counts of rate limits",
    )
    .option("--skip-private", "leave them out")
    .option("--revision <number>", "the state at this revision", parseCount)
    .option("-y, --yes", "with a file: do not ask")
    .option("--allow-empty", "if the export has no keys, replace the file without a question or a copy");
  addPartitionsFlag(exporter).action(async (given: string | undefined, flags: ExportFlags) => {
    const path = given ?? "-";
    const format = flags.format ?? formatOf(path) ?? (isStandard(path, "output") ? "ndjson" : undefined);
    if (format !== "csv" && format !== "json" && format !== "ndjson") {
      throw new CliError("Name the format with --format.", exitCode.usage, "csv, json or ndjson");
    }
    await exportTo(path, writers[format], flags, contextOf(exporter), await sourcesOf(exporter));
  });
}

async function exportTo(
  path: string,
  writer: Writer,
  flags: ExportFlags,
  { connection, output }: Context,
  sources: readonly Context[],
): Promise<void> {
  const { prefix, revision } = flags;
  const saved = await backupAt(path);
  if (saved !== undefined) {
    await confirm(
      `${path} is a backup of ${saved.group}. This replaces it with an export of ${connection.name}.`,
      flags.yes,
    );
  }
  let keys = 0;
  let unknown = 0;
  const hasPrivate = flags.skipPrivate !== true && (flags.withPrivate === true || isPrivate(toBytes(prefix)));
  // Whether the export has a key that begins with the prefix. If it has none, the user is asked before a file with keys
  // is replaced. The prefix's private keys do not count, because they remain after the prefix's own keys are deleted.
  let hasOwnKeys = false;
  const span = prefix === "" ? { all: true as const } : { prefix: toBytes(prefix) };
  let total = 0;
  const stores: Store[] = [];
  for (const source of sources) {
    const [store, count] = await source.connection.run(
      async (one) => [one, await one.count(span, { revision })] as const,
    );
    stores.push(store);
    total += count;
  }
  async function* copies(): AsyncGenerator<Copy, void> {
    for (const store of stores) yield* store.copies(prefix, revision, (message) => output.note(message, "yellow"));
  }
  const progress = new ProgressLine("exported", total);
  async function* chunks(): AsyncGenerator<string, void> {
    yield writer.start;
    for await (const copy of copies()) {
      if (!hasPrivate && isPrivate(copy.keyBytes)) {
        if (flags.skipPrivate === true) continue;
        throw new CliError(
          `${connection.name} has private keys, which can hold the results of once and of transactions. ` +
            "Add --with-private to move an application, or --skip-private for a file that others read.",
          exitCode.usage,
        );
      }
      if (copy.isRounded === true) {
        const message = `The metadata of ${show(copy.keyBytes, "text")} has a number beyond 2^53.`;
        throw new CliError(message, exitCode.refused, "`raftctl backup` keeps its digits.");
      }
      yield writer.line(copy, keys);
      keys += 1;
      hasOwnKeys ||= Buffer.from(copy.keyBytes).indexOf(prefix) === 0;
      if (copy.ttlMs === null && copy.lease !== null) unknown += 1;
      progress.update(Math.min(keys, total));
    }
    const isEmpty = (content: Buffer): boolean => content.toString() === writer.start + writer.end;
    if (!hasOwnKeys && flags.allowEmpty !== true && mayHaveKeys(path, isEmpty)) {
      await confirm(`This empties ${path}, because ${connection.name} has no such keys.`, flags.yes);
      output.note(`Its earlier content is kept in ${await keepCopy(path)}.`, "yellow");
    }
    yield writer.end;
  }
  await writePath(path, chunks()).finally(() => progress.end());
  const [first] = sources;
  // etcd has neither groups nor receipts.
  if (prefix !== "" && first?.connection.group !== undefined && hasPrivate) {
    await warnOfReceipts(first, "export");
  }
  if (unknown > 0) {
    output.note(`${plural(unknown, "key")} without ttl_ms had a lease whose TTL is no longer known.`, "yellow");
  }
  if (isStandard(path, "output")) return;
  if (output.isJson) await output.json({ file: path, keys });
  else output.note(`${plural(keys, "key")} written to ${path}`);
}

interface Writer {
  readonly start: string;
  readonly end: string;
  readonly line: (entry: Copy, position: number) => string;
}

const writers: Readonly<Record<"csv" | "json" | "ndjson", Writer>> = {
  // Excel reads UTF-8 only after a byte order mark.
  csv: { start: `\uFEFF${csvLine(exportHeader)}`, end: "", line: (entry) => csvEntry(entry) },
  json: { start: "[\n", end: "\n]\n", line: (entry, position) => `${position === 0 ? "" : ",\n"}${jsonEntry(entry)}` },
  ndjson: { start: "", end: "", line: (entry) => `${jsonEntry(entry)}\n` },
};

function csvEntry({ keyBytes, value, contentType, metadata, ttlMs }: Copy): string {
  const key = safeCell(keyBytes);
  const content = safeCell(value ?? new Uint8Array());
  const type = safeCell(toBytes(contentType));
  // The type has no column for its encoding, because few files would use it. A leading quote marks it as JSON instead,
  // so a type that itself begins with a quote is written as JSON too.
  const typeText = type.encoding === "" && contentType.startsWith('"') ? safeJson(contentType) : type.text;
  const facts = metadata === null ? "" : safeJson(metadata);
  return csvLine([key.text, content.text, key.encoding, content.encoding, typeText, facts, String(ttlMs ?? "")]);
}

function jsonEntry({ keyBytes, value, contentType, metadata, ttlMs, lease }: Copy): string {
  return JSON.stringify({
    ...jsonOf(keyBytes, "key", "key_encoding"),
    ...dumpedValue(value ?? new Uint8Array()),
    ...(contentType !== "" && { content_type: contentType }),
    ...(metadata !== null && { metadata }),
    ...(ttlMs === null ? lease !== null && { lease } : { ttl_ms: ttlMs }),
  });
}
