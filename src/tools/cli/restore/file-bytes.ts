/** Reads a file that may be compressed with gzip. */

import { createReadStream } from "node:fs";
import { pipeline } from "node:stream";
import { buffer } from "node:stream/consumers";
import { createGunzip } from "node:zlib";
import { RaftError } from "../../../client/index.ts";

export async function isCompressed(path: string): Promise<boolean> {
  const [first, second] = await buffer(createReadStream(path, { end: 1 }));
  return first === 0x1f && second === 0x8b;
}

/** Yields the content of the first `size` bytes of the file, and reports how many of those were read. */
export async function* plainBytes(
  path: string,
  size = Number.POSITIVE_INFINITY,
  onRead?: (bytes: number) => void,
): AsyncGenerator<Uint8Array, void> {
  const isPlain = !(await isCompressed(path));
  const file = createReadStream(path, { end: size - 1 });
  // `pipeline` passes an error of any of its streams on to the last one. The loop below gets it there, so the callback
  // can be empty.
  const chunks: AsyncIterable<Uint8Array> = isPlain ? file : pipeline(file, createGunzip(), () => {});
  try {
    for await (const chunk of chunks) {
      onRead?.(file.bytesRead);
      yield chunk;
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code?.startsWith("Z_") !== true) throw error;
    throw new RaftError("invalid_body", "The compressed file is truncated or damaged.");
  }
}

/** At least so many bytes from the start of the content, unless it is shorter. */
export async function headOf(path: string, bytes: number): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of plainBytes(path)) {
    chunks.push(chunk);
    length += chunk.length;
    if (length >= bytes) break;
  }
  return Buffer.concat(chunks);
}
