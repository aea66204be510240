/** Measures the memory of an isolate through V8's inspector. */

import { once } from "node:events";

interface Reply {
  readonly id?: number;
  readonly result?: { readonly usedSize: number; readonly backingStorageSize: number };
}

/** Returns a function that measures the heap and the array buffers after a full collection. It needs a busy isolate. */
export async function heapMeter(inspectorUrl: URL): Promise<() => Promise<number>> {
  const socket = new WebSocket(inspectorUrl.href);
  await once(socket, "open");
  const waiting = new Map<number | undefined, (reply: Reply) => void>();
  socket.addEventListener("message", ({ data }) => {
    const reply = JSON.parse(String(data)) as Reply;
    waiting.get(reply.id)?.(reply);
  });
  const call = (method: string): Promise<Reply> =>
    new Promise((resolve) => {
      const id = waiting.size;
      waiting.set(id, resolve);
      socket.send(JSON.stringify({ id, method }));
    });
  const measure = async (): Promise<number> => {
    await call("HeapProfiler.collectGarbage");
    const { result } = await call("Runtime.getHeapUsage");
    if (result === undefined) throw new Error("the inspector does not report the size of the heap");
    return result.usedSize + result.backingStorageSize;
  };
  // The isolate makes new garbage between the two calls.
  return async () => Math.min(await measure(), await measure(), await measure());
}
