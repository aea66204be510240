/**
 * A stream of a state machine's messages that continues at another node if its node fails.
 *
 * The messages are opaque bytes, so the stream can't know where to continue. After a failure it asks its caller for a
 * new request (`resume`), and opens that at the next node.
 */

import type { Consistency, ReadBounds } from "../../node/protocol/calls.ts";
import { earlyMessage } from "../../node/protocol/stream.ts";
import type { Slot } from "../../support/memory/slots.ts";
import { Backoff } from "../../support/time/time.ts";
import { ApiError } from "../base/errors.ts";
import type { Opened, Position } from "../routing/transport/node-call.ts";
import type { Target } from "../base/target.ts";
import type { Admit, NodeStream } from "./node-stream.ts";

/** A subscription to the messages of the state machine. */
export interface SubscribeRequest {
  /** The argument for `subscribe` of the state machine. */
  readonly request: Uint8Array;
  /** The node that serves the stream. Missing: any node, preferably a follower. */
  readonly node?: string | undefined;
  /** The consistency of the state at the start of the stream. Default `linearizable`, as for a query. */
  readonly consistency?: Consistency | undefined;
  readonly bounds?: ReadBounds | undefined;
}

export interface SubscribeOptions extends SubscribeRequest {
  /**
   * Returns the request that continues after the last message read. Called when a node's stream has failed, before the next
   * node is called. If the opening message was read, the request must not ask for it again.
   */
  resume(): Uint8Array;
  /** Ends the stream as `return` does. */
  readonly signal?: AbortSignal | undefined;
  /** The stream's place in the isolate's count of open watches. The stream releases it at its end. @internal */
  readonly slot?: Slot | undefined;
  /**
   * Schedules each reopening of the stream. It is meant for a request with many streams, because those tend to fail
   * together. @internal
   */
  readonly inTurn?: (<Result>(open: () => Promise<Result>) => Promise<Result>) | undefined;
}

/**
 * The messages in order, without loss or repetition if `resume` returns the right request. Ends when the state machine or the
 * caller ends the stream. Throws an `ApiError` if no node serves it for `maxBreakMs`, or if `apply` writes to it. Call `next` only after its last call
 * has returned.
 */
export interface MessageStream extends AsyncIterableIterator<Uint8Array> {
  /** The node that served the stream last, and its position when it started to. The term is that of its last message. */
  readonly position: Position;
  next(admit?: Admit): Promise<IteratorResult<Uint8Array, undefined>>;
  /** Returns the next message if it has already arrived. */
  takeArrived(): Uint8Array | undefined;
  /** Ends the stream, at its node as well. A waiting `next` returns the end. */
  return(): Promise<IteratorResult<Uint8Array, undefined>>;
}

/** How long a stream may be without a node: more than an election around the world takes. */
export const maxBreakMs = 30_000;

/** If a node's stream fails within this time and has delivered no message, the next stream opens only after a pause. */
const minLifeMs = 1000;

/** Opens the stream at some node. The node `avoid` is tried last. */
export type OpenStream = (request: Uint8Array, timeoutMs: number, avoid?: string) => Promise<Opened<NodeStream>>;

const ended: IteratorResult<Uint8Array, undefined> = { done: true, value: undefined };

export class ResumingStream implements MessageStream {
  private openedAt: Position;
  private stream: NodeStream;
  private readonly options: SubscribeOptions;
  private readonly reopen: OpenStream;
  private readonly stopped = Promise.withResolvers<void>();
  private readonly onAbort = (): void => this.stop();
  private over = false;
  private openedMs = Date.now();
  /**
   * When the present break began, or null if there is no break. A break ends when a node has delivered a message, or
   * has served the stream for at least `minLifeMs`.
   */
  private brokenSinceMs: number | null = null;
  private readonly backoff = new Backoff(50, 1000);

