/**
 * Encodes and verifies exports, whose first byte is the number of their format.
 *
 * An export has all data of one replicated object as a sequence of "pages", each with the rows of one range of keys of
 * a table. Backups are exports too. A restore must not take a damaged or shortened one, so both formats have checksums.
 *
 * 1. The SHA-256 of the rest, and one value with all pages. `$admin.export()` wrote it up to 0.10.0.
 * 2. Frames (`src/group/backups/export-frames.ts`): a header, and the pages. It can be written and read as a stream.
 */

import { equalBytes } from "../../support/bytes/compare.ts";
import { encodeValue } from "../codec/values.ts";
import { exportFormats, FrameWriter } from "../../group/backups/export-frames.ts";
import { type ExportHeader, readExportPages } from "./export-pages.ts";
import { contentOf, exportedParts, inRestoreOrder } from "./table-import.ts";
import type { TransferPage } from "./table-pages.ts";

export async function* encodeFrames(
  header: ExportHeader,
  pages: AsyncIterable<TransferPage>,
): AsyncGenerator<Uint8Array, void> {
  const writer = new FrameWriter();
  yield Uint8Array.of(exportFormats.framed);
  yield await writer.frame(encodeValue(header, ""));
  for await (const page of pages) yield await writer.frame(encodeValue(page, ""));
  yield await writer.end();
}

/** Yields the pages in the order in which a restore needs them. */
export function decodeExport(
  source: Uint8Array | ReadableStream<Uint8Array>,
  onHeader: (header: ExportHeader) => void,
): AsyncGenerator<TransferPage, void> {
  return readExportPages<TransferPage>(source, onHeader, inRestoreOrder);
}

/** Reads both exports up to their first difference. */
export async function haveSamePages(
  one: ReadableStream<Uint8Array>,
  other: ReadableStream<Uint8Array>,
): Promise<boolean> {
  const [left, right] = [comparedPages(one), comparedPages(other)];
  try {
    for (;;) {
      const [first, second] = await Promise.all([left.next(), right.next()]);
      if (first.done === true || second.done === true) return first.done === second.done;
      if (!equalBytes(encodeValue(first.value, ""), encodeValue(second.value, ""))) return false;
    }
  } finally {
    await Promise.all([left.return(), right.return()]);
  }
}

/**
 * Yields the pages that take part in a comparison. It skips the library's empty tables, because a restore creates them
 * even if its export has none.
 */
async function* comparedPages(source: ReadableStream<Uint8Array>): AsyncGenerator<TransferPage, void> {
  for await (const page of decodeExport(source, () => undefined)) {
    if (!exportedParts.includes(page.table) || page.schema !== undefined || contentOf(page).rows.length > 0) yield page;
  }
}
