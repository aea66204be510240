/** Opens the source of a restore. */

/** The bytes of an export, or a function that returns a new stream of the same bytes each time. */
export type ExportSource = Uint8Array | (() => Response["body"] | Promise<Response["body"]>);

/** The caller has passed an invalid source, so another attempt would fail too. */
export class WrongSource extends TypeError {}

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
