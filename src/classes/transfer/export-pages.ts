/** Verifies and decodes an object's export of either format (`export-format.ts`). raftctl runs it too. */

import { equalBytes } from "../../support/bytes/compare.ts";
import { sha256 } from "../../support/bytes/digest.ts";
import { digestBytes, exportFormats, ExportInput, maxPieceBytes } from "../../group/backups/export-frames.ts";
import type { SchemaEntry } from "../../support/sql/table-shape.ts";
import { decodeValue } from "../codec/values.ts";

export interface ExportHeader {
  /** Exports with the same id have the same pages. */
  readonly id: string;
  /** The version of the tables. */
  readonly version: number;
  /** The definitions of the class. Missing up to 0.9.0. */
  readonly schema?: readonly SchemaEntry[] | undefined;
}

/**
 * Yields the pages, each once it is verified. Only the end shows that the export is complete.
 *
 * @param ordered sorts the pages of format 1
 */
export async function* readExportPages<Page>(
  source: Uint8Array | ReadableStream<Uint8Array>,
  onHeader: (header: ExportHeader) => void,
  ordered = (pages: readonly Page[]): readonly Page[] => pages,
): AsyncGenerator<Page, void> {
  const input = new ExportInput(source, incomplete);
  try {
    const [format] = await input.take(1);
    if (format === exportFormats.whole) {
      const digest = await input.take(digestBytes);
      const content = await input.takeUpTo(maxPieceBytes);
      if (!equalBytes(digest, await sha256(content))) throw incomplete();
      const { pages, ...header } = decodeValue(content) as Omit<ExportHeader, "id"> & { pages: readonly Page[] };
      onHeader({ id: digest.toHex(), ...header });
      yield* ordered(pages);
    } else if (format === exportFormats.framed) {
      const frames = input.frames();
      const header = await frames.next();
      if (header.done === true) throw incomplete();
      onHeader(decodeValue(header.value) as ExportHeader);
      for await (const frame of frames) yield decodeValue(frame) as Page;
    } else throw incomplete();
    if ((await input.takeUpTo(1)).length > 0) throw incomplete();
  } finally {
    await input.cancel();
  }
}

function incomplete(): TypeError {
  return new TypeError("This is not a complete export of a replicated object.");
}
