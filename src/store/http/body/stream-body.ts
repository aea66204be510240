/**
 * The body of a response that streams messages, which count in the isolate's memory until the client has them.
 *
 * If a client stops reading, its messages pile up in the Worker. So `send` resolves only when the client has taken the
 * message, and large messages count in the isolate's memory budget until then. If that memory runs short, a stream
 * whose client lags is ended with an error.
 */

import { maxUntakenMs } from "../../../node/protocol/stream.ts";
import { isolate, smallBytes } from "../../../support/memory/memory.ts";
import { maxLagMs, minBytesPerMs, outOfMemory } from "./request-memory.ts";

interface Message {
  readonly bytes: Uint8Array;
  /** How many of `bytes` have been passed to the stream. */
  sentBytes: number;
  readonly resolve: () => void;
}

const encoder = new TextEncoder();

/**
 * The platform retains each chunk until the client has read all of it, even after an error of the stream. So a large
 * message is passed to the stream in small chunks, and the unsent rest can still be dropped.
 */
export class StreamBody {
  readonly readable: ReadableStream<Uint8Array>;
  private readonly budget = isolate.memory();
  private readonly share = this.budget.share("events");
  private readonly onEnd: () => void;
  private readonly copies: number;
  private readonly chunkBytes: number;
  /** Null after the end. */
  private controller: ReadableStreamDefaultController<Uint8Array> | null = null;
  private readonly messages: Message[] = [];
  /** When the oldest waiting message reached the front of the queue. */
  private sinceMs = 0;
  /** When the stream last received a chunk. */
  private chunkMs = 0;

  /**
   * @param onEnd called when the stream ends, also if the client has disconnected, or was too slow while other streams
   * needed its memory
   * @param copies how many copies of a message are in memory while its sender waits
   * @param chunkBytes the largest chunk. It is infinite for clients that treat each chunk as one message
   */
  constructor(onEnd: () => void, copies = 1, chunkBytes = smallBytes) {
    this.chunkBytes = chunkBytes;
    this.onEnd = onEnd;
    this.copies = copies;
    this.readable = new ReadableStream<Uint8Array>({
      start: (controller) => void (this.controller = controller),
      pull: () => this.flush(),
      cancel: () => this.drop(),
    });
  }

  /**
   * Ends the stream when the signal `gone` reports that the client has left. In a Durable Object, the platform does not
   * cancel a response whose client has left before it began.
   */
  endWith(gone: AbortSignal): void {
    const end = (): void => {
      this.controller?.close();
      this.drop();
    };
    if (gone.aborted) end();
    else gone.addEventListener("abort", end, { once: true });
  }

  /** Whether the client has taken everything. */
  get isIdle(): boolean {
    return this.messages.length === 0;
  }

  /** Whether a message has waited for `maxUntakenMs`, in which the client has taken nothing. */
  get isAbandoned(): boolean {
    return !this.isIdle && Date.now() - Math.max(this.sinceMs, this.chunkMs) >= maxUntakenMs;
  }

  /** Resolves when the client has taken the text, or is gone. */
  send(text: string): Promise<void> {
    if (this.controller === null) return Promise.resolve();
    const { promise, resolve } = Promise.withResolvers<void>();
    if (this.isIdle) this.sinceMs = Date.now();
    const bytes = encoder.encode(text);
    this.messages.push({ bytes, sentBytes: 0, resolve });
    this.count(bytes, 1);
    this.flush();
    return promise;
  }

  /** Ends the response after the messages that were sent. */
  async close(): Promise<void> {
    await this.send("");
    this.controller?.close();
    this.drop();
  }

  private flush(): void {
    for (let [first] = this.messages; first !== undefined; [first] = this.messages) {
      if ((this.controller?.desiredSize ?? 0) <= 0) return;
      const { bytes, sentBytes } = first;
      if (sentBytes < bytes.length) {
        this.chunkMs = Date.now();
        first.sentBytes = Math.min(bytes.length, sentBytes + this.chunkBytes);
        this.controller?.enqueue(bytes.length <= this.chunkBytes ? bytes : bytes.slice(sentBytes, first.sentBytes));
      } else {
        this.messages.shift();
        this.sinceMs = Date.now();
        this.count(bytes, -1);
        first.resolve();
      }
    }
  }

  private count({ length }: Uint8Array, sign: 1 | -1): void {
    if (length <= smallBytes) return;
    const { share } = this;
    if (share.bytes === 0) share.keep(() => this.checkClient());
    share.hold(share.bytes + sign * this.copies * length);
    if (share.bytes === 0) share.release();
  }

  private checkClient(): void {
    const lagMs = Date.now() - this.sinceMs - (this.messages[0]?.sentBytes ?? 0) / minBytesPerMs;
    // The node buffers the next messages of this stream in the pool `unread`, and may run in this isolate.
    const isShort = this.share.isWanted || this.budget.load("events") >= 1 || this.budget.load("unread") >= 1;
    if (lagMs <= maxLagMs || !isShort) return;
    this.controller?.error(outOfMemory());
    this.drop();
  }

  private drop(): void {
    this.controller = null;
    this.share.release();
    this.onEnd();
    for (const { resolve } of this.messages.splice(0)) resolve();
  }
}
