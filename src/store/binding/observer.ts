/** Observes an election for another Worker. */

import { RpcTarget } from "cloudflare:workers";
import { type Observed, observe } from "../service/coordination/observe.ts";
import type { WaitQueue } from "../service/coordination/wait-queue.ts";
import { holderOf } from "./coordination.ts";
import { withPublicErrors } from "./failure.ts";
import type { Holder } from "./types.ts";

/** The leader at a revision of the store, null if there was none. */
export interface Leadership {
  readonly leader: Holder | null;
  readonly revision: number;
}

/** Declare it with `using`, or call `close`. */
export class RaftObserver extends RpcTarget {
  private readonly end = new AbortController();
  private readonly observed: AsyncGenerator<Observed, void>;

  constructor(queue: WaitQueue) {
    super();
    this.observed = observe(queue, this.end.signal);
  }

  /**
   * Returns the current leader first. Each later call waits for another leader or another value of the leader. Returns null
   * after `close`.
   */
  next(): Promise<Leadership | null> {
    return withPublicErrors(async () => {
      const step = await this.observed.next();
      if (step.done === true) return null;
      const { first, revision } = step.value;
      return { leader: first === undefined ? null : holderOf(first), revision };
    });
  }

  close(): void {
    this.end.abort();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}
