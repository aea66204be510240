/** Keeps exports in R2, whose `put` takes no stream of unknown length. */

import { concatenate } from "../../support/bytes/records.ts";
import { bucketAttempts, isLocked, retryBucket } from "../../support/platform/bucket-calls.ts";

type Reader = ReadableStreamDefaultReader<Uint8Array>;

/** All parts but the last must have one size of at least 5 MiB, and there can be 10,000 (R2 docs, 2026-12). */
const partBytes = 5 * 1024 * 1024;

/** The key keeps its former content until the stream is complete. Throws the errors of R2, because the bucket may be the caller's own. */
export async function putStream(
  bucket: R2Bucket,
  key: string,
  open: () => Promise<ReadableStream<Uint8Array>>,
): Promise<R2Object> {
  requireBucket(bucket, key);
  const send = <Result>(call: () => Promise<Result>): Promise<Result> => retryBucket(call, bucketAttempts.large);
  const tag = crypto.randomUUID();
  const options = { customMetadata: { tag } };
  let upload: R2MultipartUpload | undefined;
  const parts: R2UploadedPart[] = [];
  try {
    for await (const part of inParts(await open())) {
      // One billed operation instead of three.
      if (upload === undefined && part.length < partBytes) return await send(() => bucket.put(key, part, options));
      const begun = (upload ??= await send(() => bucket.createMultipartUpload(key, options)));
      parts.push(await send(() => begun.uploadPart(parts.length + 1, part)));
    }
    return await send(() => upload?.complete(parts) ?? bucket.put(key, null, options));
  } catch (error) {
    if (upload === undefined && !isLocked(error)) throw error;
    // If an attempt has stored the key and its response is lost, the next one finds no upload, or meets a bucket lock.
    const stored = await retryBucket(() => bucket.head(key)).catch(() => null);
    if (stored?.customMetadata?.["tag"] === tag) return stored;
    // R2 also aborts it after a week.
    await upload?.abort().catch(() => undefined);
    throw error;
  }
}

/** A download that breaks continues where it has stopped. */
export async function getStream(bucket: R2Bucket, key: string): Promise<ReadableStream<Uint8Array>> {
  requireBucket(bucket, key);
  const found = await retryBucket(() => bucket.get(key));
  if (found === null) throw new Error(`The bucket has no export with the key ${JSON.stringify(key)}.`);
  const { etag, size } = found;
  let reader: Reader | null = (found.body as ReadableStream<Uint8Array>).getReader();
  let offset = 0;
  const reopen = async (): Promise<Reader> => {
    const rest = await bucket.get(key, { range: { offset } });
    if (rest?.etag === etag) return (rest.body as ReadableStream<Uint8Array>).getReader();
    await rest?.body.cancel();
    throw new Error(`The export with the key ${JSON.stringify(key)} was replaced or deleted during its download.`);
  };
  const read = async (): Promise<Uint8Array | undefined> => {
    // R2 refuses an empty range.
    if (reader === null && offset === size) return undefined;
    reader ??= await reopen();
    try {
      return (await reader.read()).value;
    } catch (error) {
      reader = null;
      throw error;
    }
  };
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const chunk = await retryBucket(read, bucketAttempts.large);
    if (chunk === undefined) return controller.close();
    offset += chunk.length;
    controller.enqueue(chunk);
  };
  return new ReadableStream({ pull, cancel: () => reader?.cancel() }, { highWaterMark: 0 });
}

function requireBucket(bucket: unknown, key: unknown): void {
  if ("createMultipartUpload" in Object(bucket) && typeof key === "string") return;
  throw new TypeError("exportTo() and restoreFrom() take the binding of an R2 bucket and a key.");
}

async function* inParts(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  let [pieces, bytes]: [Uint8Array[], number] = [[], 0];
  for await (let chunk of chunks) {
    while (bytes + chunk.length >= partBytes) {
      const part = concatenate([...pieces, chunk.subarray(0, partBytes - bytes)]);
      [chunk, pieces, bytes] = [chunk.subarray(partBytes - bytes), [], 0];
      yield part;
    }
    pieces.push(chunk);
    bytes += chunk.length;
  }
  if (bytes > 0) yield concatenate(pieces);
}
