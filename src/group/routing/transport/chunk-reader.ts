/** Reads a stream in chunks that grow with the amount of waiting data. */

/**
 * A plain reader gets at most 4 KiB at a time from a response of another Worker or object (workerd 1.20261023). One that
 * brings its own buffer gets as much as fits.
 */
const minBytes = 4 * 1024;
const maxBytes = 256 * 1024;
/** The largest buffer that is kept when no more data is expected. */
const spareBytes = 16 * 1024;

/** Returns the next chunk, or undefined at the end. The chunk is valid until the next call. */
export interface ChunkReader {
  /** @param expectedBytes how much is known to come, if the stream may be silent or unread after that */
  read(expectedBytes?: number): Promise<Uint8Array | undefined>;
  cancel(): Promise<void>;
}

export function chunkReader(body: ReadableStream<Uint8Array>): ChunkReader {
  const reader = bufferedReader(body);
  if (reader === null) {
    const plain = body.getReader();
    return { read: async () => (await plain.read()).value, cancel: () => plain.cancel() };
  }
  let buffer = new ArrayBuffer(minBytes);
  const read = async (expectedBytes = Number.POSITIVE_INFINITY): Promise<Uint8Array | undefined> => {
    const { done, value } = await reader.read(new Uint8Array(buffer));
    if (done) return undefined;
    buffer = nextBuffer(value, Math.min(maxBytes, Math.max(spareBytes, expectedBytes - value.length)));
    return value;
  };
  return { read, cancel: () => reader.cancel() };
}

/** Null for a stream that was created without support for buffers. */
function bufferedReader(body: ReadableStream<Uint8Array>): ReadableStreamBYOBReader | null {
  try {
    return body.getReader({ mode: "byob" });
  } catch {
    return null;
  }
}

/** Thousands of silent streams share the memory of one Worker, so only a busy one has a large buffer. */
function nextBuffer({ buffer, length }: Uint8Array<ArrayBuffer>, limitBytes: number): ArrayBuffer {
  const size = buffer.byteLength;
  const wanted = Math.min(limitBytes, length === size ? 4 * size : length < minBytes ? minBytes : size);
  return wanted === size ? buffer : new ArrayBuffer(wanted);
}
