/** Draws the programs that a wrapped class runs: turns, with a wait between each two. */

import type { Random } from "../../../simulation/core/random.ts";

/**
 * The library does not see the end of `unseen`. `sync` is followed by a way out that it does not know. `other` ends within the turn
 * of another call, as a long poll does. `block` awaits the service in `blockConcurrencyWhile`, and has its turn there. `listener` has its
 * turn in a callback without an async context.
 */
export const waits = ["service", "timer", "unseen", "sync", "other", "block", "listener"] as const;

export interface Step {
  /** What precedes the turn. */
  readonly wait: (typeof waits)[number] | null;
  readonly delayMs: number;
  /** 0: the turn only reads. */
  readonly rows: number;
  /** Whether it awaits the storage after each row. */
  readonly awaitsStorage?: boolean;
  readonly setsAlarm?: boolean;
}

export interface Program {
  readonly name: string;
  readonly steps: readonly Step[];
  /** Whether the call returns after its first turn, and the others follow unawaited. */
  readonly isDetached?: boolean;
}

/** More than a lazy turn runs one at a time. */
const manyRows = 36;

export function drawProgram(random: Random, name: string, mayBlock: boolean): Program {
  const kinds = waits.filter((wait) => mayBlock || wait !== "block");
  const steps = Array.from({ length: random.pick([1, 1, 2, 3, 5]) }, (_, at) => ({
    wait: at === 0 ? null : random.pick([...kinds, "service", "unseen"] as const),
    delayMs: random.pick([1, 3, 10, 50, 400, 2000]),
    rows: random.chance(0.05) ? manyRows : random.pick([0, 1, 2]),
    awaitsStorage: random.chance(0.3),
    setsAlarm: random.chance(0.05),
  }));
  return { name, steps, isDetached: random.chance(0.15) };
}

/** A program that writes before and after each of these waits. */
export function writing(name: string, between: readonly Step["wait"][] = [], delayMs = 20): Program {
  return { name, steps: [null, ...between].map((wait) => ({ wait, delayMs, rows: 1 })) };
}

export function reading(name: string, between: readonly Step["wait"][] = [], delayMs = 0): Program {
  return { name, steps: [null, ...between].map((wait) => ({ wait, delayMs, rows: 0 })) };
}
