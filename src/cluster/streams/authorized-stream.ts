/** A stream of a group's messages that ends when its reader may no longer read them. */

import { authorized } from "../access/access.ts";
import { permitWatch } from "../access/guard.ts";
import type { Position } from "../routing/node-call.ts";
import type { MessageStream } from "./subscription.ts";
import type { Target } from "../target.ts";

/** How long a stream without messages goes on before its reader is authorized again. */
const longestSilenceMs = 60 * 60 * 1000;

/** Authorizes the reader again for each message, before the message is returned. */
export class AuthorizedStream implements MessageStream {
  private readonly stream: MessageStream;
  private readonly target: Target;
  private readonly request: Uint8Array;

  constructor(stream: MessageStream, target: Target, request: Uint8Array) {
    this.stream = stream;
    this.target = target;
    this.request = request;
  }

  get position(): Position {
    return this.stream.position;
  }

  async next(): Promise<IteratorResult<Uint8Array, undefined>> {
    const step = this.stream.next();
    try {
      while (!(await settlesWithin(step, longestSilenceMs))) await this.authorize();
      const message = await step;
      if (message.done !== true) await this.authorize();
      return message;
    } catch (error) {
      await this.stream.return();
      throw error;
    }
  }

  /** These messages came with one that was authorized a moment ago. */
  takeArrived(): Uint8Array | undefined {
    return this.stream.takeArrived();
  }

  return(): Promise<IteratorResult<Uint8Array, undefined>> {
    return this.stream.return();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  private authorize(): Promise<void> {
    return authorized(this.target, async (access) => permitWatch(access, this.request));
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
