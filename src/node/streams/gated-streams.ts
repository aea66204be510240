/**
 * Opens streamed responses whose chunks leave only when the writes before them are durable.
 *
 * The driver relies on the output gate, and responds without waiting for the disk. For the chunks of a response that is
 * already under way, this class gives the same guarantee with `storage.sync()`.
 */

export interface ChunkWriter extends Pick<WritableStreamDefaultWriter<Uint8Array>, "abort" | "close" | "closed"> {
  /** Resolves when the reader has taken the chunk. */
  write(chunk: Uint8Array): Promise<void>;
}

/**
 * The output gate delays the start of a response. The platform does not promise that for its later chunks, and some of
 * its streams pass the gate. A leader counts its own copy of an entry towards the majority before it is stored, so such
 * a chunk could acknowledge a write that is then lost.
 */
export class GatedStreams {
  private readonly storage: Pick<DurableObjectStorage, "sync">;
  /** The `sync` that has yet to begin. One serves all chunks of a turn. */
  private nextSync: Promise<void> | null = null;

  constructor(storage: Pick<DurableObjectStorage, "sync">) {
    this.storage = storage;
  }

  open(): { readonly readable: ReadableStream; readonly writer: ChunkWriter } {
    const { readable, writable } = new IdentityTransformStream();
    const writer = writable.getWriter();
    // Each chunk also waits for the `sync` of those before it, which keeps their order.
    let confirmed = Promise.resolve();
    const fail = (reason: unknown): never => {
      writer.abort(reason).catch(() => undefined);
      throw reason;
    };
    const write = (chunk: Uint8Array): Promise<void> => {
      confirmed = Promise.all([confirmed, this.sync()]).then(() => undefined, fail);
      return confirmed.then(() => writer.write(chunk));
    };
    const close = (): Promise<void> => confirmed.then(() => writer.close());
    return { readable, writer: { write, close, abort: (reason) => writer.abort(reason), closed: writer.closed } };
  }

  private sync(): Promise<void> {
    return (this.nextSync ??= Promise.resolve().then(() => {
      this.nextSync = null;
      return this.storage.sync();
    }));
  }
}
