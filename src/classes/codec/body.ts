/**
 * Reads and rebuilds the body of a request or a response, with the chunks and the length that the platform gives it.
 *
 * A body that passes through a replicated call is read on one side and rebuilt on the other. Code can notice if it is
 * rebuilt carelessly: a stream of unknown length loses `Content-Length`, and R2 refuses it. So the library passes a
 * body around as a `BodySource`, which keeps the length, and these functions turn that into the kind of stream that
 * each receiver expects.
 */

import { knownLength } from "../../support/platform/observed.ts";

const usualChunkBytes = 4096;

export interface BodySource {
  /** Returns undefined at the end. Its caller may detach the chunk. */
  readonly read: () => Promise<Uint8Array | undefined>;
  readonly cancel: (reason?: unknown) => void;
  /**
   * The length of the body, if it is known beforehand. R2 refuses a body of unknown length, and the platform sends such
   * a body without `Content-Length`.
   */
  readonly length?: number | null | undefined;
}

/** Locks the stream. Each chunk is copied, because its writer can use the buffer again. */
export function sourceOf(stream: ReadableStream): BodySource {
  const [length, reader] = [knownLength(stream), stream.getReader()];
  const read = async (): Promise<Uint8Array | undefined> => {
    const { done, value } = (await reader.read()) as { done: boolean; value: unknown };
    return done ? undefined : bytesOf(value);
  };
  return { read, cancel: (reason) => void reader.cancel(reason).catch(() => undefined), length };
}

/** Calls `ended` when the source has ended or failed, and with true when it is canceled. */
export function untilEnd(source: BodySource, ended: (isCanceled: boolean) => void): BodySource {
  let isOpen = true;
  const end = (isCanceled: boolean): void => {
    if (isOpen) ended(isCanceled);
    isOpen = false;
  };
  const read = async (): Promise<Uint8Array | undefined> => {
    let chunk: Uint8Array | undefined;
    try {
      return (chunk = await source.read());
    } finally {
      if (chunk === undefined) end(false);
    }
  };
  const cancel = (reason?: unknown): void => {
    end(true);
    source.cancel(reason);
  };
  return { read, cancel, length: source.length };
}

/**
 * Returns a stream of bytes, as the platform's bodies are. It reads up to `aheadBytes` from its source before its
 * reader asks for them.
 */
export function streamOf({ read, cancel, length }: BodySource, aheadBytes = 0): ReadableStream {
  const pull = async (controller: ReadableByteStreamController): Promise<void> => {
    let chunk = await read();
    while (chunk?.length === 0) chunk = await read();
    if (chunk === undefined) close(controller);
    else controller.enqueue(chunk);
  };
  const stream = new ReadableStream({ type: "bytes", pull, cancel }, { highWaterMark: aheadBytes });
  // With `expectedLength`, workerd would lose the length in a clone, and announce it for a body that it compresses (2026-12).
  return typeof length === "number" ? stream.pipeThrough(new FixedLengthStream(length)) : stream;
}

/**
 * Like `streamOf`, for a body that the platform may compress. workerd ends the compression only if it has seen a chunk,
 * even an empty one (2026-12). So a body that may be empty begins with an empty chunk.
 */
export function compressibleStream(source: BodySource, aheadBytes = 0): ReadableStream {
  if ((source.length ?? 0) > 0) return streamOf(source, aheadBytes);
  const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
    const chunk = await source.read();
    if (chunk === undefined) controller.close();
    else controller.enqueue(chunk);
  };
  const start = (controller: ReadableStreamDefaultController): void => controller.enqueue(new Uint8Array());
  // The queue counts chunks, because one that counts bytes drops an empty chunk when it is closed.
  return new ReadableStream({ start, pull, cancel: source.cancel }, { highWaterMark: aheadBytes / usualChunkBytes });
}

/**
 * Returns a stream of these bytes that can be read with microtasks alone. A body of the platform is read in later
 * events, so `await request.text()` would count as a wait, and end the part of the call that runs within its command.
 */
export function completeStream(bytes: Uint8Array, length: number | null): ReadableStream {
  const start = (controller: ReadableByteStreamController): void => {
    if (bytes.length > 0) controller.enqueue(bytes.slice());
    close(controller);
  };
  return new ReadableStream({ type: "bytes", start, ...(length !== null && { expectedLength: length }) });
}

/**
 * Closes the stream. A reader that has supplied its own buffer keeps waiting until it gets that buffer back, so it is
 * returned too.
 */
function close(controller: ReadableByteStreamController): void {
  controller.close();
  controller.byobRequest?.respond(0);
}

function bytesOf(chunk: unknown): Uint8Array {
  if (typeof chunk === "string") return new TextEncoder().encode(chunk);
  if (chunk instanceof ArrayBuffer) return new Uint8Array(chunk.slice(0));
  if (ArrayBuffer.isView(chunk)) return new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.byteLength).slice();
  throw new TypeError("The chunks of a body must be bytes or text.");
}
