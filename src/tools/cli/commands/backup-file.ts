/**
 * Writes a backup to a file.
 *
 * The server streams the keys of a group as an export: lines of JSON with a header, one line for each key, and a last
 * line with the number of keys and a checksum. A backup file is one or more such exports in a row, such as one for each
 * partition of a store.
 */

import { companionPrefixes } from "../../../store/model/companions.ts";
import { Checksum } from "../../../support/bytes/checksum.ts";
import { createReadStream } from "node:fs";
import { pipeline } from "node:stream";
import { buffer } from "node:stream/consumers";
import { constants, createGzip, gunzipSync } from "node:zlib";
import { type ImportOptions, RaftError } from "../../../client/index.ts";
import { parsePartition } from "../../../client/base/partition-name.ts";
import type { Context } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { isStandard, mayHaveKeys, statOf, writePath } from "../files/paths.ts";
import { formatBytes } from "../../../support/format.ts";
import { ProgressLine } from "../terminal/progress.ts";

export interface BackupFlags {
  readonly prefix?: string;
  readonly revision?: number;
  readonly allowEmpty?: boolean;
  readonly partitions?: number;
  readonly allGroups?: boolean;
  readonly list?: boolean;
  readonly yes?: boolean;
  readonly former?: boolean;
}

export interface RestoreFlags {
  readonly into?: string | undefined;
  readonly abandon?: boolean;
  readonly tenant?: string;
  readonly intoTenant?: string;
  readonly partitions?: number;
  readonly allGroups?: boolean;
  readonly time?: string;
  readonly revision?: number;
  readonly prefix?: string;
  readonly only?: string;
  readonly exact?: boolean;
  readonly allowEmpty?: boolean;
  readonly former?: boolean;
  readonly yes?: boolean;
  readonly keepExisting?: boolean;
  readonly effects?: "send" | "drop";
  readonly leaseTtl?: number;
  readonly skipLarge?: boolean;
  readonly acceptLoss?: boolean;
  readonly reviveTokens?: boolean;
  readonly format?: ImportOptions["format"];
  readonly dryRun?: boolean;
  readonly continue?: string;
  /** Not an option: marks the dry run with which raftctl checks the parts of a file before it writes them. */
  readonly precedesWrite?: boolean;
}

interface Selection {
  readonly prefix?: string | undefined;
  readonly revision?: number | undefined;
}

/** The last line of an export. */
interface End {
  readonly keys: number;
  readonly content: string;
  /** The checksum of all lines before the last one. */
  readonly checksum: string;
}

/** Yields an export, and throws unless it is complete and matches its checksum. */
async function* checkedExport(
  { connection }: Context,
  { prefix, revision }: Selection,
): AsyncGenerator<Uint8Array, End & Selection> {
  const response = await connection.administer((admin) =>
    admin.exportKeys({ ...(prefix !== undefined && { prefix }), revision }),
  );
  const checksum = new Checksum();
  let [head, tail] = ["", Buffer.alloc(0)];
  try {
    for await (const chunk of response.body ?? []) {
      if (!head.includes("\n")) head += Buffer.from(chunk).toString("latin1");
      const unchecked = Buffer.concat([tail, chunk]);
      checksum.add(unchecked.subarray(0, -tailBytes));
      tail = unchecked.subarray(-tailBytes);
      yield chunk;
    }
  } catch (error) {
    // The connection was lost. The check of the last line reports that.
    if (!(error instanceof TypeError)) throw error;
  }
  const end = endOf(tail.toString("utf8"));
  checksum.add(tail.subarray(0, tail.lastIndexOf('{"end"')));
  if (checksum.value !== Number.parseInt(end.checksum, 16)) {
    throw new RaftError("unexpected_response", "The backup was damaged on its way: it does not match its checksum.");
  }
  return { ...end, revision: Number(/"revision":(\d+)/.exec(head)?.[1]) };
}

/** Returns the selection of a prefix's companions, or null if it has none that the token may read. */
async function companionsOf(
  { connection }: Context,
  companions: Uint8Array,
  revision: number | undefined,
): Promise<Selection | null> {
  const count = await connection
    .run((store) => store.count({ prefix: companions }, { revision }))
    .catch((error: unknown) => {
      if (error instanceof RaftError && error.code === "forbidden") return 0;
      throw error;
    });
  return count === 0 ? null : { prefix: Buffer.from(companions).toString(), revision };
}

/**
 * Writes the exports of the source groups to `path`, one after another. An existing file is replaced only when all
 * exports are complete, and a new file is readable only by its owner. The result includes the checksum `content` only
 * if there is a single source.
 */
