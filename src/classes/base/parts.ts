/**
 * The contract of the parts of a replicated object.
 *
 * A "part" is one of the library's own features of an object: schedules, effects, the list of connected clients, or the
 * notices for backups. Each keeps its state in tables beside those of the class, so that it commits together with a
 * method's writes.
 */

import type { ByteReader } from "../../support/bytes/records.ts";

/**
 * Arranges another run of a method that has failed: for lack of space, because the class could not start, or with an
 * error of its own.
 */
export type Retry = (cause: "space" | "start" | "error", error: unknown) => void;

export interface CommandContext {
  /** The cluster time, by which the machine's timers run. */
  readonly clusterMs: number;
  /** The time that methods see. */
  readonly timeMs: number;
  /** The hosts that effects may call, as wrangler.toml lists them. */
  readonly hosts: readonly string[];
  /** Returns a number that is larger than all earlier ones of this object. */
  nextNumber(): number;
  /** Whether so much was written that no other method may run in this command. */
  readonly isFull: boolean;
  /** Whether the leader has the time and the space for another method. */
  readonly mayGoOn: boolean;
  /** Whether the code of this node has the method. During a deploy, only other nodes may have it. */
  hasMethod(method: string): boolean;
  /**
   * Runs a method like a call without a caller: if it throws, its effect is undone and the error is logged.
   *
   * @param retry called if it throws
   */
  run(method: string, args: readonly unknown[], atLeastMs?: number, retry?: Retry): void;
  /**
   * Calls `work` when the methods that were passed to `run` have ended. If the command may await, `run` only queues its
   * method, so `work` is queued too. `isFull` counts the writes of a method only once it has run.
   */
  afterMethods(work: () => void): void;
}

/**
 * A part creates its tables in its constructor, if they do not exist. What it writes while a method runs is undone if that
 * method throws, because it is in the same database.
 */
export interface Part {
  /** The cluster time at which `timeHasCome` has something to do; null for never. */
  nextTimerMs?(): number | null;
  /** Called with each command of the machine's timer, and does what is due in a bounded number of steps. */
  timeHasCome?(context: CommandContext): void;
  /** Applies a command of this part. Throws a `MalformedError` for invalid bytes, before it writes. */
  apply?(command: ByteReader, context: CommandContext): void;
  /** Called on each node after commands were applied and stored. */
  publish?(): void;
}

/** One moment, by the time of the cluster and by that of the object. */
export type Clock = Pick<CommandContext, "clusterMs" | "timeMs">;

/** The numbers of the parts in commands, which never change. */
export const partNumbers = { schedules: 0, effects: 1, presence: 2, notices: 3 } as const;
