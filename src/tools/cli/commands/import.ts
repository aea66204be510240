/**
 * `import`: stores the keys of a file.
 *
 * If a file can be read in several ways, as when no column is called `key`, a reader throws an `OpenQuestion`. At a
 * terminal the user answers it, and the file is read again. The whole file is parsed, and the sizes of its keys and
 * values are checked, before the first write. The keys are then sent in several requests, so a failure can leave a part
 * of them stored.
 */

import { type Command, Option } from "commander";
import { type Json, type Operation, RaftError } from "../../../client/index.ts";
import { movedKey } from "../../../store/model/companions.ts";
import { isCarried, privateKindOf, rulesOf } from "../../../store/model/private-keys.ts";
import { jsonOf, maxKeyBytes, maxStoredValueBytes, maxValueBytes, textOf, toBytes } from "../bytes.ts";
import { type Context, contextOf, endBy, parseLifetime, reportChange, show, untilInterrupted } from "../context.ts";
import { CliError, exitCode, exitCodeOf, PartlyDone, messageOf } from "../exit.ts";
import { refuseBinary } from "../files/decode-text.ts";
import { type Format, formatOf, formats, readRecords } from "../files/read-file.ts";
import { type FileChoices, type FileRecord, OpenQuestion, reportLoss } from "../files/file-record.ts";
import { ask, canAsk, readPath } from "../input.ts";
import type { Store } from "../store.ts";
import { formatBytes, formatDuration, plural } from "../../../support/format.ts";
import { ProgressLine } from "../terminal/progress.ts";
import { largeValueAdvice } from "../../../store/model/large-values.ts";

interface ImportFlags extends FileChoices {
  readonly format?: Format;
  readonly prefix: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly keepExisting?: boolean;
  readonly leaseTtl?: number;
}

/** The maximum size of one request. It is below the default limits of etcd and nginx. */
const maxRequestBytes = 1_000_000;
/**
 * The bytes of JSON that each key adds to a request beside its own data: the field names and numbers of a conditional
 * put.
 */
const frameBytes = 250;
/** The number of concurrent requests. Their keys differ, so the order does not matter. */
const lanes = 4;
/** How many of the first rows the preview of `--dry-run` shows. */
const firstRows = 10;
/** The preview shows the last rows too, because totals and notes appear there. */
const lastRows = 3;

/**
 * The warning for a file that contains private keys. They show that an application has used the source store. That
 * application may still rely on the source's revisions, which an import does not keep.
 */
const withoutRevisions =
  "An export has no revisions, so fencing tokens, ETags and watch ids of its source are not valid in another group. `raftctl backup` and `raftctl restore` keep them safe.";

