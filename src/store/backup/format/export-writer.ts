/**
 * Frames entries as an export.
 *
 * An export is a file with one JSON object per line: a header with the group and the revision, a line for each key, and
 * a last line with their count and checksums. Without that last line, a reader knows that the file is cut short.
 */

import { Checksum } from "../../../support/bytes/checksum.ts";
import { prefixJson } from "../../model/item-json.ts";
import type { Revisions } from "../../model/model.ts";
import { ContentChecksum, type Entry, entryLine, hexOf } from "./entry.ts";

/** Rises when a reader of earlier exports would misunderstand new ones. */
export const exportFormat = 1;
/** The format of a backup's objects in the bucket, whose lines also have times. */
export const archiveFormat = 2;
/** The source in the export of a snapshot of etcd. No group can have this name. */
export const etcdSource = "etcd snapshot";

/** The number of characters that are written together. */
const maxChunkLength = 64 * 1024;

/** The first line of an export. */
export interface ExportHeader {
  readonly format: number;
  readonly group: string;
  readonly prefix: Uint8Array;
  readonly revision: number;
  readonly timeMs: number;
  /** An earlier revision, if the export has only the changes since then, in their order. */
  readonly since?: number;
}

/** The last line of a complete export. */
export interface ExportEnd {
  readonly keys: number;
  /** The checksum of the keys with their values, content types and metadata (`ContentChecksum`). */
  readonly content: string;
  /** The checksum of all lines before, with their line ends. */
  readonly checksum: string;
}

/** The lines of an export, with the checksums that end it. */
export class ExportWriter {
  private readonly checksum = new Checksum();
  private readonly content: ContentChecksum;
  private keys = 0;
  private text = "";

  constructor({ format, group, prefix, revision, timeMs, since }: ExportHeader) {
    this.content = new ContentChecksum(prefix.length);
    const time = new Date(timeMs).toISOString();
    this.line(
      JSON.stringify({
        export: { format, group, ...prefixJson(prefix), ...(since !== undefined && { since }), revision, time },
      }),
    );
  }

  /**
   * @param lagMs how far the cluster time is behind the wall clock. If it is given, the line also gets the times that
   * only a backup has
   */
  add(revisions: Revisions, entry: Entry, lagMs?: number): void {
    this.addLine(entry, entryLine(entry, revisions, lagMs));
  }

  addLine(entry: Entry, line: string): void {
    this.keys += 1;
    this.content.add(entry);
    this.line(line);
  }

  get isLong(): boolean {
    return this.text.length >= maxChunkLength;
  }

  /** The lines since the last call. */
  take(): Uint8Array {
    const bytes = encoder.encode(this.text);
    this.text = "";
    this.checksum.add(bytes);
    return bytes;
  }

  /** Returns the last line of a complete export. Call `take` first, so that the checksum covers all other lines. */
  endLine(): Uint8Array {
    const end: ExportEnd = { keys: this.keys, content: this.content.text, checksum: hexOf(this.checksum) };
    return encoder.encode(`${JSON.stringify({ end })}\n`);
  }

  private line(text: string): void {
    this.text += `${text}\n`;
  }
}

const encoder = new TextEncoder();
