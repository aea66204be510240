/**
 * Limits the calls of an isolate that can be in the queue of one node.
 *
 * When a node is slow or hangs, callers time out and retry, and each retry adds to the queue. The three classes here
 * make them wait in the Worker instead.
 */

import { maxAttemptMs } from "../../../node/protocol/calls.ts";
import { isolate, maxOpenRequests } from "../../../support/memory/memory.ts";
import { ageOf } from "./caller.ts";

/**
 * The most unanswered calls to one node. An object takes about 1,000 requests a second, and the heartbeats of its group
 * wait in the same queue.
 */
export const maxQueuedCalls = 128;
/**
 * While a node is at its limit of unanswered calls, one more call may pass at this interval. The unanswered calls may
 * all be lost, or wait for something at the node, so without a new call no response might ever free a place.
 */
const probeMs = 100;
const callBytes = 8 * 1024;
/** If a node gets no further calls, its unanswered ones stop counting towards the isolate's memory after this time. */
const countedMs = 10_000;
const slotMs = 1;

/**
 * Counts the calls that a node may not have taken from its queue yet. A call that its caller has given up stays in the
 * queue of a slow node, so the retries of many callers would fill its memory.
 *
 * A response shows that the node has taken all earlier calls too, and so frees their places. No call has to release its
 * own place, which a request that the platform has ended could not do.
 */
export class CallWindow {
  /** How many calls have been admitted. */
  sent = 0;
  private taken = 0;
  private sentAtMs = 0;
  private readonly share = isolate.memory().share("queuedCalls");

  /** Whether a further call may be made now. If so, it counts. */
  admit(): boolean {
    const nowMs = Date.now();
    const size = Math.min(maxQueuedCalls, Math.ceil(this.share.rationBytes / callBytes));
    const pauseMs = (probeMs * maxQueuedCalls) / size;
    // Requests and objects of one isolate have different clocks.
    if (this.sent - this.taken >= size && Math.abs(nowMs - this.sentAtMs) < pauseMs) return false;
    this.sent += 1;
    this.sentAtMs = nowMs;
    this.count();
    return true;
  }

  /**
   * Records a response.
   *
   * @param sent the value of `sent` when its call began
   */
  responded(sent: number): void {
    if (sent <= this.taken) return;
    this.taken = sent;
    this.count();
  }

  private count(): void {
    this.share.hold(Math.min(maxQueuedCalls, this.sent - this.taken) * callBytes, countedMs);
  }
}

/**
 * How many calls a leader gets before it has responded. The platform lets a request have six calls open. The call for
 * the leader's status takes a third one, and the search at the other nodes needs the rest.
 */
const maxFirstCalls = 2;
/** Calls that begin within this time fill one or two bundles. */
const togetherMs = 5;
/** After a response, `FirstCalls` does not limit the calls to that node for this long. */
const trustedForMs = 3000;

/**
 * Limits the calls to a leader that has not responded lately. A request may make many calls at once. If the leader
 * hangs, they would take all six calls that the request may have open, and its search for the next leader would queue
 * behind them. The platform does not say which request makes a call. So until the node has responded, further calls of
 * the whole isolate wait, outside of the platform's queue.
 */
export class FirstCalls {
  private respondedAtMs = -Infinity;
  private beganAtMs = -Infinity;
  private count = 0;

  /**
   * Whether a further call may be made now. If so, it counts.
   *
   * @param silentSinceMs see `NodeHealth`. If an earlier call is open, its response is near, and a bundle waits for it
   */
  admit(joinsBundle: boolean, silentSinceMs: number): boolean {
    if (ageOf(this.respondedAtMs) < trustedForMs) return true;
    // The first calls may have ended with their request.
    if (ageOf(this.beganAtMs) >= maxAttemptMs) [this.beganAtMs, this.count] = [Date.now(), 0];
    this.count += 1;
    return this.count <= maxFirstCalls || (joinsBundle && ageOf(Math.min(silentSinceMs, this.beganAtMs)) <= togetherMs);
  }

  responded(): void {
    this.respondedAtMs = Date.now();
  }
}

/** Spaces the requests that no node has admitted, because thousands of timers at once would keep the isolate busy. */
export class RetrySlots {
  private lastAtMs = 0;

  /** Reserves the next slot, and returns how long its request has to wait. */
  nextMs(): number {
    const nowMs = Date.now();
    this.lastAtMs = Math.min(Math.max(this.lastAtMs, nowMs), nowMs + maxOpenRequests * slotMs) + slotMs;
    return this.lastAtMs - nowMs;
  }
}
