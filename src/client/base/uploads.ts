/** Reads blobs, files and streams into bytes, so that they can be stored as values. */

import { bytesOf, checkValueBytes, isBytes, lengthOf } from "./bytes.ts";
import { RaftError } from "./errors.ts";

export type Upload = Blob | ReadableStream<Uint8Array>;

export function isUpload(value: unknown): value is Upload {
  return value instanceof ReadableStream || value instanceof Blob;
}

/** Throws `too_large` as soon as it knows that the value exceeds the limit, and leaves the rest unread. */
export async function readUpload(upload: Upload): Promise<ArrayBuffer> {
  if (upload instanceof Blob) {
    checkValueBytes(upload.size);
    return await upload.arrayBuffer();
  }
  const reader = readerOf(upload);
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  try {
    for (let bytes = 0; ;) {
      const { done, value } = await reader.read();
      if (done) return concatenated(chunks, bytes);
      if (!isBytes(value)) throw new RaftError("invalid_body", "The chunks of a stream must be bytes.");
      checkValueBytes((bytes += lengthOf(value)));
      chunks.push(bytesOf(value) as Uint8Array<ArrayBuffer>);
    }
  } catch (error) {
    // For the body of a cloned request, this promise waits until the other copy has ended too.
    reader.cancel().catch(() => {});
    throw error;
  }
}

function concatenated(chunks: readonly Uint8Array[], length: number): ArrayBuffer {
  const whole = new Uint8Array(length);
  let at = 0;
  for (const chunk of chunks) {
    whole.set(chunk, at);
    at += chunk.length;
  }
  return whole.buffer;
}

/** `getReader` alone accepts a stream that was read in part, whose rest would then be stored as the whole value. */
function readerOf(stream: ReadableStream<Uint8Array>): ReadableStreamDefaultReader<unknown> {
  try {
    return (new Response(stream).body ?? stream).getReader();
  } catch (error) {
    throw new RaftError("invalid_body", "The stream has already been read, or is locked.", { cause: error });
  }
}

const kept = new WeakMap<Upload, Promise<ArrayBuffer>>();

/**
 * Like `readUpload`, for the function of a transaction, which may run again. A stream can be read only once, so its
 * bytes are cached for as long as the stream exists.
 */
export function readKeptUpload(upload: Upload): Promise<ArrayBuffer> {
  const bytes = kept.get(upload) ?? readUpload(upload);
  if (upload instanceof ReadableStream) kept.set(upload, bytes);
  return bytes;
}

/** A blob's type is the default of `contentType`. */
export function withTypeOf<Options extends { readonly contentType?: string }>(
  value: unknown,
  options: Options,
): Options {
  return value instanceof Blob ? { ...options, contentType: options.contentType ?? value.type } : options;
}
