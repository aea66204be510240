/**
 * Counts what the clients of one object have not read, as a share of the isolate's memory.
 *
 * Messages that a client has not read stay in the isolate's memory, so a few clients that stop reading could fill it.
 * All connections of an object therefore report their unread bytes here, and ask whether they may send more. The load
 * is the used part of the pool `unread` in the `MemoryBudget`, and 1 means full.
 *
 * A WebSocket client proves that it reads by sending `ping`. Many never do, so they get credit: bytes that are sent
 * without that proof.
 */

import { isolate, type MemoryBudget, type Share, smallBytes } from "../../support/memory/memory.ts";

/** What a connection reports as pending while the isolate has no memory for its messages: more than any sender allows. */
export const congestedBytes = 2 * 1024 * 1024;

/**
 * A connection whose client has had too much unread data for this long is closed. And if an object has sent nothing for
 * this long, its unread bytes no longer count in the pool.
 */
export const maxFullMs = 60_000;

/** How long the unread bytes of a closed connection still count (`abandon`). */
const abandonedMs = 10_000;

/** Below this load, clients that never send `ping` get credit. */
const creditLoad = 0.8;
/**
 * A client with at most this much unread data still gets messages when the pool is full. So clients that do not read
 * can't stop those that do.
 */
export const littleBytes = 64 * 1024;
/**
 * A client with at most `littleBytes` unread gets messages up to the load `readerLoad` if it reports what it has read,
 * and otherwise up to `newcomerLoad`.
 */
const readerLoad = 1.5;
const newcomerLoad = 1.25;
/** From this load on, an object looks for pings even if it has nothing to send. */
const watchedLoad = 0.25;

export class UnreadBytes {
  /** The WebSockets with unread bytes. */
  readonly sockets = new Set<{ observePing(): void }>();
  private readonly budget: MemoryBudget;
  private readonly share: Share;
  private readonly onLoad: () => void;
  private bytes = 0;
  private addedAtMs = 0;

  /** @param onLoad called when `isWatched` may have become true */
  constructor(object: string, onLoad = (): void => undefined, budget = isolate.memory()) {
    this.budget = budget;
    this.share = budget.share("unread", object);
    this.onLoad = onLoad;
  }

  /** @param bytes negative for what was read */
  add(bytes: number): void {
    this.bytes += bytes;
    if (Math.abs(this.bytes - this.share.bytes) < smallBytes) return;
    if (bytes > 0) this.addedAtMs = Date.now();
    this.share.hold(this.bytes < smallBytes ? 0 : this.bytes, this.addedAtMs + maxFullMs - Date.now());
    if (this.isWatched) this.onLoad();
  }

  /** Counts the bytes of a closed connection a little longer: the platform keeps them until its client reads or leaves. */
  abandon(bytes: number): void {
    if (bytes >= smallBytes) this.budget.share("unread").hold(bytes, abandonedMs);
  }

  /**
   * Whether this object should look for its clients' pings, because other objects may need the memory of what those
   * clients have read meanwhile.
   */
  get isWatched(): boolean {
    const isCounted = this.share.bytes > 0 && Date.now() - this.addedAtMs < maxFullMs;
    return isCounted && this.budget.load("unread") >= watchedLoad;
  }

  /**
   * How many more bytes may be sent to clients without a proof that they read. Many clients never send `ping`, but must
   * still be able to receive a long history of messages.
   */
  get creditBytes(): number {
    const usedBytes = this.budget.usedBytes("unread") + this.bytes - this.share.bytes;
    return Math.max(0, Math.floor(creditLoad * this.budget.allowedBytes("unread")) - usedBytes);
  }

  /**
   * Whether a connection has to wait for memory.
   *
   * @param isReader whether its client reports what it has read, which raises its limit to `readerLoad`
   */
  isCongested(unreadBytes: number, isReader: boolean): boolean {
    return this.budget.load("unread") >= (unreadBytes > littleBytes ? 1 : isReader ? readerLoad : newcomerLoad);
  }
}
