/**
 * Makes the reads or the writes of an isolate wait while their leader has more than it can serve.
 *
 * A refusal costs the leader a request, and the leader can't see the requests that wait in the platform's queue. So the
 * isolate limits its open calls, as TCP does with its congestion window: refusals and late answers lower the limit, and
 * prompt answers raise it. The other calls wait here, the earliest deadline first. If any order meets all deadlines,
 * that one does.
 *
 * Calls poll for their turn, because a request must not wait for a promise of another one. A request can end at any
 * `await`, so each place lapses by itself.
 */

import { largeAnswerBytes, maxAttemptMs } from "../../node/protocol/calls.ts";
import { maxOpenRequests } from "../../support/memory/memory.ts";
import { transferMsPerByte } from "./retry-policy.ts";

/** A call that waits, or that has an attempt open. */
export interface QueuedCall {
  readonly timeoutMs: number;
  readonly endMs: number;
  readonly bytes: number;
  /** When it will ask for its turn again. */
  dueMs: number;
  /** When its last attempt began. NaN before the first. */
  sentMs: number;
  /** How many calls were open then, including itself. */
  crowd: number;
}

/**
 * A number is the pause after which the call asks again. `late`: its turn can't come in time. `full`: there is no memory
 * for it. `shed`: it gives way to later calls in a lasting overload.
 */
export type Turn = "now" | number | "late" | "full" | "shed";

/** What a node takes before it knows its own rate. */
const firstLimit = 1000;
/** A limit below 1 is the share of the time in which one call is open. It lets a leader serve more isolates than calls. */
const minLimit = 1 / 16;
/** Silence is no evidence of a queue unless this many calls are open. */
const minCrowd = 3;
/** If an answer takes this much longer than the quickest, a queue is building up, and the limit begins to apply. */
const queuedMs = 400;
/** A request can have this many calls open. Its others time out in a queue of its own. */
const callsOfRequest = 6;
/** So many concurrent calls travel in far fewer bundles. */
const minBundled = 32;
/** An answer is late after this time. It is above the wait that a node allows, and well below `maxAttemptMs`. */
const firstLateMs = 1200;
const cutFactor = 0.7;
/** If this many cuts in a row have not made answers faster, the cause is not a queue. */
const maxCuts = 4;
/** The limit is forgotten after this time with answers and without a waiting call, or after `lastingMs` without either. */
const calmMs = 2000;
/** An open call stops counting after this time, and a waiting one if it is late for its poll by `maxPollMs`. */
const maxOpenMs = 2 * maxAttemptMs;
/** Assumed before the first answer. The pauses of a limit below 1 assume no shorter one. */
const usualRoundMs = 100;
const minPollMs = 8;
const maxPollMs = 1000;
const maxWaitingBytes = 32 * 1024 * 1024;
/** An overload is lasting once calls have waited without a break for this long, and one has missed its deadline. */
export const lastingMs = 10_000;
/** In a lasting overload, a call gives up if one that began this much later has to wait, too. */
const overtakenMs = 1000;

export class LeaderQueue {
  private leader = "";
  private limit = firstLimit;
  private lateMs = firstLateMs;
  /** How long the last served attempt took. */
  private roundMs = usualRoundMs;
  private quickestMs = Number.POSITIVE_INFINITY;
  /** The oldest first. */
  private readonly open = new Set<QueuedCall>();
  /** Sorted by `endMs`. */
  private readonly waiting: QueuedCall[] = [];
  private waitingBytes = 0;
  /** While the limit is below 1, no call begins before this time. */
  private pausedUntilMs = 0;
  /** Attempts that began before this time can't cut the limit: they were sent before the last cut, or before a prompt one. */
  private judgedMs = 0;
  /** Whether a refusal, a timeout or a late answer has lowered the limit. */
  private wasOverloaded = false;
  private cuts = 0;
  private cutRoundMs = 0;
  private crowdedAtMs = 0;
  private answeredAtMs = 0;
  /** When the leader has last answered while calls waited. */
  private loadedAtMs = 0;
  private arrivedAtMs = 0;
  /** These three describe the time since `waiting` was last empty. */
  private waitingSinceMs = 0;
  private newestMs = 0;
  private missedTimeoutMs = 0;

  /** Whether the load explains a late answer. Reports and checks of the leader would then only add to it. */
  get isBusy(): boolean {
    const nowMs = Date.now();
    return nowMs - this.crowdedAtMs <= calmMs && nowMs - this.answeredAtMs < maxAttemptMs;
  }

  /** Whether calls have missed their turn and others still wait, although the leader answers. */
  get isShedding(): boolean {
    return this.missedTimeoutMs > 0 && this.waiting.length > 0 && this.isBusy;
  }

  /** Whether the leader may be silent because the platform has queued many calls. */
  get isCrowded(): boolean {
    return this.open.size >= minCrowd || Date.now() - this.crowdedAtMs <= lastingMs;
  }

