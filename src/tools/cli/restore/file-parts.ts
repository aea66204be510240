/**
 * Divides a dump of any format into requests, with the reader and the checks of the server.
 *
 * A dump can be larger than a proxy or the platform allows for one request. So it is sent as numbered parts of one
 * import. Each pass over the file, to check, to write or to compare, must divide it at the same keys, because the
 * server recognizes a repeated part by its number.
 */

import { type DumpedEntry, DumpReader, notText } from "../../../store/backup/format/dump.ts";
import { entryLine, hasEnded } from "../../../store/backup/format/entry.ts";
import { exportFormat, ExportWriter } from "../../../store/backup/format/export-writer.ts";
import { compareBytes } from "../../../support/bytes/compare.ts";
import { type ImportResult, RaftError } from "../../../client/index.ts";
import { ApiError } from "../../../group/base/errors.ts";
import type { RestoreFlags } from "../commands/backup-file.ts";
import { inCliTerms, lossesIn } from "../cli-terms.ts";
import { lossesJson, statementOf } from "../../../store/http/advice.ts";
import { contentBytesOf } from "../grpc/snapshot-file.ts";
import { formatBytes } from "../../../support/format.ts";
import { ProgressLine } from "../terminal/progress.ts";
import { plainBytes } from "./file-bytes.ts";

/**
 * The size of a part. It is below nginx's default limit of 1 MiB, with space for the first and last line of an export.
 * A longer line is a part by itself. `--continue` relies on the same division as the first attempt.
 */
export const partBytes = 980_000;
/**
 * The longest value that the reader accepts. A value of Workers KV can have 25 MiB. That is too large to store, but the
 * value must be read so that its key can be reported.
 */
const maxValueLength = 160 * 1024 * 1024;
/**
 * Each TTL counts as this many digits in the size of a part. The remaining TTL of a key with an expiry time shrinks
 * between two passes, and a shorter number must not move the end of a part.
 */
const ttlDigits = 16;

export interface KeySpan {
  readonly first: Uint8Array;
  readonly last: Uint8Array;
}

interface Part {
  /** The number of the part, counted from 0. */
  readonly at: number;
  readonly body: Uint8Array;
  /**
   * The first and last key of the part, for comparing the group with the file afterwards. Null unless the keys are from
   * an export, because other dumps are not compared.
   */
  readonly span: KeySpan | null;
}

interface Line {
  readonly entry: DumpedEntry;
  readonly text: string;
}

/** Reads a file once and yields its parts. Even a file without keys has one part. */
export class FileParts {
  private readonly dump: DumpReader;
  private readonly isRenamed: boolean;

