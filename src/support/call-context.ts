/** Tells requests of a Worker and Durable Objects apart, for which the platform has no API. */

/** Whether an empty text waits in the queue of a stream like any other write. Undefined until a call has tried it. */
let isQueued: boolean | undefined;

/** An object, so that a simulator can replace its functions. */
export const callContext = {
  /**
   * In an object each write to a stream waits for the output gate, and so for a later event. In a Worker one without bytes ends at
   * once (seen in workerd, 2026-12). In a runtime that skips or refuses such a write, or always delays it, each caller may be an object.
   */
  async mayBeObject(): Promise<boolean> {
    if (!(await succeedsAtOnce(writerOf(new IdentityTransformStream()).write("")))) return true;
    isQueued ??= await queuesEmptyText();
    return !isQueued;
  },

  /**
   * Returns a test whether later code runs in the same request or object as the present code. The state of a WebSocket throws in
   * any other (seen in workerd, 2026-12). In a runtime where it does not, all callers count as one.
   */
  remember(): () => boolean {
    const socket = "WebSocketPair" in globalThis ? new WebSocketPair()[0] : undefined;
    return () => {
      try {
        return socket === undefined || Number.isInteger(socket.readyState);
      } catch {
        return false;
      }
    };
  },
};

/** Marks the `KeepAlive` of a caller that may be either. */
export const fromAnyContext = { mayBeObject: (): Promise<boolean> => callContext.mayBeObject() };

async function queuesEmptyText(): Promise<boolean> {
  const stream = new IdentityTransformStream();
  const writer = writerOf(stream);
  writer.write(".").catch(() => undefined);
  const isSkipped = await succeedsAtOnce(writer.write(""));
  stream.readable
    .getReader()
    .read()
    .catch(() => undefined);
  return !isSkipped;
}

function writerOf({ writable }: { readonly writable: WritableStream<unknown> }): WritableStreamDefaultWriter<unknown> {
  return writable.getWriter();
}

async function succeedsAtOnce(write: Promise<void>): Promise<boolean> {
  const state = { isDone: false };
  write.then(
    () => (state.isDone = true),
    () => undefined,
  );
  for (let microtasks = 0; microtasks < 5 && !state.isDone; microtasks += 1) await Promise.resolve();
  return state.isDone;
}
