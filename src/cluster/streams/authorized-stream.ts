/** A stream of a group's messages that ends when its reader may no longer read them. */

import { authorized } from "../access/access.ts";
import { permitWatch } from "../access/guard.ts";
import type { NodeStream, Opened } from "./node-stream.ts";
import { type OpenStream, ResumingStream, type SubscribeOptions } from "./subscription.ts";
import type { Target } from "../target.ts";

/** How long a stream without messages goes on before its reader is authorized again. */
const maxSilenceMs = 60 * 60 * 1000;

/** Authorizes the reader again before it returns a message. `takeArrived` relies on the check of the message before. */
export class AuthorizedStream extends ResumingStream {
  private readonly authorize: () => Promise<void>;

  constructor(first: Opened<NodeStream>, options: SubscribeOptions, reopen: OpenStream, target: Target) {
    super(first, options, reopen);
    const { request } = options;
    this.authorize = () => authorized(target, async (access) => permitWatch(access, request));
  }

  override async next(): Promise<IteratorResult<Uint8Array, undefined>> {
    const step = super.next();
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
