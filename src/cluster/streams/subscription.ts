/** A stream of a state machine's messages that continues at another node if its node fails. */

import { Backoff } from "../../support/time.ts";
import { callerHeaders, authorized, refreshAccess } from "../access/access.ts";
import { type Open, openAtNode, type Reached, type SubscribeRequest } from "../routing/any-node.ts";
import { ApiError } from "../errors.ts";
import type { GroupCalls } from "../routing/group-calls.ts";
import { permitWatch } from "../access/guard.ts";
import type { LeaderCalls } from "../routing/leader-calls.ts";
import { type NodeStream, openNodeStream } from "./node-stream.ts";
import type { Position } from "../routing/position.ts";
import type { Target } from "../target.ts";

export interface SubscribeOptions extends SubscribeRequest {
  /**
   * Returns the request that continues after the last message read. Called when a node's stream has failed, before the next
   * node is called. If the opening message was read, the request must not ask for it again.
   */
  resume(): Uint8Array;
  /** Ends the stream as `return` does. */
  readonly signal?: AbortSignal;
}

/**
 * The messages in order, without loss or repetition if `resume` returns the right request. Ends when the state machine or the
 * caller ends the stream. Throws an `ApiError` if no node serves it for `maxBreakMs`. Call `next` only after its last call
 * has returned.
 */
export interface MessageStream extends AsyncIterableIterator<Uint8Array> {
  /** The node that served the stream last, and its position when it started to. */
  readonly position: Position;
  next(): Promise<IteratorResult<Uint8Array, undefined>>;
  /** Returns the next message if it has already arrived. */
  takeArrived(): Uint8Array | undefined;
  /** Ends the stream, at its node as well. A waiting `next` returns the end. */
  return(): Promise<IteratorResult<Uint8Array, undefined>>;
}

/** How long a stream may be without a node: more than an election around the world takes. */
export const maxBreakMs = 30_000;

/** If a node's stream fails sooner and without a message, the next one opens only after a pause. */
const leastLifeMs = 1000;

type Reopen = (request: Uint8Array, timeoutMs: number, avoid?: string) => Promise<Reached<NodeStream>>;

export async function openStream(
  nodes: GroupCalls,
  leaders: LeaderCalls,
  target: Target,
  options: SubscribeOptions,
): Promise<MessageStream> {
  const openOne: Open<NodeStream> = (member, call) => openNodeStream(member, call, callerHeaders(target.access));
  const open: Reopen = (request, timeoutMs, avoid) =>
    openAtNode(nodes, leaders, { ...target, timeoutMs }, { ...options, request }, openOne, avoid);
  // The node may have ended the stream because the caller's token has changed.
  const reopen: Reopen = async (request, timeoutMs, avoid) => {
    await refreshAccess(target);
    return await authorized(target, (access) => {
      permitWatch(access, request);
      return open(request, timeoutMs, avoid);
    });
  };
  options.signal?.throwIfAborted();
  return new ResumingStream(
    await open(options.request, target.timeoutMs),
    options,
    target.access === undefined ? open : reopen,
  );
}

const ended: IteratorResult<Uint8Array, undefined> = { done: true, value: undefined };

class ResumingStream implements MessageStream {
  position: Position;
  private stream: NodeStream;
  private readonly options: SubscribeOptions;
  private readonly reopen: Reopen;
  private readonly stopped: Promise<void>;
  private stop: () => void = () => undefined;
  private over = false;
  private openedMs = Date.now();
  /** Since when no node has served the stream for at least `leastLifeMs` or with a message. Null while one does. */
  private brokenSinceMs: number | null = null;
  private readonly backoff = new Backoff(50, 1000);

  constructor(first: Reached<NodeStream>, options: SubscribeOptions, reopen: Reopen) {
    this.position = first.position;
    this.stream = first.opened;
    this.options = options;
    this.reopen = reopen;
    this.stopped = new Promise((resolve) => {
      this.stop = () => {
        this.over = true;
        this.stream.cancel();
        resolve();
      };
    });
    const { signal } = options;
    if (signal?.aborted === true) this.stop();
    signal?.addEventListener("abort", () => this.stop(), { once: true });
  }

  async next(): Promise<IteratorResult<Uint8Array, undefined>> {
    while (!this.over) {
      const message = await this.stream.next();
      if (message instanceof Uint8Array) {
        this.brokenSinceMs = null;
        return { done: false, value: message };
      }
      if (message === "ended") this.over = true;
      else await Promise.race([this.goOn(), this.stopped]);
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

  /** Opens the next node's stream, unless the caller has stopped. Throws if no node opens one in time. */
  private async goOn(): Promise<void> {
    if (this.over) return;
    const nowMs = Date.now();
    if (this.brokenSinceMs === null || nowMs - this.openedMs >= leastLifeMs) {
      this.brokenSinceMs = nowMs;
      this.backoff.reset();
    } else {
      await this.backoff.wait();
    }
    const timeoutMs = this.brokenSinceMs + maxBreakMs - Date.now();
    if (timeoutMs <= 0) throw new ApiError("unavailable", "No node serves this stream.", { position: this.position });
    this.replace(await this.reopen(this.options.resume(), timeoutMs, this.position.node));
  }

  private replace({ opened, position }: Reached<NodeStream>): void {
    this.stream = opened;
    this.position = position;
    this.openedMs = Date.now();
    // The caller may have stopped while this stream opened.
    if (this.over) opened.cancel();
  }
}
