/**
 * Makes the effects of an object while its node leads, those of one queue after each other, and reports what came of
 * them.
 *
 * The runner makes the due effects, and "reports" their results as a command, which removes them from their table. If
 * the leader is lost before that commits, the next leader makes them again, with the same ids.
 */

import { utf8Bytes } from "../../support/bytes/records.ts";
import { commandCopies, isolate, type Share, smallBytes } from "../../support/memory/memory.ts";
import { measure } from "../../support/memory/size.ts";
import type { Attempt } from "./attempts.ts";
import type { DueEffect } from "./effect-table.ts";
import type { EffectQueue } from "./effects.ts";
import { partsOfQueue } from "./stored-names.ts";

export interface EffectHost {
  leads(): boolean;
  /** How many effects may be under way. The platform allows an object few calls at the same time, and Raft needs some of them. */
  maxTargets(): number;
  /** Tries the effect once, and then calls `done`. */
  make(effect: DueEffect, done: (attempt: Attempt) => void): unknown;
  /**
   * Replicates the outcomes of these tries, and then calls `done`. It has no timeout, and gives up only when this node
   * no longer leads. The next leader then makes the effects again.
   */
  report(attempts: readonly Attempt[], done: (isStored: boolean) => void): unknown;
}

/** One command reports at most this many results, and about this many bytes. */
const maxReports = 20;
const maxReportedBytes = 1_200_000;
/** No further effect begins while this many results, or this many bytes of them, have not been reported. */
const maxUnreported = 100;
const maxUnreportedBytes = 8_000_000;
/**
 * The most memory that is reserved for one copy of an effect. An effect that measures more refers to the same objects
 * several times, and those exist only once.
 */
const maxCountedBytes = 16_000_000;
/**
 * An effect takes this multiple of its size in memory: it exists as text of up to two bytes a character, and as the
 * bytes of its request.
 */
const effectCopies = 3;
/**
 * A share of the isolate's memory expires after twice the longest try, because the platform can end an object without
 * running the callbacks that would release it.
 */
const maxReservedMs = 60_000;
const retryMs = 1000;

export class EffectRunner {
  private readonly host: EffectHost;
  private queue: EffectQueue | null = null;
  private readonly busy = new Set<string>();
  /** The queues whose failure has not committed yet. That record says when to try again. */
  private readonly failed = new Set<string>();
  /**
   * For each target, the number of the last effect that was made but is still in the table, because its result has not
   * committed yet.
   */
  private readonly made = new Map<string, number>();
  private unreported: Attempt[] = [];
  /** The results that are on their way into the log. */
  private reporting: readonly Attempt[] = [];
  private readonly results = isolate.memory().share("effectResults");
  /**
   * How often a report has failed. A try that began before such a loss is not reported, because the effects before it
   * must be made again first.
   */
  private losses = 0;
  private retry: ReturnType<typeof setTimeout> | null = null;

  constructor(host: EffectHost) {
    this.host = host;
  }

  get isWorking(): boolean {
    return this.busy.size + this.reporting.length > 0;
  }

  /** Begins with the effects that are due. */
  check(queue = this.queue): void {
    this.queue = queue;
    if (queue === null || !this.host.leads() || !this.hasSlot() || this.isFull) return;
    const open = this.read(() => queue.targets()) ?? [];
    // The lanes of a slow target must not take every call that becomes free.
    for (const mayShare of [false, true]) {
      for (const target of open) {
        if (!this.hasSlot()) return;
        if (this.busy.has(target) || this.failed.has(target)) continue;
        if (mayShare || !this.isCalled(target)) this.proceed(target);
      }
    }
  }

  private hasSlot(): boolean {
    return this.busy.size < this.host.maxTargets();
  }

  /** Whether a lane with the same target is under way. */
  private isCalled(queue: string): boolean {
    const { target } = partsOfQueue(queue);
    return this.busy.values().some((other) => partsOfQueue(other).target === target);
  }

