/**
 * Finds the data center of this isolate's objects, which Cloudflare reveals only to a request for `/cdn-cgi/trace`.
 *
 * A node's status shows where the node really runs, which can differ from its location hint. If `RAFT_TRACE_URL` is
 * set, the isolate asks when a status is first requested, and keeps the answer. After a failure it waits a minute
 * before it asks again.
 */

import { awaitUpTo, withTimeout } from "../../support/time/time.ts";

/**
 * How long the status waits. The data center responds to that request itself, so it is usually fast. A later response
 * is kept for the next status.
 */
const patienceMs = 250;
const timeoutMs = 2000;
const retryMs = 60_000;

export class DataCenter {
  /** The code of the nearest airport, such as `AMS`. */
  name: string | undefined;
  private nextTryMs = 0;

  get isDue(): boolean {
    return this.name === undefined && Date.now() >= this.nextTryMs;
  }

  /** Never throws. */
  async find(traceUrl: string): Promise<void> {
    this.nextTryMs = Date.now() + retryMs;
    const ask = async (signal: AbortSignal): Promise<void> => {
      const response = await fetch(traceUrl, { signal });
      this.name = /^colo=(\w{1,8})$/m.exec(await response.text())?.[1];
    };
    // After an error the status has no data center.
    await awaitUpTo(withTimeout(timeoutMs, ask), patienceMs).catch(() => undefined);
  }
}

export const dataCenter = new DataCenter();
