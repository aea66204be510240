/**
 * Compresses an export while it is written, to produce one object of a backup: a part of its copy, or its later
 * changes.
 */

import type { Revisions } from "../../model/model.ts";
import { pause } from "../../../support/time/time.ts";
import type { Entry } from "../format/entry.ts";
import { archiveFormat, type ExportHeader, ExportWriter } from "../format/export-writer.ts";

export const partBytes = 4 * 1024 * 1024;

export class CompressedExport {
  private textBytes = 0;
  private readonly lagMs: number;
  private readonly lines: ExportWriter;
  private readonly writer: WritableStreamDefaultWriter<Uint8Array>;
  private readonly compressed: Promise<ArrayBuffer>;

  /** @param lagMs turns the cluster times of the entries into those of the wall clock */
  constructor(header: Omit<ExportHeader, "format" | "prefix">, lagMs: number) {
    this.lagMs = lagMs;
    this.lines = new ExportWriter({ format: archiveFormat, prefix: new Uint8Array(0), ...header });
    const { readable, writable } = new CompressionStream("gzip");
    this.writer = writable.getWriter();
    this.compressed = new Response(readable).arrayBuffer();
  }

  /** True if the rest should go to another object. */
  get isLarge(): boolean {
    return this.textBytes >= partBytes;
  }

  async add(entry: Entry, revisions: Revisions): Promise<void> {
    this.lines.add(revisions, entry, this.lagMs);
    if (!this.lines.isLong) return;
    await this.write(this.lines.take());
    // Yields to other requests of this isolate between long parts.
    await pause(0);
  }

  async finish(): Promise<Uint8Array> {
    await this.write(this.lines.take());
    await this.write(this.lines.endLine());
    await this.writer.close();
    return new Uint8Array(await this.compressed);
  }

  private async write(bytes: Uint8Array): Promise<void> {
    this.textBytes += bytes.length;
    await this.writer.write(bytes);
  }
}
