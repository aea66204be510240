/** Estimates how much of the disk a row takes, erring on the large side. */

const pageBytes = 4096;
/** Numbers, and the header of a row. */
const frameBytes = 48;
/** In an index or a table without rowids, the rest of a longer row gets a page of its own (SQLite's file format, 1.6). */
const maxLocalBytes = 1002;

/** A row of a table with rowids that has this many bytes of keys, texts and values. It may leave its last page unused. */
export function tableRowBytes(bytes: number): number {
  const size = frameBytes + bytes;
  return size + Math.min(size, pageBytes);
}

/** The same for an index, or a table without rowids. Inserts leave the pages about two thirds full. */
export function indexRowBytes(bytes: number): number {
  const size = frameBytes + bytes;
  return size > maxLocalBytes ? size + pageBytes : Math.ceil(1.5 * size);
}
