/** Reads the rest of a refused body, while the isolate has memory to wait for it. */

import { isolate, requestBytesFor } from "../../../support/memory/memory.ts";

/** Cloudflare accepts no larger body, on any plan. */
const maxDiscardedBytes = 500_000_000;

/**
 * Reads and drops the body of a refused request. Otherwise the connection closes while the client still sends, and
 * Node's `fetch` reports the closed connection instead of the response.
 *
 * Two kinds of body are left unread, because their client may be waiting for the response. Without a `Content-Length`,
 * it may wait before it sends more. With `Expect`, it may wait before it sends anything.
 */
export async function discardBody(request: Request): Promise<void> {
  const { headers, body, bodyUsed } = request;
  const length = Number(headers.get("content-length") ?? 0);
  if (body === null || bodyUsed || length < 1 || length > maxDiscardedBytes || headers.has("expect")) return;
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  const readAll = async (): Promise<void> => {
    while (!(await reader.read()).done);
  };
  await whileDiscarding(request, readAll);
}

/**
 * Only after this time does a request reserve memory from the isolate's budget for its wait. Most bodies arrive sooner.
 */
const maxUncountedMs = 500;

/** Ends without an error if the client leaves, or if there is no memory to wait for it. */
async function whileDiscarding({ url }: Request, readAll: () => Promise<void>): Promise<void> {
  const [share, bytes] = [isolate.memory().share("refusedBodies"), requestBytesFor(url)];
  const { promise: ended, resolve: end } = Promise.withResolvers<void>();
  const timer = setTimeout(() => (share.fits(bytes) ? share.holdBeyond(0, bytes) : end()), maxUncountedMs);
  readAll().then(end, () => end());
  await ended;
  clearTimeout(timer);
  share.release();
}
