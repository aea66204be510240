/**
 * Decompresses or compresses a body no faster than its reader takes the result.
 *
 * A small gzip body can expand to more than the memory of the isolate. The platform's `DecompressionStream` would
 * expand all of it at once, before any limit is checked.
 */

import { unreadable } from "./body.ts";
import { chunkReader } from "../../../group/routing/transport/chunk-reader.ts";
import type { RequestMemory } from "./request-memory.ts";

export type Compression = "gzip" | "deflate";

const damaged = "The compressed body ended early, or is damaged. It must be one file, not several concatenated files.";

/** Deflate expands by at most this factor, so one slice gives at most 2 MiB. */
const maxExpansion = 1032;
const sliceBytes = 2048;
/**
 * After this many slices, the loop waits for a timer so that other requests can run. A timer takes longer than a slice,
 * so it does not wait after each one.
 */
const slicesPerPause = 32;

/**
 * Yields the decompressed bytes. The platform's stream has no back pressure: it expands at once whatever is written to
 * it (workerd 1.20261023). So the next slice is written only when a read has shown the stream to be empty. That is the
 * case if the read has not filled its buffer, or if it is still pending after a pause.
 */
export async function* decompress(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  format: Compression,
  memory?: RequestMemory,
): AsyncGenerator<Uint8Array, void> {
  const { readable, writable } = new DecompressionStream(format);
  const [reader, writer] = [chunkReader(readable), writable.getWriter()];
  const read = (): Promise<Uint8Array | undefined> => {
    const chunk = reader.read().catch(() => unreadable(damaged));
    // The read may fail while this function waits for input, which must not cause an unhandled rejection.
    chunk.catch(() => undefined);
    return chunk;
  };
  let [next, reservedBytes, slices] = [read(), 0, 0];
  try {
    for await (const slice of slicesOf(chunks)) {
      if (slice.length > reservedBytes) await memory?.reserveBuffer(maxExpansion * (reservedBytes = slice.length));
      // An error of the write is ignored, because the pending read reports it too.
      const written = writer.write(slice).catch(() => undefined);
      slices += 1;
      for (let isEmpty = false; await settlesFirst(next, written, isEmpty); next = read()) {
        const chunk = (await next) ?? unreadable(damaged);
        isEmpty = chunk.length < chunk.buffer.byteLength && slices % slicesPerPause !== 0;
        yield chunk.slice();
      }
    }
    const closed = writer.close().catch(() => unreadable(damaged));
    closed.catch(() => undefined);
    for (let chunk = await next; chunk !== undefined; chunk = await read()) yield chunk.slice();
    await closed;
  } finally {
    await memory?.reserveBuffer(0);
    reader.cancel().catch(() => undefined);
  }
}

/**
 * Yields the chunks as gzip. `CompressionStream` has no back pressure either, and would buffer all that a slow reader
 * has not taken. So the next chunk is written only when the output of the last one has been read.
 */
export async function* compress(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  const { readable, writable } = new CompressionStream("gzip");
  const [reader, writer] = [chunkReader(readable), writable.getWriter()];
  let next = reader.read();
  try {
    for await (const chunk of chunks) {
      const written = writer.write(chunk).catch(() => undefined);
      for (; await settlesFirst(next, written, false); next = reader.read()) {
        const compressed = await next;
        if (compressed === undefined) return;
        yield compressed.slice();
      }
    }
    writer.close().catch(() => undefined);
    for (let chunk = await next; chunk !== undefined; chunk = await reader.read()) yield chunk.slice();
  } finally {
    next.catch(() => undefined);
    reader.cancel().catch(() => undefined);
  }
}

async function* slicesOf(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at += sliceBytes) yield chunk.subarray(at, at + sliceBytes);
  }
}

/**
 * Whether the stream has more output for the last write. It has if the pending read settles before the write does, or
 * within two timers after it. With `isEmpty`, the caller knows that the stream is drained, and the timers are skipped.
 */
async function settlesFirst(read: Promise<unknown>, written: Promise<unknown>, isEmpty: boolean): Promise<boolean> {
  const settled = read.then(() => true);
  if (await Promise.race([settled, written.then(() => false)])) return true;
  // The bytes of a slice can arrive an event after its write has ended, and so tie with the first timer.
  return !isEmpty && ((await beatsTimer(settled)) || (await beatsTimer(settled)));
}

function beatsTimer(settled: Promise<boolean>): Promise<boolean> {
  const fired = Promise.withResolvers<boolean>();
  const timer = setTimeout(() => fired.resolve(false), 0);
  return Promise.race([settled, fired.promise]).finally(() => clearTimeout(timer));
}
