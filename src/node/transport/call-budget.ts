/**
 * Shares the calls that an object may make at once between its peers and its other work.
 *
 * The platform lets an object wait for six responses at a time, and queues further calls. Suppose that two of a
 * leader's peers hang. After a few heartbeats, the calls to them would occupy all six slots, the healthy peers would
 * hear nothing, and the leader would be deposed. So a node's calls ask this budget for a slot first.
 *
 * A call of the protocol carries Raft's messages to a peer. A callee is silent if it did not respond to its last call.
 * An inquiry is one of the calls with which a class's code searches for the leader of any group. It gives way, which
 * ends it early, if it is late and another call needs its slot. An effect is a call that a replicated class makes after
 * a commit.
 *
 * Some faults remain. A lost call is replaced at most once in 10 s for each peer, so a second loss in that time can
 * cost an election. So can a lost large call, or a dozen members that begin to hang at once. A node without a majority
 * can need 10 s to notice that a voter has stopped hanging.
 */

import { internalHeader, objectName } from "../protocol/calls.ts";
import { monitorObject } from "../protocol/monitor.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";

/** The platform lets six calls of an object wait for their responses, and queues all further ones (Durable Objects docs, "Limits"). */
const maxCalls = 6;
/** The most calls to silent peers, as long as half of the peers respond. */
const maxSilentCalls = 2;
/**
 * The slots that calls outside of the protocol may always use, even in a group whose peers could use all six. That is
 * one for an effect, and one for a command that the object sends to itself.
 */
const minOtherCalls = 2;
const maxRemembered = 256;
const monitorName = objectName(monitorObject.group, monitorObject.node);
/**
 * The shortest time between two aborts of overdue calls to one peer. The aborted call may only have been slow, so its
 * repetition must get its whole time. This is the longest timeout of a call.
 */
const replaceEveryMs = 10_000;
/**
 * How long an inquiry may run before it has to give way. It is a round trip around the world, and grows while responses
 * are slower.
 */
const inquiryMs = { min: 400, max: 2500 } as const;
/**
 * A call is usually overdue after `stallMs`. One of `min` bytes or more gets another `stallMs` for each `perStall`
 * bytes, up to `max`. That is about a second for a megabyte between regions.
 */
export const largeCallBytes = { min: 64 * 1024, perStall: 1_250_000, max: 5_000_000 } as const;

/** `silent`: the caller has given up. Any response or error is `answered`. */
export type CallEnd = "answered" | "silent";

export interface BudgetedCall {
  /** The name of the called object. Empty for any other service. */
  readonly callee: string;
  /** Present for a call of the protocol. Makes the call fail, because its slot is needed. */
  readonly abort?: () => void;
  /** Present for an inquiry (`internalHeader.inquiry`). Ends the inquiry early, because its slot is needed. */
  readonly giveWay?: (() => void) | undefined;
  /** The length of its body, if that can be long. */
  readonly bytes?: number;
  /** Makes the call. */
  start(): void;
}

interface RunningCall {
  readonly startedMs: number;
  /**
   * Whether a timeout of this call does not show that the callee is silent, because a later call was answered or has
   * taken its slot.
   */
  isSuperseded: boolean;
}

/**
 * In the platform's queue, calls to silent peers would delay all others. So an object uses this queue instead. It
 * reserves one slot for each peer that responds. The other slots go to:
 *
 * - effects, and commands that the object sends to itself
 * - silent peers, in rotation and with one call each: two at a time, or more if most peers are silent
 * - further calls to a responding peer, which keep a long connection busy. A peer with an overdue call gets at most
 *   half of all slots.
 *
 * With more than four peers, too few slots are left, so the first two kinds alternate with the responding peers. Calls
 * to peers that have just stopped responding can then occupy all slots. If a responding peer waits for too long, the
 * budget aborts the oldest of these calls.
 *
 * A lost call looks like a call to a peer that has just begun to hang. If no further slot is left for such a peer, its
 * next messages take the slot of the overdue call.
 *
 * A search for the leader of a group asks more nodes than there are slots. So the inquiries to nodes that may hang come
 * last, and a late inquiry gives way to the next call.
 */