export function addImportCommand(program: Command): void {
  const importer = program
    .command("import")
    .description("store the keys of a CSV, TSV, JSON, NDJSON, YAML, TOML, .properties or .env file")
    .argument("[file]", "default: standard input")
    .addOption(new Option("--format <format>", "default: inferred from the file name").choices(formats))
    .option("--prefix <text>", "prepend this to each key", "")
    .option("--dry-run", "print the first and last keys as they would be stored")
    .option("-y, --yes", "do not ask: store ambiguous text as it is, or fail and name the option that decides")
    .option("--key <column>", "column or field with the keys")
    .option("--value <column>", "column or field with the values")
    .option("--rows", "the value is the row as a JSON object, without its key")
    .option("--flatten", "store each nested value of YAML or TOML as a key, such as db/host")
    .option("--no-header", "the first row has data, and columns have numbers")
    .option("--separator <character>", "cell separator: a character or tab")
    .option("--encoding <name>", "encoding of the text, such as windows-1252 or utf-16le; default: utf-8")
    .addOption(new Option("--comments <choice>", "how to treat # in an .env file").choices(["strip", "keep"]))
    .addOption(
      new Option("--escapes <choice>", "how to treat \\ in quoted values of an .env file").choices([
        "keep",
        "lines",
        "expand",
      ]),
    )
    .addOption(new Option("--repeated-header <choice>", "rows that equal the header").choices(["skip", "keep"]))
    .addOption(new Option("--duplicates <choice>", "which duplicate of a key to keep").choices(["first", "last"]))
    .addOption(new Option("--key-blanks <choice>", "whitespace around a key in a table").choices(["strip", "keep"]))
    .addOption(new Option("--quotes <choice>", "quotes around a cell of a table").choices(["strip", "keep"]))
    .addOption(new Option("--nulls <choice>", "what to store for the value null").choices(["skip", "empty", "text"]))
    .addOption(
      new Option("--columns <choice>", "with --no-header: whether the rows are from an export").choices([
        "export",
        "plain",
      ]),
    )
    .option("--skip-without-key", "skip rows without a key")
    .option("--keep-existing", "do not replace keys that exist")
    .option("--lease-ttl <duration>", "TTL of keys for which the file names a lease, but no ttl_ms", parseLifetime)
    .option("--accept-loss", "import a file that shows signs of missing keys or damaged text")
    .action(async (path: string | undefined, flags: ImportFlags) => {
      const context = contextOf(importer);
      if (context.connection.group === "_system") {
        const cause = "An import into _system can make revoked tokens valid again.";
        throw new CliError(cause, exitCode.usage, "Use `raftctl restore` with a backup of _system.");
      }
      const bytes = await readPath(path ?? "-", "the file");
      refuseBinary(bytes);
      const format = flags.format ?? (path === undefined ? undefined : formatOf(path));
      if (format === undefined) {
        const hint = `Choose --format ${formats.join("|")}. Convert any other file to one of these, or store it whole with \`raftctl put KEY --file\`.`;
        throw new CliError("Name the format.", exitCode.usage, hint);
      }
      const warnings = new Set<string>();
      const choices = {
        ...flags,
        isFormatNamed: flags.format !== undefined,
        warn: (text: string) => warnings.add(text),
      };
      const unique = withoutDuplicates(await readWithAnswers(bytes, format, choices, flags.yes === true), flags);
      const read = unique.map((one) => (one.ttlMs === null ? { ...one, ttlMs: flags.leaseTtl ?? null } : one));
      checkLosses(read, choices);
      for (const text of warnings) context.output.note(text, "yellow");
      const alive = read.filter(({ ttlMs }) => ttlMs !== 0).map((record) => checked(record, flags.prefix));
      const records = alive.filter(({ key, value, metadata }) =>
        isCarried({ key, value, metadata: metadata === undefined ? "" : JSON.stringify(metadata) }, 0),
      );
      if (records.some(({ key }) => privateKindOf({ key }) !== undefined)) {
        context.output.note(withoutRevisions, "yellow");
      }
      await (flags.dryRun === true ? preview(records, context) : store(records, flags, context));
    });
}

/** The answers that `--yes` gives. They store the text of the file as it is. */
const literalAnswers: FileChoices = { nulls: "text", columns: "plain" };

/** Asks the user to resolve ambiguities of the file. A question that has no answer becomes the error. */
async function readWithAnswers(
  bytes: Uint8Array,
  format: Format,
  given: FileChoices,
  yes: boolean,
): Promise<FileRecord[]> {
  let choices = given;
  for (;;) {
    try {
      return readRecords(bytes, format, choices);
    } catch (error) {
      if (!(error instanceof OpenQuestion)) throw error;
      const { question, options, choice } = error;
      if (yes && choice in literalAnswers) {
        given.warn?.(`${question} Without an answer, the text is stored as it is. ${error.hint}`);
        choices = { ...choices, [choice]: literalAnswers[choice] };
        continue;
      }
      if (yes || !canAsk()) throw error;
      const list = options.map(({ label }, position) => `  ${position + 1}) ${label}`).join("\n");
      const answer = Number(await ask(`${question}\n${list}\n>`));
      const chosen = options[answer - 1];
      if (chosen === undefined) throw error;
      // An empty name of a value selects the whole row.
      choices =
        choice === "value" && chosen.value === "" ? { ...choices, rows: true } : { ...choices, [choice]: chosen.value };
    }
  }
}

function checkLosses(records: readonly FileRecord[], choices: FileChoices): void {
  const signs = (has: (record: FileRecord) => boolean, message: string): string[] => {
    const found = records.filter(has);
    return found.length === 0 ? [] : [`${plural(found.length, "key")}, from line ${found[0]?.line} on: ${message}`];
  };
  const [unknown] = signs(({ ttlMs }) => ttlMs === null, "the file names a lease but no ttl_ms.");
  if (unknown !== undefined) {
    throw new CliError(unknown, exitCode.usage, "Give such keys a TTL, as with --lease-ttl 1h.");
  }
  const isDamaged = ({ key, value }: FileRecord): boolean =>
    [key, value].some((bytes) => textOf(bytes)?.includes("\uFFFD"));
  for (const sign of signs(isDamaged, "U+FFFD shows that a program may have lost bytes.")) reportLoss(sign, choices);
  for (const sign of signs(({ ttlMs }) => ttlMs === 0, "the key has expired, so it is skipped.")) choices.warn?.(sign);
}

