/** The hooks that only this package's own state machines define, and that it does not export. */

import type { StateMachine } from "../state-machine.ts";
import type { RemainsHooks } from "./remains.ts";

/** A state machine as its node sees it. */
export interface HostedMachine extends StateMachine, EnvelopeHooks, StoreHooks, ClassHooks, RemainsHooks {}

/** The hooks by which `exactlyOnce` keeps results. */
interface EnvelopeHooks {
  /** Whether `apply` takes a command in the envelope of `raftGroup`. */
  readonly readsEnvelopes?: true;

  /** Whether a command has the format of a later release. The leader refuses it, because it would stop every node. */
  isLater?(command: Uint8Array): boolean;

  /** Returns the secret random bytes that came with a command of `raftGroup`. With this hook, `apply` gets one command at a time. */
  seedOf?(command: Uint8Array): Uint8Array | undefined;

  /** Surrounds the calls of `apply` that `seedOf` has made of one batch, so that their results can be stored together. */
  together?<Result>(apply: () => Result): Result;

  /** Returns the result of a command that repeats an applied one. */
  keptResult?(command: Uint8Array, timeMs: number): Uint8Array | undefined;

  /**
   * Returns commands that only delete expired results. The leader proposes them at once, while a command waits for `mustWait` or
   * for space.
   *
   * @param openEntries how many entries are applied before them
   */
  sweeps?(timeMs: number, openEntries: number): readonly Uint8Array[];
}

/** The hooks of the key-value store. Replicated classes use `minRules` too. */
interface StoreHooks {
  /**
   * Rules that every release which may be a member can apply. The leader uses them without asking its peers, so also
   * while one is down.
   */
  readonly minRules?: number;

  /**
   * Returns true if a command changes nothing that a present subscriber receives, whatever commands come before it. A leader
   * with subscribers predicts only such commands, and applies all others at once.
   */
  isUnwatched?(command: Uint8Array): boolean;

  /** Replaces `maxHoldMs` for a predicted command, while the leader serves no reads. It may pass by one heartbeat. */
  unreadHoldMs?(command: Uint8Array): number | undefined;

  /**
   * Returns true while a timer command would do harm if an entry before it had removed its cause. The leader then
   * proposes it only when its whole log is applied.
   */
  timerNeedsCause?(): boolean;
}

/** The hooks of replicated classes. */
interface ClassHooks {
  /**
   * Whether a snapshot of 0.2.0 may have changed this state. If that is true at any node, the commands of `prepare` wait
   * until all of the leader's state is compared, also while it is disputed.
   */
  mayDiffer?(): boolean;

  /** Replaces `query`. It returns a promise if the read has to run after this turn, and so perhaps on a later state. */
  queryOrWait?(query: Uint8Array): Uint8Array | Promise<LateAnswer>;

  /** The methods of a replicated class that only read. A caller learns them with the leader, from a node's status. */
  readonly readMethods?: readonly string[];

  /** Whether the log keeps the result of each call of a class that is not among its `readMethods`. */
  readonly keepsResults?: boolean;

  /** Shown in a node's status. */
  readonly unseenRefusal?: UnseenRefusal | undefined;

  /** Shown in a node's status. */
  readonly failingSchedule?: FailingSchedule | undefined;

  /** Called on each founder of a replicated object that a restore creates. It then refuses calls until it has its rows. */
  awaitRows?(): void;

  /** Shown in a node's status. It is cached, so it can be read at every turn. */
  readonly failingWork?: WorkFailures | undefined;

  /** The first of the `startSteps` of a replicated class that has not succeeded, and its exception if it has failed. */
  readonly startup?: {
    readonly step: number;
    readonly failure?: string;
    readonly awaitsRestore?: true;
    readonly isMigrating?: boolean;
    /** See `StartGate.unstarted`. */
    readonly unstarted?: "unchecked" | "refused";
  };
}

/** The answer to a read that has run after its turn. */
export interface LateAnswer {
  /** Null if the read has to begin again. */
  readonly result: Uint8Array | null;
  /** The last command that the machine had applied by then, or 0 if it has applied none. */
  readonly index: number;
}

/** A scheduled method or the alarm of a replicated class that has thrown, and waits for its retry. */
export type FailingSchedule = {
  readonly method: string;
  /** What `unschedule` takes. Missing for the alarm. */
  readonly id?: number;
  /** When it was first due, in milliseconds since 1970. */
  readonly sinceMs: number;
};

/** The protocol's `FailingWork`, which this contract can't import. */
type WorkFailures = Readonly<Record<"failing" | "setAside" | "waiting" | "sinceMs", number>> & {
  readonly kind: "effect" | "schedule" | "alarm";
  readonly target: string;
  readonly error: string;
};

/** Something that a replicated class is not allowed to do, and of which no caller got the error. */
export interface UnseenRefusal {
  /** Empty for work outside of a call. */
  readonly method: string;
  readonly reason: string;
  /** In milliseconds since 1970. */
  readonly atMs: number;
}

/** The error of a command for which `apply` has not returned what it must. */
export const invalidResults = "apply() must return an array with one Uint8Array for each command, and can't be async.";
