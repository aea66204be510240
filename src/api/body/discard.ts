/** Counts a request while its body arrives, which can take longer than its timeout. */

import { ApiError } from "../../cluster/errors.ts";
import { isolate, requestBytesFor, type Share } from "../../support/memory.ts";
import { maxLagMs, memoryOf, outOfMemory } from "./request-memory.ts";

/** The usual size of a request covers such a buffer. */
const freeBytes = 1024;

/**
 * Throws `overloaded` if too many bodies are arriving, or if this one is late and too many others are.
 *
 * @param bufferBytes what `read` holds before it takes memory itself
 */
export function whileArriving<Value>(
  request: Request,
  bufferBytes: number,
  read: () => Promise<Value>,
  patienceMs = Math.max(memoryOf(request).waitMs, maxLagMs),
): Promise<Value> {
  const [budget, memory] = [isolate.memory(), memoryOf(request)];
  const slot = bufferBytes > freeBytes ? budget.requests.enter(bufferBytes) : undefined;
  if (slot === null) return Promise.reject(outOfMemory());
  const { promise, resolve, reject } = Promise.withResolvers<Value>();
  let late: Share | undefined;
  const timer = setTimeout(() => {
    const bytes = requestBytesFor(request.url) + bufferBytes;
    slot?.release();
    late = budget.share("lateBodies");
    if (late.fits(bytes)) late.holdBeyond(0, bytes);
    else reject(new ApiError("overloaded", "The body is arriving too slowly, and so are many others."));
  }, patienceMs);
  const end = (): void => {
    clearTimeout(timer);
    slot?.release();
    // The rest of a refused body may have taken memory after the response.
    if (late?.bytes === 0) memory.releaseBody();
    late?.release();
  };
  read().finally(end).then(resolve, reject);
  return promise;
}

/** A refused request has no slot, so its body is late after this time. */
const maxUncountedMs = 500;

/** The same for the rest of a refused body. Ends without an error if its client leaves, or if there is no memory to wait for it. */
export async function whileDiscarding(request: Request, readAll: () => Promise<void>): Promise<void> {
  await whileArriving(request, 0, readAll, maxUncountedMs).catch(() => undefined);
}
