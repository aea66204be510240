/**
 * The context of a command, for the methods and the parts that it runs.
 *
 * One command can run several methods, as when the timer finds twenty schedules due.
 */

import { type Circumstances, decodeResult } from "../codec/call-codec.ts";
import { readMark, writeMark } from "../base/marks.ts";
import type { CommandContext, Retry } from "../base/parts.ts";
import type { Moment } from "../sandbox/deterministic-globals.ts";
import { isLongFor } from "./space-check.ts";
import type { Runner, Steps } from "../base/steps.ts";
import type { Sql } from "../../support/sql/sql.ts";
import type { BudgetedEntry } from "../../node/turn/preparation.ts";

/**
 * `nextNumber` derives its numbers from the index of the entry, so that they need no stored counter. Each entry has a
 * range of this size.
 */
const numbersPerEntry = 0x1_0000;
/**
 * A forced recovery raises the index to 16 digits, whose product with `numbersPerEntry` would not be a safe integer. So
 * from this number on, a stored counter provides the numbers.
 */
const firstCounted = 2 ** 50;

/**
 * A command starts no further method once it has changed this many bytes, because all its changes go into the log at
 * once. The last method can still add twice as much.
 */
const maxBytesBefore = 4_000_000;
/** A command starts no further method once it has used this many numbers, so that each method has 60,000 left. */
const maxNumbersBefore = 5535;

export interface ContextHost {
  /** A handle of the database whose writes enter the command's record in the log. */
  readonly sql: Sql;
  /** About how many bytes the command has in the log so far. */
  changedBytes(): number;
  readonly runner: Runner;
  hasMethod(method: string): boolean;
  /** Whether the tables are old, or the constructor has failed. */
  isUnready(): boolean;
  /** How many runs have failed because their writes did not fit. */
  spaceRefusals(): number;
  /** Runs a method of the class, and discards its return value. */
  run(method: string, args: readonly unknown[], moment: Moment, command: CommandContext): Steps<Uint8Array>;
  failed(method: string, error: unknown): void;
}

export class Context implements CommandContext {
  timeMs: number;
  readonly clusterMs: number;
  readonly hosts: readonly string[];
  private readonly host: ContextHost;
  private readonly circumstances: Circumstances;
  private readonly next: BudgetedEntry;
  private numbers = 0;
  private runs = 0;
  /**
   * The methods that parts have asked for in a command that may await. Parts are synchronous, so `finish` runs these
   * later.
   */
  private readonly postponed: Steps<void>[] = [];

  /** @param objectMs the object's time. The leaders' clocks differ, but time never goes back. */
  constructor(host: ContextHost, circumstances: Circumstances, next: BudgetedEntry, objectMs: number) {
    this.host = host;
    this.circumstances = circumstances;
    this.next = next;
    this.timeMs = Math.max(objectMs, circumstances.timeMs);
    this.clusterMs = next.timeMs;
    this.hosts = circumstances.hosts;
  }

  /** The time and the random numbers of the next method. */
  get moment(): Moment {
    return { timeMs: this.timeMs, seed: nextSeed(this.circumstances.seed, this.runs) };
  }

  get isFull(): boolean {
    return this.host.changedBytes() > maxBytesBefore || this.numbers > maxNumbersBefore;
  }

  get mayGoOn(): boolean {
    if (isLongFor(this.next.space, this.host.changedBytes()) && this.runs > 0) return false;
    return (this.next.budget?.allows(this.runs) ?? this.runs < this.next.most) && this.postponed.length === 0;
  }

  nextNumber(): number {
    this.numbers += 1;
    if (this.numbers >= numbersPerEntry) {
      throw new RangeError(`One call can request at most ${numbersPerEntry - 1} schedules, effects and messages.`);
    }
    const { index } = this.next;
    if (index * numbersPerEntry < firstCounted) return index * numbersPerEntry + this.numbers;
    // Adding the index skips the numbers that the nodes lost in a forced recovery have handed out.
    const number = Math.max(firstCounted + index, (readMark(this.host.sql, "number") ?? 0) + 1);
    writeMark(this.host.sql, "number", number);
    return number;
  }

  hasMethod(method: string): boolean {
    return this.host.hasMethod(method);
  }

  run(method: string, args: readonly unknown[], atLeastMs = 0, retry?: Retry): void {
    const { runner } = this.host;
    const steps = this.stepsOf(method, args, atLeastMs, retry);
    if (runner.canAwait) this.postponed.push(steps);
    else runner.now(steps);
  }

  afterMethods(work: () => void): void {
    if (this.postponed.length === 0) work();
    else this.postponed.push(this.stepsWith(work));
  }

  /** Call it when the parts have done their work. */
  *finish(): Steps<void> {
    for (const steps of this.postponed.splice(0)) yield* steps;
  }

  private *stepsWith(work: () => void): Steps<void> {
    work();
    yield* this.finish();
  }

  private *stepsOf(method: string, args: readonly unknown[], atLeastMs: number, retry?: Retry): Steps<void> {
    this.timeMs = Math.max(this.timeMs, atLeastMs);
    this.runs += 1;
    const spaceRefusals = this.host.spaceRefusals();
    const result = decodeResult(yield* this.host.run(method, args, this.moment, this));
    if (result.kind !== "threw") return;
    this.host.failed(method, result.error);
    if (this.host.spaceRefusals() > spaceRefusals) retry?.("space", result.error);
    else retry?.(this.host.isUnready() ? "start" : "error", result.error);
  }
}

/** Gives each method of one command random numbers of its own. */
function nextSeed(seed: Uint8Array, count: number): Uint8Array {
  const next = new Uint8Array(seed);
  const view = new DataView(next.buffer);
  view.setUint32(0, (view.getUint32(0) + count) >>> 0);
  return next;
}
