/** Checks that requests wait for memory in the order of the pools' ranks, whether or not a pool is full. */

import { AsyncLocalStorage } from "node:async_hooks";
import { poolRules } from "../../src/support/memory/memory-pools.ts";
import { Share } from "../../src/support/memory/memory.ts";

const taken = new AsyncLocalStorage<Set<Share>>();
const inversions: string[] = [];

/** The shares that `work` takes belong to one request. */
export function asRequest<Result>(work: () => Result): Result {
  return taken.run(new Set(), work);
}

/** Returns the waits against the order since the last call, with their stacks. */
export function takeInversions(): string[] {
  return inversions.splice(0);
}

/** Nothing waits for a pool without a rank, so its shares may be held during any wait. */
function rankOf({ use }: Share): number {
  const rule = poolRules[use];
  return rule.policy === "wait" ? rule.rank : 0;
}

const take = Reflect.get(Share.prototype, "take");

Share.prototype.take = function (bytes, waitMs, sleep) {
  const shares = taken.getStore() ?? new Set();
  const mayWait = waitMs > 0 && bytes > this.bytes;
  for (const held of mayWait ? shares : []) {
    // Shares of one pool belong to calls that run side by side. Those of `imports` cover a whole request.
    const isSibling = held === this || (held.use === this.use && held.use !== "imports");
    if (held.bytes === 0 || isSibling || rankOf(held) < rankOf(this)) continue;
    inversions.push(String(new Error(`A request holds ${held.use} and may wait for ${this.use}.`).stack));
  }
  shares.add(this);
  return take.call(this, bytes, waitMs, sleep);
};
