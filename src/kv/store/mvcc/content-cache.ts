/** Keeps the contents of rows that were read lately. */

/**
 * The content of a row of the history. It is a type alias, because under plain `strict` an interface with an optional
 * column can't extend `SqlRow`.
 */
export type ContentRow = {
  position: number;
  content_type: string;
  metadata: string;
  value?: ArrayBuffer;
};

/** SQLite reads a larger value in about the time that it takes to copy it. */
const maxValueBytes = 4096;
const maxBytes = 512 * 1024;
/** The approximate size of a row in memory without its texts and value. */
const frameBytes = 256;

/** A row of the history never changes, so its content is valid until compaction deletes it. */
export class ContentCache {
  /** The rows by their position in the history, in the order in which they were added. */
  private readonly rows = new Map<number, ContentRow>();
  bytes = 0;

  get(position: number): ContentRow | undefined {
    return this.rows.get(position);
  }

  /** Requires a row that is not in the cache. Ignores one without its value, and a large one. */
  add(row: ContentRow): void {
    if (row.value === undefined || row.value.byteLength > maxValueBytes) return;
    this.rows.set(row.position, row);
    this.bytes += sizeOf(row);
    this.trim(maxBytes);
  }

  trim(keptBytes: number): void {
    for (const [position] of this.rows) {
      if (this.bytes <= keptBytes) break;
      this.delete(position);
    }
  }

  delete(position: number): void {
    const row = this.rows.get(position);
    if (row === undefined) return;
    this.rows.delete(position);
    this.bytes -= sizeOf(row);
  }
}

function sizeOf({ content_type: contentType, metadata, value }: ContentRow): number {
  return frameBytes + contentType.length + metadata.length + (value?.byteLength ?? 0);
}
