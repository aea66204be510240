/** Reads the body of an import as text, and discards the unread rest of it if the import is refused. */

import { declaresDeflate, decodedChunks } from "../../http/body/body-text.ts";
import { memoryOf } from "../../http/body/request-memory.ts";
import { type ChunkReader, chunkReader } from "../../../group/routing/transport/chunk-reader.ts";

export class Upload {
  private readonly request: Request;
  private reader: ChunkReader | undefined;
  private lastRead: Promise<Uint8Array | undefined> | undefined;

  constructor(request: Request) {
    this.request = request;
  }

  /** As `textChunks`, but a body of known length stays open if the caller stops early. */
  async *text(refusal: string): AsyncGenerator<string, void> {
    const { request } = this;
    const isDeflate = declaresDeflate(request.headers);
    const body = request.body as ReadableStream<Uint8Array> | null;
    if (body === null) return;
    const source = request.headers.has("content-length") ? this.keptOpen(body) : body;
    yield* decodedChunks(source, isDeflate, refusal, memoryOf(request));
  }

  /** For a body that `text` has begun to read, this does what `discardBody` does. The import keeps its memory meanwhile. */
  async discardRest(): Promise<void> {
    const memory = memoryOf(this.request);
    const readAll = async (): Promise<void> => {
      while (this.lastRead && (await memory.receive(this.lastRead)) !== undefined) this.lastRead = this.reader?.read(0);
    };
    await readAll().catch(() => undefined);
  }

  private keptOpen(body: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
    const reader = chunkReader(body);
    this.reader = reader;
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      const chunk = await (this.lastRead = reader.read());
      if (chunk === undefined) controller.close();
      else controller.enqueue(chunk);
    };
    // The reader uses its buffer again, so it must not read ahead.
    return new ReadableStream({ pull }, { highWaterMark: 0 });
  }
}
