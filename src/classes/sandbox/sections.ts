/**
 * Runs the transactions of a call, and its callbacks of `blockConcurrencyWhile`, one after the other as the platform
 * does.
 *
 * Suppose that a method starts two `storage.transaction()`s in a `Promise.all`. The platform runs the second after the
 * first, and the class relies on that. Here the whole call is already one transaction, so the library only imitates the
 * two, and has to keep that order itself. This file serves classes whose calls end within their command. One that may
 * wait for the outside uses `CriticalSections`.
 */

import { asyncStorage } from "./late-code.ts";
import { maxIdleMicrotasks, quietMicrotasks, type Steps, WaitsForOutside } from "../base/steps.ts";

interface Section {
  /**
   * The call that it belongs to. Null once the section has ended, because callbacks that it has left would keep the
   * call in memory.
   */
  call: object | null;
  readonly outer: Section | undefined;
}

const present = asyncStorage<Section>();
/** For each call or section, a promise that settles when all sections that it has requested so far have ended. */
const latest = new WeakMap<object, Promise<unknown>>();
/** For each call, the functions that start its waiting work. */
const waiting = new WeakMap<object, Set<() => void>>();

/**
 * Runs `work` as a section of this call, after the earlier ones. A section that is requested from within another is
 * nested in it, and waits only for the earlier sections that are nested there.
 */
export function inSection<Result>(call: object, work: () => Promise<Result>): Promise<Result> {
  let outer = present?.getStore();
  while (outer !== undefined && outer.call !== call) outer = outer.outer;
  const section: Section = { call, outer };
  const run = async (): Promise<Result> => {
    try {
      return await (present === undefined ? work() : present.run(section, work));
    } finally {
      section.call = null;
      latest.delete(section);
    }
  };
  const owner = outer ?? call;
  const before = latest.get(owner);
  latest.delete(owner);
  // Without Node.js compatibility there is no async context. A section that is requested later may be nested in this
  // section, and so must not wait for it.
  if (present === undefined) void Promise.resolve().then(() => latest.delete(owner));
  const result = before === undefined ? run() : waitFor(before, call).then(run);
  // The stored promise has no value, because it would otherwise keep every result of an instance in memory.
  latest.set(
    owner,
    Promise.allSettled([before, result]).then(() => undefined),
  );
  return result;
}

/**
 * Call it when the call makes no progress. A library such as Effect keeps the callback of a transaction open, and works
 * outside of its async context. Its nested transaction then looks like a later one, and would wait for the outer one
 * forever. So this starts the waiting section, and returns true. If several wait, it starts none, because it is unknown
 * which of them is nested.
 */
export function startNested(call: object): boolean {
  const [start, other] = waiting.get(call) ?? [];
  if (start === undefined || other !== undefined) return false;
  start();
  return true;
}

/**
 * Lets all waiting sections of a call start. Otherwise their writes would be missing, and their library could keep a
 * lock for good.
 */
export function* finishSections(call: object, progress: () => number): Steps<void> {
  for (let idle = 0; isWaiting(call);) {
    const before = progress();
    yield { progress };
    idle = progress() === before ? idle + quietMicrotasks : 0;
    if (idle < maxIdleMicrotasks) continue;
    if (!startNested(call)) return;
    idle = 0;
    yield { progress };
  }
}

export function refuseWaitingSections(call: object): void {
  if (isWaiting(call)) throw new WaitsForOutside("Transactions that the method does not await have not ended.");
}

function isWaiting(call: object): boolean {
  return (waiting.get(call)?.size ?? 0) > 0;
}

/** Starts all waiting work of a call that has failed. Its order no longer matters, and its library releases its locks. */
export function dropSections(call: object): void {
  for (const start of waiting.get(call) ?? []) start();
}

function waitFor(before: Promise<unknown>, call: object): Promise<void> {
  const starts = waiting.getOrInsertComputed(call, () => new Set());
  return new Promise((resolve) => {
    const start = (): void => {
      starts.delete(start);
      resolve();
    };
    starts.add(start);
    before.then(start, start);
  });
}