function withoutDuplicates(records: readonly FileRecord[], { duplicates }: ImportFlags): readonly FileRecord[] {
  const found = new Map<string, FileRecord>();
  for (const record of records) {
    const name = Buffer.from(record.key).toString("latin1");
    const earlier = found.get(name);
    if (earlier !== undefined && duplicates === undefined) {
      const hint =
        earlier.document === record.document
          ? "Choose with --duplicates first or --duplicates last."
          : `They are in the YAML documents ${earlier.document} and ${record.document}. If those are profiles, import each from a file of its own, with its own --prefix. --duplicates first or --duplicates last mixes the keys of all documents.`;
      const lines = `Lines ${earlier.line} and ${record.line} have the same key`;
      throw new CliError(`${lines}, ${show(record.key, "text")}.`, exitCode.usage, hint);
    }
    if (earlier === undefined || duplicates === "last") found.set(name, record);
  }
  return [...found.values()];
}

function checked(record: FileRecord, prefix: string): FileRecord {
  const key = movedKey(record.key, 0, toBytes(prefix));
  const location = `Line ${record.line}:`;
  if (key.length === 0) throw new CliError(`${location} The key is empty.`, exitCode.usage);
  if (key.length > maxKeyBytes) {
    throw new CliError(
      `${location} The key has ${key.length} bytes, and at most ${maxKeyBytes} are allowed.`,
      exitCode.usage,
    );
  }
  if (record.value.length > maxStoredValueBytes) {
    const size = plural(record.value.length, "byte");
    throw new CliError(
      `${location} The value has ${size}, and at most 1.5 MiB is allowed.`,
      exitCode.usage,
      largeValueAdvice,
    );
  }
  return { ...record, key };
}

async function preview(records: readonly FileRecord[], { connection, output, notation }: Context): Promise<void> {
  const shown = [...records.slice(0, firstRows), ...records.slice(firstRows).slice(-lastRows)];
  if (output.isJson) {
    for (const { key, value, ttlMs } of shown) {
      const lifetime = typeof ttlMs === "number" && { ttl_ms: ttlMs };
      await output.json({ ...jsonOf(key, "key", "key_encoding"), ...jsonOf(value, "value", "encoding"), ...lifetime });
    }
    return;
  }
  const rows = shown.map(({ key, value, ttlMs }) => [
    show(key, notation),
    formatBytes(value.length),
    show(value.subarray(0, 200), notation),
    typeof ttlMs === "number" ? `for ${formatDuration(ttlMs)}` : "",
  ]);
  if (records.length > shown.length) rows.splice(firstRows, 0, ["…"]);
  await output.table([["KEY", "SIZE", "VALUE", ""], ...rows]);
  output.note(`${plural(records.length, "key")} would be stored in ${connection.name}. Nothing was written.`);
}

interface Failure {
  readonly error: unknown;
  /** Missing if a whole request has failed. */
  readonly line?: number;
}

async function store(records: readonly FileRecord[], flags: ImportFlags, context: Context): Promise<void> {
  const keepExisting = flags.keepExisting === true;
  const progress = new ProgressLine("stored", records.length);
  const failures: Failure[] = [];
  let stored = 0;
  let kept = 0;
  let foreign = 0;
  const signal = untilInterrupted();
  signal.addEventListener("abort", () => {
    progress.end();
    const share = `${stored} of ${plural(records.length, "key")}`;
    context.output.note(`At least ${share} had been stored. Repeat the command to store the rest.`, "red");
    endBy(signal);
  });
  await context.connection.run(async (target) => {
    const requests = requestsOf(records, target.maxWrites);
    const work = async (): Promise<void> => {
      for (const request of requests) {
        const results = await write(request, keepExisting, target);
        for (const [position, result] of results.entries()) {
          if (isForeignReceipt(request[position], result)) foreign += 1;
          else if (result instanceof RaftError) failures.push({ error: result, line: request[position]?.line ?? 0 });
          else if (result) stored += 1;
          else kept += 1;
        }
        progress.update(stored + kept);
        // All lanes share one generator of requests, and leaving the loop closes it. So the other lanes stop too.
        if (failures.length > 0) break;
      }
    };
    // Fails early if the server accepts no requests.
    await target.check();
    // The count is right only when all lanes have ended.
    await Promise.all(Array.from({ length: lanes }, () => work().catch((error: unknown) => failures.push({ error }))));
  });
  progress.end();
  if (failures.length > 0) {
    throw errorOf(failures, `${stored} of ${plural(records.length, "key")}`, stored > 0, context);
  }
  if (foreign > 0) {
    const cause = `Left out ${plural(foreign, "receipt")} of other tokens, whose transactions can therefore run again.`;
    context.output.note(`${cause} A token without prefixes can import them.`, "yellow");
  }
  const line = `${plural(stored, "key")} stored${kept > 0 ? `, ${kept} kept` : ""}`;
  await reportChange(context, { stored, ...(keepExisting && { kept }) }, line);
}