export class CallBudget {
  private peers: readonly string[] = [];
  private stallMs = 0;
  private readonly running = new Map<BudgetedCall, RunningCall>();
  private waiting: BudgetedCall[] = [];
  /** The callees that did not respond to their last call, each with a number that is higher for a later failure. */
  private readonly silent = new BoundedMap<string, number>(maxRemembered);
  /**
   * The node ids of the silent callees, such as `n2`. Nodes with the same id in different groups are usually in one
   * region, so an inquiry to any of them will probably hang too.
   */
  private readonly silentIds = new BoundedMap<string, true>(maxRemembered);
  /** When each callee has last answered an inquiry. */
  private readonly heardMs = new BoundedMap<string, number>(maxRemembered);
  private failures = 0;
  private readonly replacedMs = new BoundedMap<string, number>(maxRemembered);
  private readonly reclaimedMs = new BoundedMap<string, number>(maxRemembered);
  private readonly limited = new WeakMap<DurableObjectNamespace, DurableObjectNamespace>();
  private stallTimer: ReturnType<typeof setTimeout> | null = null;
  /** How long an inquiry may run at present before it has to give way. It stays within the bounds of `inquiryMs`. */
  private patienceMs: number = inquiryMs.min;
  private inquiryTimer: ReturnType<typeof setTimeout> | null = null;
  private surplusTimer: ReturnType<typeof setTimeout> | null = null;
  private readonly ownName: string | undefined;
  private readonly ownCalls = new Set<AbortController>();

  /** @param ownName the name of the calling object */
  constructor(ownName?: string) {
    this.ownName = ownName;
  }

  /**
   * @param peers the names of their objects
   * @param stallMs how long a responding peer may wait while no call ends
   */
  configure(peers: readonly string[], stallMs: number): void {
    this.peers = peers;
    this.stallMs = stallMs;
    this.startWaiting();
  }

  /** How many effects may be under way. They leave one call for the command that reports them. */
  get maxEffects(): number {
    return this.maxOtherCalls - 1;
  }

  /** Whether calls to this peer wait for a slot, and none that is under way has left since this time. */
  delays(peer: string, sinceMs: number): boolean {
    const hasLeft = [...this.running].some(([{ callee }, { startedMs }]) => callee === peer && startedMs >= sinceMs);
    return !hasLeft && this.waiting.some(({ callee }) => callee === peer);
  }

  /** Returns whether a further call of the protocol to this peer can start. Aborts its newest one for that, if it is overdue. */
  claimCapacityFor(peer: string): boolean {
    if (this.mayStart({ callee: peer, abort: ignore, start: ignore })) return true;
    if (!this.responds(peer)) return false;
    // A peer that has begun to hang can hold all spare slots. The next messages get this one.
    this.furtherCalls.findLast((call) => call.callee !== peer && this.seemsLost(call))?.abort?.();
    return this.abortOverdue(peer, this.replacedMs);
  }

  /**
   * Aborts an overdue call to a peer that is needed for a majority, and returns whether it did. The peer may have stopped hanging
   * since that call was lost. So this also applies to a silent peer, and soon after `claimCapacityFor` has replaced a call.
   */
  reclaimCapacityFor(peer: string): boolean {
    return this.abortOverdue(peer, this.reclaimedMs);
  }

  /** Starts a call of the protocol before it returns, if a slot is free. `end` must follow in any case. */
  add(call: BudgetedCall): void {
    this.waiting.push(call);
    // A search for a leader calls all nodes at once. The budget chooses when it has seen them all.
    if (call.abort === undefined) queueMicrotask(() => this.startWaiting());
    else this.startWaiting();
  }

  /** Called when a call has ended, or its caller no longer waits for its start. */
  end(call: BudgetedCall, how: CallEnd): void {
    if (this.running.has(call)) {
      this.observe(call, how);
      this.running.delete(call);
      if (this.stallTimer !== null) clearTimeout(this.stallTimer);
      this.stallTimer = null;
    } else {
      this.waiting = this.waiting.filter((other) => other !== call);
    }
    if (this.waiting.length > 0) this.startWaiting();
  }

  /** Makes a call that is not part of the protocol when a slot is free. Rejects with the signal's reason if that comes first. */
  async run<Result>(
    callee: string,
    make: () => Promise<Result>,
    signal?: AbortSignal | null,
    giveWay?: () => void,
  ): Promise<Result> {
    signal?.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const call = { callee, giveWay, start: resolve };
    const giveUp = (): void => reject(signal?.reason);
    signal?.addEventListener("abort", giveUp);
    const addedMs = Date.now();
    this.add(call);
    try {
      await promise;
      signal?.throwIfAborted();
      return await make();
    } finally {
      signal?.removeEventListener("abort", giveUp);
      // A call that has spent most of its time in this queue, or has given way early, does not show that its callee is silent.
      const progress = this.running.get(call);
      if (progress !== undefined) {
        const neededMs = giveWay === undefined ? progress.startedMs - addedMs : this.patienceMs;
        progress.isSuperseded ||= Date.now() - progress.startedMs < neededMs;
        if (giveWay !== undefined && signal?.aborted !== true) this.adaptPatience(Date.now() - progress.startedMs);
      }
      this.end(call, signal?.aborted === true ? "silent" : "answered");
    }
  }

