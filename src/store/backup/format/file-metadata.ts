/**
 * Keeps the metadata of a backup's object in its bytes too, because most tools copy only those.
 *
 * `Archive` describes each backup from the custom metadata of its R2 objects. If an operator downloads the files and
 * uploads them to another bucket, that metadata is lost. So the compressed files also have it as the comment in their
 * gzip header. For a file without that comment, most of the metadata can be derived from its lines.
 */

import { decodedChunks } from "../../http/body/body-text.ts";
import { concatenate } from "../../../support/bytes/records.ts";
import { Checksum } from "../../../support/bytes/checksum.ts";
import { isObject, parseJson } from "../../../support/json/json.ts";
import {
  type BackupCheckpoint,
  readProgress,
  writeChanges,
  writeProgress,
  writeRenewalTimes,
} from "../archive/backup.ts";
import { partBytes } from "../export/compressed-export.ts";
import { DumpReader } from "./dump.ts";
import { ContentChecksum, type Entry } from "./entry.ts";

export type Metadata = Record<string, string>;

/**
 * The layout of a gzip header. It may have a comment, which ends with a zero byte and which decompressors skip (RFC
 * 1952, 2.3.1).
 */
const gzip = { headerBytes: 10, flagsAt: 3, withCommentAndCrc: 0x12 } as const;
const encoder = new TextEncoder();

/** Adds the metadata as the comment of a gzip file, unless its header already has optional fields. */
export function withMetadata(file: Uint8Array, metadata: Metadata): Uint8Array {
  if (file[gzip.flagsAt] !== 0) return file;
  const fixed = file.subarray(0, gzip.headerBytes).with(gzip.flagsAt, gzip.withCommentAndCrc);
  const header = concatenate([fixed, encoder.encode(`${JSON.stringify(metadata)}\0`)]);
  const crc = new Checksum();
  crc.add(header);
  return concatenate([header, Uint8Array.of(crc.value, crc.value >>> 8), file.subarray(gzip.headerBytes)]);
}

/**
 * Reads the metadata from the gzip comment. Returns null if release 0.3.0 or an earlier one wrote the file, or if it
 * was compressed again.
 */
export function metadataIn(file: Uint8Array): Metadata | null {
  if (file[gzip.flagsAt] !== gzip.withCommentAndCrc) return null;
  const comment = parseJson(file.subarray(gzip.headerBytes, file.indexOf(0, gzip.headerBytes)));
  return isObject(comment) && typeof comment["time"] === "string" ? (comment as Metadata) : null;
}

/**
 * Derives the metadata from the lines of a file. The result lacks the clocks, the epoch and the deployment, as the
 * metadata of 0.2.0 does. Returns null for a part of a copy whose previous part is missing. Throws `invalid_body` for a
 * damaged file.
 *
 * @param ofPart returns the metadata of an earlier part of the same copy
 */
export async function deriveMetadata(
  name: string,
  file: Uint8Array,
  ofPart: (number: number) => Metadata | undefined,
): Promise<Metadata | null> {
  const [, kind, number] = /(\w+)-(\d+)\.ndjson\.gz$/.exec(name) ?? [];
  // The lines do not show which period a file of renewals covers. These numbers make it look like a gap, so a restore
  // gives each lease its full TTL (`renewalsIntactUntilMs`).
  if (kind === "leases") return writeRenewalTimes({ fromMs: -1, toMs: 0, revision: 0, timeMs: 0, lagMs: null });
  const isLater = kind === "keys" && Number(number) > 1;
  const before = isLater ? readProgress(ofPart(Number(number) - 1) ?? {}) : { keys: 0, content: "0" };
  const lines = before && (await readLines(file, before));
  if (lines === null) return null;
  const { header, keys, content, cut } = lines;
  const state = { revision: header.revision, timeMs: Date.parse(header.time), lagMs: null, stampMs: null };
  if (kind === "keys") {
    const origin = { epoch: null, deployment: null, beginsHistory: false };
    return { ...writeProgress({ ...state, ...origin, keys, content, after: cut?.key ?? null }), group: header.group };
  }
  const revision = cut?.revision ?? state.revision;
  const end = revision < state.revision && { revision, timeMs: cut?.timeMs ?? state.timeMs };
  const changes = {
    ...state,
    ...end,
    since: header.since ?? Number(number),
    keys: null,
    changedKeys: keys,
    written: revision,
    onlyAdds: false,
  };
  return { ...writeChanges(changes), group: header.group };
}

interface Lines extends Pick<BackupCheckpoint, "keys" | "content"> {
  readonly header: {
    readonly group: string;
    readonly since?: number;
    readonly revision: number;
    readonly time: string;
  };
  /**
   * The file's last entry, if the file has reached the size at which a backup begins a new file. Further entries may
   * then follow in that next file.
   */
  readonly cut: Entry | undefined;
}

/** Null unless the file is a whole export. */
async function readLines(file: Uint8Array, before: Pick<BackupCheckpoint, "keys" | "content">): Promise<Lines | null> {
  let [start, textBytes] = ["", 0];
  async function* chunks(): AsyncGenerator<string, void> {
    for await (const chunk of decodedChunks(new Response(file).body as ReadableStream<Uint8Array>)) {
      if (!start.includes("\n")) start += chunk;
      textBytes += encoder.encode(chunk).length;
      yield chunk;
    }
  }
  const [dump, content] = [new DumpReader(chunks(), Date.now()), new ContentChecksum(0, before.content)];
  let last: Entry | undefined;
  for await (const entries of dump.entries()) for (last of entries) content.add(last);
  const first = parseJson(encoder.encode(start.slice(0, start.indexOf("\n"))));
  if (!dump.isVerified || !isObject(first)) return null;
  const cut = textBytes >= partBytes ? last : undefined;
  return { header: first["export"] as Lines["header"], keys: before.keys + dump.keys, content: content.text, cut };
}
