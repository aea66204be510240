/** Limits the calls of an isolate that can be in the queue of one node. */

/** An object takes about 1,000 requests a second, and the heartbeats of its group wait in the same queue. */
export const maxQueuedCalls = 128;
/** A full window lets one call pass after so long. Its calls may all be lost, or wait for something at the node. */
const probeMs = 100;

/**
 * A call that its caller has given up stays in the queue of a slow node, so the repetitions of a crowd would fill its memory. A
 * response shows that the node has taken all earlier calls too. So nothing has to be released by a request that the platform has ended.
 */
export class CallWindow {
  /** How many calls have been admitted. */
  sent = 0;
  private taken = 0;
  private sentAtMs = 0;

  /** Whether a further call may be made now. If so, it counts. */
  admit(): boolean {
    const nowMs = Date.now();
    // Requests and objects of one isolate have different clocks.
    if (this.sent - this.taken >= maxQueuedCalls && Math.abs(nowMs - this.sentAtMs) < probeMs) return false;
    this.sent += 1;
    this.sentAtMs = nowMs;
    return true;
  }

  /** @param sent its value when the call began that has now got a response */
  responded(sent: number): void {
    this.taken = Math.max(this.taken, sent);
  }
}