/**
 * Whether a write was refused because its key is the receipt of another token's transaction. An admin's export of a
 * prefix includes such receipts, and a token that is limited to the prefix may not write them. That does not fail the
 * import.
 */
function isForeignReceipt(record: FileRecord | undefined, result: boolean | RaftError): boolean {
  const isForbidden = result instanceof RaftError && result.code === "forbidden";
  return isForbidden && record !== undefined && rulesOf({ key: record.key }).access === "author";
}

/** Returns for each record whether it was stored. */
async function write(
  request: readonly FileRecord[],
  keepExisting: boolean,
  target: Store,
): Promise<(boolean | RaftError)[]> {
  // Such a value is alone in its request.
  const large = request.find(({ value }) => value.length > maxValueBytes);
  if (large !== undefined && target.writeLarge !== undefined) return [await target.writeLarge(large, keepExisting)];
  const results = await target.writeMany(request.map((record) => operationOf(record, keepExisting)));
  return results.map((result) => (result instanceof RaftError ? result : result.kind !== "txn" || result.succeeded));
}

/**
 * Returns the error of the command, which names the first line that has failed. If keys may have been stored, it is a
 * `PartlyDone`, because the exit codes of other errors promise that nothing was written.
 */
function errorOf(failures: readonly Failure[], share: string, hasStored: boolean, { connection }: Context): unknown {
  const [{ error, line } = { error: undefined }] = failures.toSorted((a, b) => (a.line ?? 0) - (b.line ?? 0));
  const mayHaveMore = failures.some((failure) => exitCodeOf(failure.error) === exitCode.ambiguous);
  const message = `${line === undefined ? "" : `Line ${line}: `}${messageOf(error)}`;
  if (!hasStored && !mayHaveMore) return error instanceof RaftError ? new RaftError(error.code, message) : error;
  const outcome = `${mayHaveMore ? "At least " : ""}${share} had been stored in ${connection.name}.`;
  const code = error instanceof RaftError ? error.code : "failed";
  // If the group was deleted, a repetition could write to a new group of the same name, so it is not advised.
  return new PartlyDone(
    code,
    message,
    code === "group_deleted" ? outcome : `${outcome} Fix the cause, and repeat the command.`,
  );
}

function* requestsOf(records: readonly FileRecord[], maxWrites: number): Generator<FileRecord[], void> {
  let request: FileRecord[] = [];
  let bytes = 0;
  for (const record of records) {
    const size = jsonBytesOf(record);
    if (request.length === maxWrites || (request.length > 0 && bytes + size > maxRequestBytes)) {
      yield request;
      request = [];
      bytes = 0;
    }
    request.push(record);
    bytes += size;
  }
  if (request.length > 0) yield request;
}

/** Keys and values travel in base64, and a condition repeats the key. */
function jsonBytesOf({ key, value, contentType, metadata }: FileRecord): number {
  const details = Buffer.byteLength(JSON.stringify([contentType, metadata]));
  return ((2 * key.length + value.length) * 4) / 3 + details + frameBytes;
}

function operationOf({ key, value, contentType, metadata, ttlMs }: FileRecord, keepExisting: boolean): Operation {
  const extra = {
    ...(contentType !== undefined && { contentType }),
    ...(metadata !== undefined && { metadata: metadata as Json }),
    ...(typeof ttlMs === "number" && { ttlMs }),
  };
  const put = { put: { key, value, ...extra } };
  return keepExisting ? { txn: { if: [{ key, exists: false }], success: [put] } } : put;
}
