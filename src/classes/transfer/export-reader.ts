/** Reads the source of a restore as often as needed, because a Worker has no space for a copy of it. */

import { Backoff } from "../../support/time/time.ts";
import { decodeExport } from "./export-format.ts";
import type { ExportHeader } from "./export-pages.ts";
import type { TransferPage } from "./table-pages.ts";
import { type ExportSource, openSource, WrongSource } from "../../group/backups/export-source.ts";

/** How often in a row a stream may break without a new page. */
const maxBreaks = 5;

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

  async *read(): AsyncGenerator<TransferPage, void> {
    yield* decodeExport(await openSource(this.source), (header) => {
      if ((this.header ??= header).id === header.id) return;
      throw new WrongSource("The source of the restore has returned another export than before.");
    });
  }

  /** Continues after a stream has broken, because to give up could leave the object half restored. */
  async *readAgain(): AsyncGenerator<TransferPage, void> {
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
