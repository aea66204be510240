/** Tests uploads of streams to a bucket that keeps its calls. */

import { expect, test, vi } from "vitest";
import { putStream } from "../../../src/group/backups/export-bucket.ts";

const mebibyte = 1024 * 1024;

/** @param chunks their sizes in MiB, or the error of the stream */
function upload(chunks: (number | Error)[], refusedPart = 0) {
  const calls: unknown[] = [];
  const note = (call: unknown) => Promise.resolve(calls.push(call));
  const multipart = {
    uploadPart: (number: number, { length }: Uint8Array) =>
      number === refusedPart ? Promise.reject(new Error("refused")) : note(length / mebibyte),
    complete: () => note("complete"),
    abort: () => note("abort"),
  };
  const bucket = { put: () => note("put"), createMultipartUpload: () => Promise.resolve(multipart) };
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    const next = chunks.shift();
    if (next instanceof Error) throw next;
    if (next === undefined) controller.close();
    else controller.enqueue(new Uint8Array(next * mebibyte));
  };
  const cancel = vi.fn<() => void>();
  const stream = new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
  return { calls, cancel, done: putStream(bucket as never, "key", () => Promise.resolve(stream)) };
}

test.each([
  [[1, 3], ["put"]],
  [
    [2, 3],
    [5, "complete"],
  ],
  [
    [3, 8, 1],
    [5, 5, 2, "complete"],
  ],
])("chunks of %j MiB are stored by %j", async (chunks, expected) => {
  const { calls, done } = upload(chunks);
  await done;
  expect(calls).toEqual(expected);
});

test("a stream that fails aborts the upload, and an upload that fails cancels the stream", async () => {
  const broken = upload([6, new Error("lost")]);
  await expect(broken.done).rejects.toThrow("lost");
  const refused = upload([6, 6, 6], 2);
  await expect(refused.done).rejects.toThrow("refused");
  for (const { calls } of [broken, refused]) expect(calls).toEqual([5, "abort"]);
  expect(refused.cancel).toHaveBeenCalledOnce();
});
