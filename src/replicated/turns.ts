/** Runs the transactions of a call, and its callbacks of `blockConcurrencyWhile`, one after the other as the platform does. */

import { asyncStorage } from "./late-code.ts";

interface Turn {
  readonly call: object;
  readonly outer: Turn | undefined;
  hasEnded: boolean;
}

const present = asyncStorage<Turn>();
/** The result of the last work that each call or turn has passed. */
const latest = new WeakMap<object, Promise<unknown>>();

/** Work that is passed from within another is a part of it, and waits only for the earlier parts. */
export function inTurn<Result>(call: object, work: () => Promise<Result>): Promise<Result> {
  let outer = present?.getStore();
  while (outer !== undefined && (outer.hasEnded || outer.call !== call)) outer = outer.outer;
  const turn: Turn = { call, outer, hasEnded: false };
  const run = async (): Promise<Result> => {
    try {
      return await (present === undefined ? work() : present.run(turn, work));
    } finally {
      turn.hasEnded = true;
    }
  };
  const owner = outer ?? call;
  const before = latest.get(owner);
  latest.delete(owner);
  // Without Node.js compatibility, any work that comes later may be a part of this one.
  if (present === undefined) void Promise.resolve().then(() => latest.delete(owner));
  const result = before === undefined ? run() : before.then(run, run);
  latest.set(owner, result);
  return result;
}