  /** Returns a namespace whose calls of `fetch` take slots of this budget. It has only `getByName` and `jurisdiction`. */
  limit(namespace: DurableObjectNamespace): DurableObjectNamespace {
    const getByName = (name: string, options?: DurableObjectNamespaceGetDurableObjectOptions): object => ({
      fetch: (input: RequestInfo, given?: RequestInit) => {
        const isInquiry = name !== this.ownName && internalHeader.inquiry in (given?.headers ?? {});
        const [init, giveWay] = isInquiry ? asInquiry(given) : [given];
        const send = (sent = init): Promise<Response> => namespace.getByName(name, options).fetch(input, sent);
        return this.run(name, name === this.ownName ? () => this.callItself(send, init) : send, init?.signal, giveWay);
      },
    });
    const jurisdiction = (name: DurableObjectJurisdiction): object => this.limit(namespace.jurisdiction(name));
    // A client knows the leaders by their namespace, so each one is wrapped once.
    const limited = this.limited.get(namespace) ?? ({ getByName, jurisdiction } as DurableObjectNamespace);
    this.limited.set(namespace, limited).set(limited, limited);
    return limited;
  }

  /**
   * Cancels the calls of the object to itself, and must come before `ctx.abort`. If such a call returns just after that, the whole
   * process of workerd ends with "Promise callback destroyed itself" (seen in 1.20261023 and 1.20261211).
   */
  cancelNestedCalls(): void {
    for (const call of this.ownCalls) call.abort();
  }

  private async callItself(send: (init: RequestInit) => Promise<Response>, init: RequestInit = {}): Promise<Response> {
    const call = new AbortController();
    this.ownCalls.add(call);
    try {
      return await send(withSignal(init, call.signal));
    } finally {
      this.ownCalls.delete(call);
    }
  }

  private get maxOtherCalls(): number {
    return Math.max(minOtherCalls, maxCalls - this.peers.length);
  }

  /** @param lastMs when a call to each peer was last aborted for the same reason */
  private abortOverdue(peer: string, lastMs: BoundedMap<string, number>): boolean {
    const calls = [...this.running].filter(([{ callee, abort }]) => callee === peer && abort !== undefined);
    const nowMs = Date.now();
    const [newest] = calls.at(-1) ?? [];
    if (newest === undefined || !this.isOverdue(newest)) return false;
    if (nowMs < (lastMs.get(peer) ?? -Infinity) + replaceEveryMs) return false;
    lastMs.set(peer, nowMs);
    this.replacedMs.set(peer, nowMs);
    // The next call counts as the first to a responding peer, so no other takes the slot.
    this.silent.delete(peer);
    for (const [, progress] of calls) progress.isSuperseded = true;
    newest.abort?.();
    return true;
  }

  private observe(call: BudgetedCall, how: CallEnd): void {
    if (how === "answered") {
      this.silent.delete(call.callee);
      if (call.giveWay !== undefined) this.heardMs.set(call.callee, Date.now());
      this.silentIds.delete(idOf(call.callee));
      for (const [earlier, progress] of this.running) {
        if (earlier === call) break;
        progress.isSuperseded ||= earlier.callee === call.callee && !this.mayBeSending(earlier);
      }
    } else if (this.running.get(call)?.isSuperseded === false) {
      this.silent.set(call.callee, (this.failures += 1));
      this.silentIds.set(idOf(call.callee), true);
    }
  }

  private responds(callee: string): boolean {
    return !this.silent.has(callee);
  }

  private startWaiting(): void {
    for (let next = this.takeNext(); next !== undefined; next = this.takeNext()) {
      this.running.set(next, { startedMs: Date.now(), isSuperseded: false });
      next.start();
    }
    if (this.waiting.some((call) => this.isFirst(call))) this.stallTimer ??= setTimeout(this.stalled, this.stallMs);
    if (this.waiting.some(({ abort, callee }) => abort === undefined && !this.mayHang(callee))) this.abortSurplus();
    this.endLateInquiry();
  }

