/**
 * Holds back what a class sends within a call that has already left: the chunks of an upload, and the results of
 * callbacks.
 *
 * Nothing may leave a class from `replicate()` before its earlier writes are committed, so its calls wait at the output
 * gate. But a call can carry a stream or a callback, through which the class sends more later. Suppose that it writes a
 * row, and then feeds a chunk about that row into a running upload. That chunk must wait too. So such arguments are
 * replaced with gated ones.
 */

import { type Gates, presentInstance, unlessDropped, whenReleased } from "./gates.ts";
import { keepContext } from "./late-code.ts";

type Entry = <Result>(work: () => Promise<Result>) => Promise<Result>;

/**
 * The sides of transform streams whose length is unknown. They can be byte streams like the runtime's bodies, but the
 * class feeds them, so they are gated.
 */
export const transformed = new WeakSet<object>();

/**
 * Returns a stream whose chunks and end each wait for the writes before them. A body from the runtime stays as it is:
 * the class does not feed it, and R2 needs the length that only the original knows.
 *
 * @param isLent whether the stream goes to a caller's callback. A callback needs no length, so a class's own byte
 * stream is gated too
 */
export function gatedUpload(gates: Gates, stream: ReadableStream, isLent = false): ReadableStream {
  if (stream.locked || (!isLent && !isFed(stream))) return stream;
  const [instance, inContext, reader] = [presentInstance(), keepContext(), stream.getReader()];
  const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
    const next = await reader.read();
    await whenReleased(gates, () => undefined, true);
    if (next.done) controller.close();
    else controller.enqueue(next.value);
  };
  return new ReadableStream(
    {
      pull: (controller) => unlessDropped(instance, () => inContext(() => pull(controller))),
      cancel: (reason) => inContext(() => reader.cancel(reason)),
    },
    { highWaterMark: 0 },
  );
}

export function gatedRequest(gates: Gates, request: Request, isLent = false): Request {
  const body = request.body && gatedUpload(gates, request.body, isLent);
  return body === request.body ? request : new Request(request, { method: request.method, body });
}

export function withGatedBody(gates: Gates, message: Request | Response, isLent: boolean): Request | Response {
  if (message instanceof Request) return gatedRequest(gates, message, isLent);
  const body = message.body && gatedUpload(gates, message.body, isLent);
  return body === message.body ? message : new Response(body, message);
}

/** Whether code of this isolate is known to supply the chunks of this unlocked stream. */
export function isFed(stream: ReadableStream): boolean {
  return !isOfBytes(stream) || transformed.has(stream);
}

/** All bodies from the runtime are byte streams, and only those have such a reader (Streams standard, 4.2.4). */
function isOfBytes(stream: ReadableStream): boolean {
  try {
    stream.getReader({ mode: "byob" }).releaseLock();
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns a function that runs a callback of the present instance as a new segment. The callback's result or error is
 * held back until its writes have committed.
 */
export function gatedEntry(gates: Gates, calledBack: () => void): Entry {
  const [instance, inContext] = [presentInstance(), keepContext()];
  const inSegment: Entry = async (work) => {
    calledBack();
    await gates.nextSegment();
    try {
      return await work();
    } finally {
      await whenReleased(gates, () => undefined);
    }
  };
  return (work) => unlessDropped(instance, () => inContext(() => inSegment(work)));
}

/**
 * Wraps a writable stream of the class, so that its close, abort and errors wait for the commit. A chunk does not wait,
 * because RPC confirms a write to the writer before the chunk arrives.
 */
export function gatedSink(stream: WritableStream, enter: Entry): WritableStream {
  const [inContext, writer] = [keepContext(), stream.getWriter()];
  return new WritableStream({
    write: (chunk) =>
      inContext(() => writer.write(chunk)).catch((error: unknown) => enter(() => Promise.reject(error as Error))),
    close: () => enter(() => writer.close()),
    abort: (reason) => enter(() => writer.abort(reason)),
  });
}
