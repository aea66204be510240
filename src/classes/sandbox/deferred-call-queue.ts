/**
 * Makes the calls that a class has asked for, within the calls and the memory of its node.
 *
 * The calls that a method makes to the outside are "left" until its writes have committed, and then all become due at
 * once. But a Durable Object can wait for only six calls at a time, and Raft needs some of those for its own messages.
 * So each node has this queue, which starts the calls in order as slots become free, and limits the memory of those
 * that wait.
 */

import type { CallBudget } from "../../node/transport/call-budget.ts";
import { isolate } from "../../support/memory/memory.ts";
import type { CallQueue, LimitCalls } from "../base/gates.ts";

/** Calls that wait for each other would hang without a sign, so a longer wait for a slot is reported. */
const longWaitMs = 10_000;
const reportEveryMs = 60_000;

export class LeftCalls implements CallQueue {
  private readonly limit: LimitCalls;
  private readonly budget: Pick<CallBudget, "maxEffects" | "run">;
  private readonly report: (reason: string) => void;
  private readonly share = isolate.memory().share("leftCalls").withinObject();
  private readonly waiting: { readonly start: () => void; readonly sinceMs: number }[] = [];
  private running = 0;
  private timer: ReturnType<typeof setTimeout> | null = null;

  constructor(limit: LimitCalls, budget: LeftCalls["budget"], report: (reason: string) => void) {
    this.limit = limit;
    this.budget = budget;
    this.report = report;
  }

  run<Result>(bytes: number, work: (limit: LimitCalls) => Promise<Result>): Promise<Result> {
    const budget = isolate.memory();
    if (budget.usedBytes("leftCalls") + bytes > budget.allowedBytes("leftCalls")) {
      throw new RangeError("The calls that earlier methods have left fill the memory, so this one was not made.");
    }
    this.share.holdBeyond(0, this.share.bytes + bytes);
    return this.inOrder(work).finally(() => this.share.holdBeyond(0, this.share.bytes - bytes));
  }

  call(work: () => Promise<void>): Promise<void> {
    return this.inOrder(() => this.budget.run("", work));
  }

  /**
   * Starts `work` in order, with at most `maxEffects` calls running at once. Further calls would spend their timeouts
   * in the queue of the node's `CallBudget`, and leave no slot for the node's own commands.
   */
  private inOrder<Result>(work: (limit: LimitCalls) => Promise<Result>): Promise<Result> {
    return new Promise((resolve) => {
      this.waiting.push({ start: () => resolve(this.occupy(work)), sinceMs: Date.now() });
      this.startWaiting();
    });
  }

  private async occupy<Result>(work: (limit: LimitCalls) => Promise<Result>): Promise<Result> {
    this.running += 1;
    try {
      return await work(this.limit);
    } finally {
      this.running -= 1;
      this.startWaiting();
    }
  }

  private startWaiting(): void {
    while (this.waiting.length > 0 && this.running < this.budget.maxEffects) this.waiting.shift()?.start();
    if (this.waiting.length > 0) this.timer ??= setTimeout(this.checkWait, longWaitMs);
    else if (this.timer !== null) {
      clearTimeout(this.timer);
      this.timer = null;
    }
  }

  private readonly checkWait = (): void => {
    const isLong = Date.now() - (this.waiting[0]?.sinceMs ?? Infinity) >= longWaitMs;
    this.timer = setTimeout(this.checkWait, isLong ? reportEveryMs : longWaitMs);
    if (!isLong) return;
    this.report(
      `The class can wait for ${this.running} of its calls at once, because Raft needs the rest of the object's six. ` +
        `Queued: ${this.waiting.length}.`,
    );
  };
}