  constructor(first: Opened<NodeStream>, options: SubscribeOptions, reopen: OpenStream) {
    this.openedAt = first.position;
    this.stream = first.opened;
    this.options = options;
    this.reopen = reopen;
    const { signal } = options;
    if (signal?.aborted === true) this.stop();
    else signal?.addEventListener("abort", this.onAbort);
  }

  get position(): Position {
    const { term } = this.stream;
    return term > Number(this.openedAt.term) ? { ...this.openedAt, term: String(term) } : this.openedAt;
  }

  async next(admit?: Admit): Promise<IteratorResult<Uint8Array, undefined>> {
    while (!this.over) {
      const message = await this.stream.next(admit);
      if (message instanceof Uint8Array) {
        this.brokenSinceMs = null;
        return { done: false, value: message };
      }
      if (this.stream.isRefused) {
        this.stop();
        throw new ApiError("read_failed", earlyMessage.reason, { position: this.position });
      }
      if (message === "ended") this.stop();
      else await Promise.race([this.resume(), this.stopped.promise]);
    }
    return ended;
  }

  takeArrived(): Uint8Array | undefined {
    return this.over ? undefined : this.stream.takeArrived();
  }

  async return(): Promise<IteratorResult<Uint8Array, undefined>> {
    this.stop();
    return ended;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  private replace({ opened, position }: Opened<NodeStream>): void {
    this.stream = opened;
    this.openedAt = position;
    this.openedMs = Date.now();
    // The caller may have stopped while this stream opened.
    if (this.over) opened.cancel();
  }

  private stop(): void {
    this.over = true;
    // The signal of an observer outlasts thousands of streams.
    this.options.signal?.removeEventListener("abort", this.onAbort);
    this.stream.cancel();
    this.options.slot?.release();
    this.stopped.resolve();
  }

  /** Opens the next node's stream, unless the caller has stopped. Throws if no node opens one in time. */
  private async resume(): Promise<void> {
    if (this.over) return;
    const nowMs = Date.now();
    if (this.brokenSinceMs === null || nowMs - this.openedMs >= minLifeMs) {
      this.brokenSinceMs = nowMs;
      this.backoff.reset();
    } else {
      await this.backoff.wait();
    }
    const timeoutMs = this.brokenSinceMs + maxBreakMs - Date.now();
    const { position } = this;
    if (timeoutMs <= 0) throw new ApiError("unavailable", "No node is available to serve this stream.", { position });
    const open = async (): Promise<void> => {
      if (!this.over) this.replace(await this.reopen(this.options.resume(), timeoutMs, position.node));
    };
    await (this.options.inTurn?.(open) ?? open());
  }
}

/** How long a stream without messages goes on before its reader is authorized again. */
const maxSilenceMs = 60 * 60 * 1000;

/** Authorizes the reader again before it returns a message. `takeArrived` relies on the check of the message before. */
export class AuthorizedStream extends ResumingStream {
  private readonly authorize: () => Promise<void>;

  constructor(first: Opened<NodeStream>, options: SubscribeOptions, reopen: OpenStream, target: Target) {
    super(first, options, reopen);
    this.authorize = async () => await target.access?.guard(target, async (permit) => permit.watch(options.request));
  }

  override async next(admit?: Admit): Promise<IteratorResult<Uint8Array, undefined>> {
    const step = super.next(admit);
    try {
      while (!(await settlesWithin(step, maxSilenceMs))) await this.authorize();
      const message = await step;
      if (message.done !== true) await this.authorize();
      return message;
    } catch (error) {
      await this.return();
      throw error;
    }
  }
}

async function settlesWithin(promise: Promise<unknown>, limitMs: number): Promise<boolean> {
  const { promise: isOver, resolve } = Promise.withResolvers<false>();
  const timer = setTimeout(() => resolve(false), limitMs);
  try {
    return await Promise.race([promise.then(() => true), isOver]);
  } finally {
    clearTimeout(timer);
  }
}