  private adaptPatience(answeredAfterMs: number): void {
    const wantedMs = Math.ceil(Math.max(inquiryMs.min, this.patienceMs / 2, 1.5 * answeredAfterMs));
    this.patienceMs = Math.min(inquiryMs.max, wantedMs);
  }

  /**
   * Ends the newest inquiry if it is late and another call is waiting. The older ones continue, in case their nodes are
   * only slow.
   */
  private endLateInquiry(): void {
    const waiting = this.waiting.filter(({ abort, callee }) => abort === undefined && !this.mayHang(callee));
    if (waiting.length === 0) return;
    const isUrgent = waiting.some((call) => !this.isInDoubt(call));
    const running = [...this.running].filter(([{ giveWay }]) => giveWay !== undefined);
    const newest = running.pop();
    if (newest === undefined || (running.length === 0 && !isUrgent)) return;
    const isSpare = running.length > 0 && [...running, newest].every(([call]) => this.isInDoubt(call));
    const leftMs = newest[1].startedMs + this.patienceMs - Date.now();
    if (leftMs <= 0 || (isUrgent && isSpare)) return newest[0].giveWay?.();
    this.inquiryTimer ??= setTimeout(() => {
      this.inquiryTimer = null;
      this.endLateInquiry();
    }, leftMs);
  }

  /** Whether it is an inquiry that will probably hang. */
  private isInDoubt({ callee, giveWay }: BudgetedCall): boolean {
    return giveWay !== undefined && (!this.responds(callee) || this.silentIds.has(idOf(callee)));
  }

  /** Further calls to a peer that has begun to hang would keep the object's own commands waiting until their timeouts. */
  private abortSurplus(): void {
    const toPeers = [...this.running.keys()].filter(({ abort }) => abort !== undefined);
    if (this.running.size - toPeers.length >= minOtherCalls) return;
    const further = this.furtherCalls;
    const overdue = further.findLast((call) => this.isOverdue(call));
    if (overdue !== undefined || further[0] === undefined) return overdue?.abort?.();
    // A follower sends no heartbeats, so no other call may begin or end until then.
    this.surplusTimer ??= setTimeout(
      () => {
        this.surplusTimer = null;
        this.startWaiting();
      },
      Math.ceil(this.overdueInMs(further[0])),
    );
  }

  /** The running calls of the protocol that are not the oldest to their peer. */
  private get furtherCalls(): BudgetedCall[] {
    const toPeers = [...this.running.keys()].filter(({ abort }) => abort !== undefined);
    return toPeers.filter((call) => toPeers.find(({ callee }) => callee === call.callee) !== call);
  }

  private overdueInMs(call: BudgetedCall): number {
    const bytes = isLarge(call) ? Math.min(call.bytes ?? 0, largeCallBytes.max) : 0;
    const allowedMs = this.stallMs * (1 + bytes / largeCallBytes.perStall);
    return (this.running.get(call)?.startedMs ?? Infinity) + allowedMs - Date.now();
  }

  private seemsLost(call: BudgetedCall): boolean {
    return this.isOverdue(call) && (!this.responds(call.callee) || this.running.get(call)?.isSuperseded === true);
  }

  /**
   * Whether a large call may still be sending its body. Shorter calls overtake it, so their answers do not show that it
   * is lost.
   */
  private mayBeSending(call: BudgetedCall): boolean {
    return isLarge(call) && !this.isOverdue(call);
  }

  private isOverdue(call: BudgetedCall): boolean {
    return this.overdueInMs(call) <= 0;
  }

  private mayHang(callee: string): boolean {
    const isLate = (call: BudgetedCall): boolean =>
      call.callee === callee && call.abort !== undefined && this.isOverdue(call);
    return this.peers.includes(callee) && (!this.responds(callee) || [...this.running.keys()].some(isLate));
  }

  /** Whether a peer that is not silent yet has had a call for longer than a round trip around the world. */
  private get hasLatePeer(): boolean {
    return [...this.running].some(
      ([{ callee, abort }, { startedMs }]) =>
        abort !== undefined && this.responds(callee) && Date.now() - startedMs > this.patienceMs,
    );
  }