export async function save(
  path: string,
  flags: BackupFlags,
  context: Context,
  sources: readonly Context[] = [context],
): Promise<{ keys: number; content: string | undefined; bytes: number }> {
  const { connection } = context;
  const progress = new ProgressLine("saved", undefined, formatBytes);
  let [keys, companionKeys, bytes] = [0, 0, 0];
  let content: string | undefined;
  async function* received(): AsyncGenerator<Uint8Array, void> {
    for (const source of sources) {
      const end = yield* checkedExport(source, flags);
      keys += end.keys;
      if (sources.length === 1) ({ content } = end);
      for (const prefix of companionPrefixes(Buffer.from(flags.prefix ?? ""))) {
        const companions = await companionsOf(source, prefix, end.revision);
        if (companions !== null) companionKeys += (yield* checkedExport(source, companions)).keys;
      }
    }
    if (keys === 0 && flags.allowEmpty !== true && mayHaveKeys(path, isEmptyBackup)) {
      const message = `${path} was not replaced, because ${connection.name} has no such keys.`;
      throw new CliError(message, exitCode.unmet, "Check the names, or add --allow-empty.");
    }
  }
  async function* written(): AsyncGenerator<Uint8Array, void> {
    // `pipeline` passes an error of any of its streams on to the last one. The loop below gets it there, so the
    // callback can be empty.
    const chunks: AsyncIterable<Uint8Array> = path.endsWith(".gz")
      ? pipeline(received(), createGzip(), () => {})
      : received();
    for await (const chunk of chunks) {
      bytes += chunk.length;
      progress.update(bytes);
      yield chunk;
    }
  }
  await writePath(path, written(), 0o600).finally(() => progress.end());
  return { keys: keys + companionKeys, content, bytes };
}

/** Longer than the last line of an export. */
const tailBytes = 4096;

function isEmptyBackup(bytes: Buffer): boolean {
  const text = (bytes[0] === 0x1f ? gunzipSync(bytes) : bytes).toString("utf8");
  return text.split(/^(?=\{"export":)/m).every((one) => endOf(one).keys === 0);
}

function endOf(tail: string): End {
  const last = tail.trimEnd().split("\n").at(-1) ?? "";
  try {
    const { end, error } = JSON.parse(last) as {
      readonly end?: End;
      readonly error?: { readonly code: string; readonly message: string };
    };
    if (end !== undefined) return end;
    if (error !== undefined) throw new RaftError(error.code, error.message);
  } catch (error) {
    if (error instanceof RaftError) throw error;
  }
  throw new RaftError("unreachable", "The connection ended before the backup was complete.");
}

/**
 * How much of a file is read to find the group that its first line names. It is enough even after the header of gzip.
 */
const headBytes = 4096;

interface Scope {
  readonly group: string;
  readonly prefix: string;
}

/** Returns the group and the prefix that a backup file was made of. Returns undefined for any other file. */
export async function scopeOfFile(path: string): Promise<Scope | undefined> {
  const head = await buffer(createReadStream(path, { end: headBytes - 1 }));
  try {
    const plain = head[0] === 0x1f ? gunzipSync(head, { finishFlush: constants.Z_SYNC_FLUSH }) : head;
    const header = /^\s*\{"export":\{"format":\d+,"group":"([\w.-]+)"(?:,"prefix":("(?:[^"\\]|\\.)*"))?/;
    const [, group, prefix = '""'] = header.exec(new TextDecoder().decode(plain)) ?? [];
    return group === undefined ? undefined : { group, prefix: JSON.parse(prefix) as string };
  } catch {
    // The file is damaged. If it is restored, the server reports what is wrong with it.
    return undefined;
  }
}

/** The backup that a write to the path would replace. */
export async function backupAt(path: string): Promise<Scope | undefined> {
  if (isStandard(path, "output") || statOf(path)?.isFile() !== true) return undefined;
  // A file can be writable without being readable.
  return await scopeOfFile(path).catch(() => undefined);
}

/** Returns the options that a restore from a file shares with one from the bucket. */
export function importOptionsOf({
  prefix,
  keepExisting,
  leaseTtl,
  acceptLoss,
  reviveTokens,
}: RestoreFlags): ImportOptions {
  const ttl = leaseTtl === undefined ? undefined : `${leaseTtl}ms`;
  return {
    ...(prefix !== undefined && { prefix }),
    if_absent: keepExisting,
    lease_ttl: ttl,
    accept_loss: acceptLoss,
    revive_tokens: reviveTokens,
  };
}

export function keysOf(prefix: string): string {
  return prefix === "" ? "all keys" : `the keys that begin with ${JSON.stringify(prefix)}`;
}

/** The name that a partition shares with the others, or that of an ordinary group. */
export function storeOf(group: string): string {
  return parsePartition(group)?.base ?? group;
}

/**
 * Warns that the file lacks the receipts of the token's transactions. A token with several prefixes can't list its own
 * receipts.
 */
export async function warnOfReceipts(
  { connection, output }: Context,
  file: "backup" | "export" = "backup",
): Promise<void> {
  const caller = await connection
    .administer((admin) => admin.whoAmI())
    .catch((error: unknown) => {
      // The file is complete without this answer.
      if (error instanceof RaftError) return null;
      throw error;
    });
  if ((caller?.prefixes.length ?? 0) < 2) return;
  const cause = `The ${file} lacks the receipts of this token's transactions, so a repeated one would run again after a restore.`;
  output.note(`${cause} To include them, back up with a token that has no prefixes.`, "yellow");
}