  /** Whether bundled calls need not wait. So many share a few requests, and the leader has taken all in time. */
  get passesBundles(): boolean {
    return this.limit >= minBundled && !this.wasOverloaded;
  }

  /** If it returns `now`, the call counts as open until `served`, `refused` or `leave`. */
  ask(place: QueuedCall, leader: string, mayPass: () => boolean): Turn {
    const nowMs = Date.now();
    const isCalm = this.answeredAtMs - this.crowdedAtMs > calmMs || nowMs - this.crowdedAtMs > lastingMs;
    if (leader !== this.leader) this.follow(leader, nowMs);
    else if (this.limit !== firstLimit && isCalm) this.reset();
    const isNew = place.dueMs === 0 && Number.isNaN(place.sentMs);
    // One request can wait for its own six calls, which looks like a queue at the leader. A lone call finds that out.
    const isProbe = isNew && nowMs - this.arrivedAtMs > calmMs / 4 && this.cuts > 0;
    if (isNew) this.arrivedAtMs = nowMs;
    const isFree = this.waiting.length === 0 && this.freeSlots(nowMs) > 0;
    return isFree || isProbe || mayPass() ? this.begin(place, nowMs) : this.wait(place, nowMs);
  }

  /** Records an attempt that the leader has answered. */
  served(place: QueuedCall, answerBytes: number): void {
    const nowMs = Date.now();
    const tookMs = nowMs - place.sentMs;
    // Fewer open calls would not shorten the transfer of a large write.
    const netMs = Math.max(0, tookMs - transferMsPerByte * place.bytes);
    const crowd = Math.max(this.open.size, place.crowd);
    const isCrowded = this.waiting.length > 0 || crowd > 1;
    this.open.delete(place);
    this.answeredAtMs = nowMs;
    if (this.waiting.length > 0) this.loadedAtMs = nowMs;
    this.roundMs = Math.min(tookMs, this.lateMs);
    this.quickestMs = Math.min(this.quickestMs, tookMs);
    // So few calls build no queue, so it is that of many isolates. Even a few calls of each would outlast an attempt.
    const held = crowd < callsOfRequest ? 1 : crowd;
    // On a long route, a large call is that much slower without any queue.
    const hasQueued = tookMs > this.quickestMs + queuedMs && place.bytes + answerBytes < largeAnswerBytes;
    if (isCrowded && this.limit >= firstLimit && hasQueued) this.hold(held);
    if (netMs < this.lateMs) {
      this.judgedMs = Math.max(this.judgedMs, place.sentMs);
      this.cuts = 0;
      // Without a queue, the limit doubles in a round.
      const slack = Math.min(1, (this.lateMs - netMs) / (this.lateMs - Math.min(this.quickestMs, queuedMs)));
      if (this.waiting.length > 0) this.limit += Math.min(1, this.limit) * slack ** 5;
    } else if (isCrowded && place.sentMs > this.judgedMs) this.cut(crowd, netMs, nowMs);
    if (this.limit < 1) this.pause(nowMs);
  }

  /** Records a refusal for overload. No other call takes the place of the refused one. */
  refused(by: "leader" | "platform", place?: QueuedCall): void {
    if (place !== undefined) this.open.delete(place);
    this.hold(this.open.size > 0 ? this.open.size : Math.max(minLimit, Math.min(this.limit, 1) / 2));
    this.wasOverloaded = true;
    if (by === "leader") this.answeredAtMs = this.crowdedAtMs;
    this.cuts = 0;
    if (this.limit < 1) this.pause(this.crowdedAtMs);
  }

  /** Records an attempt without an answer. It may still be in the platform's queue, so it keeps its place. */
  timedOut(place: QueuedCall): void {
    const crowd = Math.max(this.open.size, place.crowd);
    // The attempts at an earlier leader are no longer among the open ones.
    if (!this.open.delete(place) || crowd < minCrowd) return;
    this.hold(Math.max(this.open.size, Math.min(crowd, callsOfRequest)));
    this.wasOverloaded = true;
  }

  /** Called after each pause. If it has ended late, the isolate itself is busy, and the times of answers prove nothing. */
  woke({ dueMs }: QueuedCall): void {
    if (Date.now() - dueMs > queuedMs / 4) this.reset();
  }

  /** Ends a wait or an attempt that says nothing about the load. */
  leave(place: QueuedCall): void {
    if (!this.open.delete(place) && place.dueMs > 0) this.remove(this.waiting.indexOf(place));
  }