  private takeNext(): BudgetedCall | undefined {
    const ready = this.waiting.filter((call) => this.mayStart(call));
    const failure = (call: BudgetedCall): number =>
      this.silent.get(call.callee) ?? (call.giveWay === undefined ? -2 : this.isInDoubt(call) ? 0 : -1);
    const kindOf = ({ abort, callee }: BudgetedCall): string =>
      abort === undefined ? "other" : this.responds(callee) ? "responding" : "silent";
    // A search can end before its last inquiries have begun.
    const heardMs = ({ callee, giveWay }: BudgetedCall): number => (giveWay && this.heardMs.get(callee)) ?? 0;
    const kind = ready[0] && kindOf(ready[0]);
    // Otherwise each election and each search for a leader would spend its time on the same silent nodes.
    const [next] = ready
      .filter((call) => kindOf(call) === kind)
      .sort((one, other) => failure(one) - failure(other) || heardMs(one) - heardMs(other));
    if (next !== undefined) this.waiting.splice(this.waiting.indexOf(next), 1);
    return next;
  }

  private mayStart(call: BudgetedCall): boolean {
    const free = maxCalls - this.running.size;
    if (free === 0) return false;
    if (this.isFirst(call)) return true;
    const responding = this.peers.filter((peer) => this.responds(peer));
    const spare = free - responding.filter((peer) => !this.isCalling(peer)).length;
    const isSpare = spare > 0;
    const mayCompete = isSpare || this.peers.length + minOtherCalls > maxCalls;
    const count = (counts: (other: BudgetedCall) => boolean): number => [...this.running.keys()].filter(counts).length;
    if (call.abort === undefined) {
      // The monitor may hang with a peer's region. Without a spare slot, each write would then wait for the one before.
      if (call.callee === monitorName && spare === 1 && this.hasLatePeer) return false;
      // A search for the leader asks silent peers too. If they took the last slot, the leader would seem silent as well.
      const kept = Number(this.mayHang(call.callee));
      return mayCompete && count(({ abort }) => abort === undefined) + kept < this.maxOtherCalls;
    }
    if (responding.length === 0) return isSpare;
    const toSilent = count(({ callee, abort }) => abort !== undefined && !this.responds(callee));
    // A follower does not learn that a silent peer is back. It needs that vote when its calls to the leader begin to hang.
    const forSilent = Math.max(0, Math.min(maxSilentCalls, this.peers.length - responding.length) - toSilent);
    if (this.responds(call.callee)) {
      const hasHalf = 2 * count(({ callee }) => callee === call.callee) >= maxCalls;
      return spare > forSilent && !(hasHalf && responding.length > 1 && this.mayHang(call.callee));
    }
    // Without a majority, nothing is more urgent than to find the peers that are back. The others share one slot.
    const isNeeded = (isSpare || toSilent < maxCalls - 1) && 2 * responding.length < this.peers.length;
    return (isNeeded || (mayCompete && toSilent < maxSilentCalls)) && !this.isCalling(call.callee);
  }

  /** Whether it would be the only call of the protocol to a peer that responds. */
  private isFirst({ callee, abort }: BudgetedCall): boolean {
    return abort !== undefined && this.responds(callee) && !this.isCalling(callee);
  }

  /** Superseded calls do not count. They are probably lost, and the peer would have no call until they time out. */
  private isCalling(peer: string): boolean {
    for (const [{ callee, abort }, { isSuperseded }] of this.running) {
      if (callee === peer && abort !== undefined && !isSuperseded) return true;
    }
    return false;
  }

  /** No call has ended for a while. The newest ones continue, in case the network is only slow. */
  private readonly stalled = (): void => {
    this.stallTimer = null;
    if (!this.waiting.some((call) => this.isFirst(call))) return;
    const toPeers = [...this.running.keys()].filter(({ abort }) => abort !== undefined);
    for (const call of toPeers.slice(0, -maxSilentCalls)) {
      if (this.mayBeSending(call)) this.stallTimer ??= setTimeout(this.stalled, this.stallMs);
      else call.abort?.();
    }
  };
}

/** Returns the request with a further signal, and the function that ends it like its timeout. */
function asInquiry(init: RequestInit = {}): readonly [RequestInit, () => void] {
  const call = new AbortController();
  const giveWay = (): void => call.abort(new DOMException("Another call needed its slot.", "TimeoutError"));
  return [withSignal(init, call.signal), giveWay];
}

function withSignal(init: RequestInit, signal: AbortSignal): RequestInit {
  return { ...init, signal: init.signal ? AbortSignal.any([init.signal, signal]) : signal };
}

function isLarge({ bytes = 0 }: BudgetedCall): boolean {
  return bytes >= largeCallBytes.min;
}

function idOf(name: string): string {
  return name.slice(name.indexOf("/") + 1);
}

function ignore(): void {}
