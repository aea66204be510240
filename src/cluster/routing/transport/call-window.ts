/** Limits the calls of an isolate that can be in the queue of one node. */

import { maxAttemptMs } from "../../../protocol/calls.ts";
import { isolate, maxOpenRequests } from "../../../support/memory.ts";
import { ageOf } from "./caller.ts";

/** An object takes about 1,000 requests a second, and the heartbeats of its group wait in the same queue. */
export const maxQueuedCalls = 128;
/** A full window lets one call pass after so long. Its calls may all be lost, or wait for something at the node. */
const probeMs = 100;
const callBytes = 8 * 1024;
/** The calls to a node that gets no further ones count for so long. */
const countedMs = 10_000;
const slotMs = 1;

/**
 * A call that its caller has given up stays in the queue of a slow node, so the repetitions of a crowd would fill its memory. A
 * response shows that the node has taken all earlier calls too. So nothing has to be released by a request that the platform has ended.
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

  /** @param sent its value when the call began that has now got a response */
  responded(sent: number): void {
    if (sent <= this.taken) return;
    this.taken = sent;
    this.count();
  }

  private count(): void {
    this.share.hold(Math.min(maxQueuedCalls, this.sent - this.taken) * callBytes, countedMs);
  }
}

/** A node gets so many calls before it has responded. Its status takes one more of the six, and the other nodes need the rest. */
const maxFirstCalls = 2;
/** Calls that begin within this time fill one or two bundles. */
const togetherMs = 5;
/** For so long after a response, a node gets any number of calls. */
const trustedForMs = 3000;

/**
 * A request may make many calls at once. If the leader hangs, they would take all of its six, and its search for the next leader
 * would queue behind them. The platform does not say which request makes a call. So until the node has responded, further
 * calls of the whole isolate wait, outside of the platform's queue.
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

  /** How long the next one waits. */
  nextMs(): number {
    const nowMs = Date.now();
    this.lastAtMs = Math.min(Math.max(this.lastAtMs, nowMs), nowMs + maxOpenRequests * slotMs) + slotMs;
    return this.lastAtMs - nowMs;
  }
}