  /** @param verb names the pass in the progress bar */
  constructor(path: string, verb: string, { acceptLoss, format, prefix = "", skipLarge = false }: RestoreFlags) {
    this.dump = new DumpReader(textOf(path, verb), Date.now(), acceptLoss, format);
    this.dump.skipsLarge = skipLarge;
    this.dump.maxLength = maxValueLength;
    this.isRenamed = prefix !== "";
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Part, void> {
    const lines: Line[] = [];
    let [at, bytes] = [0, 0];
    try {
      for await (const entries of this.dump.entries()) {
        if (this.isRenamed) this.dump.requireOnePrefix();
        for (const line of entries.map(lineOf)) {
          const size = sizeOf(line);
          if (lines.length > 0 && (bytes + size > partBytes || line.entry.source !== lines[0]?.entry.source)) {
            yield partOf(at, lines.splice(0));
            [at, bytes] = [at + 1, 0];
          }
          lines.push(line);
          bytes += size;
        }
      }
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      throw new RaftError(error.code, inCliTerms(statementOf((door) => error.messageIn(door))));
    }
    yield partOf(at, lines);
  }

  /**
   * The revision of the source, available once all parts have been read. The target continues above that revision, so
   * that its fencing tokens do not fall. Undefined unless the file is from etcd, or is a verified export whose keys
   * keep their names.
   */
  get sourceRevision(): number | undefined {
    const { revision, isOfEtcd, isVerified } = this.dump;
    const succeeds = isOfEtcd || (isVerified && !this.isRenamed);
    return succeeds && revision !== null && revision > 0 ? revision : undefined;
  }

  /**
   * Combines the results of the parts into the result that a single request with the whole file would have. Call it
   * after all parts have been read.
   */
  resultOf(parts: readonly ImportResult[]): ImportResult & { readonly keys: number; readonly content: string } {
    const { format, keys, skipped, warning, isVerified, contentChecksum: content } = this.dump;
    const sum = (
      name: "created" | "replaced" | "skipped" | "expired" | "deleted" | "differing" | "overwritten",
    ): number => parts.reduce((total, part) => total + (part[name] ?? 0), 0);
    const [expired, deleted, differing] = [sum("expired"), sum("deleted"), sum("differing")];
    const ofParts = new Map(parts.flatMap(lossesIn).map((loss) => [loss.message, loss]));
    return {
      ...parts[0],
      format,
      keys,
      created: sum("created"),
      replaced: sum("replaced"),
      skipped: sum("skipped") + skipped,
      expired,
      ...(deleted > 0 && { deleted }),
      verified: isVerified && differing + expired + skipped === 0,
      ...(differing > 0 && { differing }),
      ...(sum("overwritten") > 0 && { overwritten: sum("overwritten") }),
      ...(parts.some((part) => part.remembered === true) && { remembered: true }),
      ...lossesJson([...this.dump.losses.map((loss) => statementOf(loss)), ...ofParts.values()]),
      ...(warning !== undefined && { warning }),
      content,
    };
  }
}

export function overlap(one: KeySpan, other: KeySpan): boolean {
  return compareBytes(one.first, other.last) <= 0 && compareBytes(other.first, one.last) <= 0;
}

async function* textOf(path: string, verb: string): AsyncGenerator<string, void> {
  const size = await contentBytesOf(path);
  const progress = new ProgressLine(verb, size, formatBytes);
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: false });
  try {
    for await (const chunk of plainBytes(path, size, (bytes) => progress.update(bytes))) {
      yield decoder.decode(chunk, { stream: true });
    }
    yield decoder.decode();
  } catch (error) {
    throw error instanceof TypeError ? new ApiError("invalid_body", notText) : error;
  } finally {
    progress.end();
  }
}

/**
 * Returns the line of a key in a request. All keys of one lease get the TTL of the first of them, because the server
 * uses that TTL to find the same lease in each part.
 */
function lineOf(dumped: DumpedEntry): Line {
  const { lifetime, revision } = dumped;
  const isShared = lifetime?.leaseLeftMs !== undefined && !hasEnded(dumped);
  const entry = isShared ? { ...dumped, lifetime: { ...lifetime, leftMs: lifetime.leaseLeftMs } } : dumped;
  return { entry, text: entryLine(entry, revision === undefined ? {} : { modRevision: revision }) };
}

function sizeOf({ entry: { lifetime }, text }: Line): number {
  return Buffer.byteLength(text) + 1 + (lifetime === null ? 0 : ttlDigits - String(lifetime.leftMs).length);
}

/**
 * Builds the body of a request. Keys from an export are wrapped as an export again, so that the server checks them,
 * reads them back and restores them in place.
 */
function partOf(at: number, lines: readonly Line[]): Part {
  const start = lines[0]?.entry;
  if (start?.source === undefined) {
    return { at, body: Buffer.from(start === undefined ? "[]" : lines.map(({ text }) => text).join("\n")), span: null };
  }
  const [group = "", prefix] = [start.source.group, start.key.subarray(0, start.prefixBytes)];
  const writer = new ExportWriter({ format: exportFormat, group, prefix, revision: 0, timeMs: 0 });
  let [first, last] = [start.key, start.key];
  for (const { entry, text } of lines) {
    writer.addLine(entry, text);
    if (compareBytes(entry.key, first) < 0) first = entry.key;
    if (compareBytes(entry.key, last) > 0) last = entry.key;
  }
  return { at, body: Buffer.concat([writer.take(), writer.endLine()]), span: { first, last } };
}