  /**
   * Begins the next effect for a target. It may begin as soon as the previous one has succeeded, before that result has
   * committed.
   */
  private proceed(target: string, share = isolate.memory().share("effects")): void {
    const mayBegin = this.host.leads() && !this.isFull;
    const next = mayBegin ? this.read(() => this.queue?.next(target, this.made.get(target) ?? 0)) : null;
    if (!next) {
      share.release();
      this.busy.delete(target);
      return;
    }
    const { losses } = this;
    this.busy.add(target);
    const measured = measure(next.effect, maxCountedBytes);
    const size = Math.min(maxCountedBytes, measured.bytes + measured.shapeBytes);
    const bytes = size > smallBytes ? effectCopies * size : 0;
    if (bytes > share.bytes && (share.isWanted || !share.fits(bytes))) {
      return void this.awaitMemory(target, share, bytes);
    }
    share.hold(bytes, maxReservedMs);
    this.host.make(next, (attempt) => {
      share.release();
      // The queue competes with the others for the next call.
      this.busy.delete(target);
      if (losses === this.losses) this.take(attempt);
      this.check();
    });
  }

  /**
   * Returns null if the platform refuses the read. Outside of the node's turn, such an error does not restart the node,
   * so nothing else would retry. So it checks again later.
   */
  private read<Result>(work: () => Result): Result | null {
    try {
      return work();
    } catch {
      this.retry ??= setTimeout(() => {
        this.retry = null;
        this.check();
      }, retryMs);
      return null;
    }
  }

  /** The effect stays in its table meanwhile. */
  private async awaitMemory(target: string, share: Share, bytes: number): Promise<void> {
    await share.take(bytes, maxReservedMs);
    this.proceed(target, share);
    if (!this.busy.has(target)) this.check();
  }

  private take(attempt: Attempt): void {
    const { target, number, kind } = attempt;
    this.made.set(target, number);
    this.unreported.push(attempt);
    if (kind === "failed") this.failed.add(target);
    this.report();
  }

  private report(): void {
    this.results.hold(commandCopies * (bytesOf(this.reporting) + bytesOf(this.unreported)), maxReservedMs);
    if (this.reporting.length > 0 || this.unreported.length === 0) return;
    const batch = this.takeBatch();
    this.reporting = batch;
    this.host.report(batch, (isStored) => {
      this.reporting = [];
      if (isStored) this.reported(batch);
      else this.lose();
      this.report();
      this.check();
    });
  }

  private reported(batch: readonly Attempt[]): void {
    for (const { target, number, kind } of batch) {
      if (kind === "failed") this.failed.delete(target);
      if (kind === "failed" || this.made.get(target) === number) this.made.delete(target);
    }
  }

  /**
   * Discards results that could not be reported. Their effects happen again, with the same ids. So must all that
   * followed them, or their targets would get them in another order.
   */
  private lose(): void {
    this.failed.clear();
    this.unreported = [];
    this.made.clear();
    this.losses += 1;
  }

  private get isFull(): boolean {
    const { unreported } = this;
    if (unreported.length >= maxUnreported) return true;
    const bytes = bytesOf(unreported) + bytesOf(this.reporting);
    if (bytes > smallBytes && isolate.memory().load("effectResults") >= 1) return true;
    return bytesOf(unreported) >= maxUnreportedBytes;
  }

  private takeBatch(): readonly Attempt[] {
    let bytes = 0;
    const end = this.unreported.findIndex(({ target, value }, position) => {
      bytes += utf8Bytes(target) + value.length;
      return position === maxReports || (position > 0 && bytes > maxReportedBytes);
    });
    return this.unreported.splice(0, end === -1 ? this.unreported.length : end);
  }
}

function bytesOf(attempts: readonly Attempt[]): number {
  return attempts.reduce((bytes, { value }) => bytes + value.length, 0);
}