  private wait(place: QueuedCall, nowMs: number): Turn {
    this.crowdedAtMs = nowMs;
    while ((this.waiting[0]?.dueMs ?? nowMs) < nowMs - maxPollMs / 4) this.remove(0);
    const known = place.dueMs === 0 ? -1 : this.waiting.indexOf(place);
    const at = known >= 0 ? known : this.insert(place, nowMs);
    const ahead = at - this.freeSlots(nowMs);
    // The answer to a later attempt would not arrive in time, and the outcome of a write would be unknown.
    const spareMs = place.endMs - nowMs - 1.5 * this.roundMs;
    const turn = this.verdict(place, known < 0, ahead < 0, spareMs, nowMs);
    if (turn !== undefined) {
      this.remove(at);
      if (turn === "late") this.missedTimeoutMs = Math.max(this.missedTimeoutMs, place.timeoutMs);
      return turn === "now" ? this.begin(place, nowMs) : turn;
    }
    // The limit can double in a round, so the call returns well before its expected turn.
    const turnMs =
      Math.max(0, this.pausedUntilMs - nowMs) + ((ahead + 0.5) * this.roundMs) / Math.max(1, this.limit) / 2;
    const nextMs = Math.max(minPollMs, turnMs);
    const pauseMs = Math.ceil(Math.min(spareMs, Math.min(nextMs, maxPollMs) * (1 - Math.random() / 2)));
    place.dueMs = nowMs + pauseMs;
    return pauseMs;
  }

  /** Undefined if the call waits on. */
  private verdict(
    place: QueuedCall,
    isJoining: boolean,
    isNext: boolean,
    spareMs: number,
    nowMs: number,
  ): Turn | undefined {
    if (spareMs <= 0) return "late";
    if (isNext) return "now";
    const isFull = this.waiting.length > maxOpenRequests || this.waitingBytes > maxWaitingBytes;
    if (isJoining && isFull) return "full";
    // Calls like this one fail in any order. A backlog of them would only delay the rest, also after the overload.
    const isHopeless = nowMs - this.waitingSinceMs >= lastingMs && place.timeoutMs <= 1.25 * this.missedTimeoutMs;
    return isHopeless && this.newestMs - (place.endMs - place.timeoutMs) >= overtakenMs ? "shed" : undefined;
  }

  private insert(place: QueuedCall, nowMs: number): number {
    if (this.waiting.length === 0) [this.waitingSinceMs, this.newestMs, this.missedTimeoutMs] = [nowMs, 0, 0];
    const at = this.waiting.findLastIndex(({ endMs }) => endMs <= place.endMs) + 1;
    this.waiting.splice(at, 0, place);
    this.waitingBytes += place.bytes;
    this.newestMs = Math.max(this.newestMs, place.endMs - place.timeoutMs);
    return at;
  }

  private remove(at: number): void {
    if (at >= 0) this.waitingBytes -= this.waiting.splice(at, 1)[0]?.bytes ?? 0;
  }

  private begin(place: QueuedCall, nowMs: number): "now" {
    place.sentMs = nowMs;
    place.crowd = this.open.add(place).size;
    return "now";
  }

  private freeSlots(nowMs: number): number {
    const limit = Math.max(1, Math.floor(this.limit));
    if (nowMs < this.pausedUntilMs) return 0;
    if (this.open.size < limit) return limit - this.open.size;
    for (const place of this.open) {
      if (nowMs - place.sentMs < maxOpenMs) break;
      this.open.delete(place);
    }
    return Math.max(0, limit - this.open.size);
  }

  private hold(limit: number): void {
    this.limit = Math.min(this.limit, limit);
    this.crowdedAtMs = Date.now();
  }

  private cut(crowd: number, tookMs: number, nowMs: number): void {
    const isInVain = this.cuts >= maxCuts && tookMs > 0.8 * this.cutRoundMs;
    if (isInVain) [this.lateMs, this.limit] = [2 * tookMs, this.limit / cutFactor ** maxCuts];
    else this.limit = Math.max(minLimit, cutFactor * Math.min(this.limit, crowd));
    this.wasOverloaded = true;
    this.cuts = isInVain ? 0 : this.cuts + 1;
    [this.judgedMs, this.crowdedAtMs, this.cutRoundMs] = [nowMs, nowMs, tookMs];
  }

  private pause(nowMs: number): void {
    this.pausedUntilMs =
      nowMs + Math.min(maxPollMs, Math.max(usualRoundMs, this.roundMs) * (1 / this.limit - 1)) * (0.5 + Math.random());
  }

  /** The load follows a new leader, so the limit stays, unless only the silence of the last one has lowered it. */
  private follow(leader: string, nowMs: number): void {
    if (nowMs - this.loadedAtMs > lastingMs) this.reset();
    this.open.clear();
    [this.leader, this.quickestMs] = [leader, Number.POSITIVE_INFINITY];
  }

  private reset(): void {
    [this.limit, this.lateMs, this.quickestMs] = [firstLimit, firstLateMs, this.roundMs];
    [this.cuts, this.pausedUntilMs, this.wasOverloaded] = [0, 0, false];
  }
}
