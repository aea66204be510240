/** Reads the source of a restore as often as needed, because a Worker has no space for a copy of it. */

import { Backoff } from "../../support/time.ts";
import { decodeExport } from "./export-format.ts";
import type { ExportHeader } from "./export-pages.ts";
import type { Page } from "./table-pages.ts";

/** The bytes of an export, or a function that returns a new stream of the same bytes each time. */
export type ExportSource = Uint8Array | (() => Response["body"] | Promise<Response["body"]>);

/** How often in a row a stream may break without a new page. */
const maxBreaks = 5;

/** The caller has passed an invalid source, so another attempt would fail too. */
class WrongSource extends TypeError {}

/** Reads a source several times, and makes sure that it is the same export. */
export class ExportReader {
  private readonly source: ExportSource;
  private header: ExportHeader | undefined;

  constructor(source: ExportSource) {
    this.source = source;
  }

  /** Known after the first read. */
  get version(): number {
    return this.header?.version ?? 0;
  }

  get schema(): ExportHeader["schema"] {
    return this.header?.schema;
  }

  async *read(): AsyncGenerator<Page, void> {
    yield* decodeExport(await openSource(this.source), (header) => {
      if ((this.header ??= header).id === header.id) return;
      throw new WrongSource("The source of the restore has returned another export than before.");
    });
  }

  /** Continues after a stream has broken, because to give up could leave the object half restored. */
  async *readAgain(): AsyncGenerator<Page, void> {
    const backoff = new Backoff(200, 5000);
    for (let [taken, breaks] = [0, 1]; ; breaks += 1) {
      try {
        let position = 0;
        for await (const page of this.read()) {
          position += 1;
          if (position <= taken) continue;
          [taken, breaks] = [position, 0];
          yield page;
        }
        return;
      } catch (error) {
        if (error instanceof WrongSource || breaks === maxBreaks) throw error;
        await backoff.wait();
      }
    }
  }
}

export async function openSource(source: ExportSource): Promise<Uint8Array | ReadableStream<Uint8Array>> {
  const opened = typeof source === "function" ? await source() : source;
  const isNewStream = opened !== source && opened instanceof ReadableStream && !opened.locked;
  if (!isNewStream && !(opened instanceof Uint8Array)) {
    throw new WrongSource(
      "restore() takes a Uint8Array, or a function that returns a new stream each time, because it checks the whole export first. For R2, use restoreFrom(bucket, key).",
    );
  }
  return opened;
}
