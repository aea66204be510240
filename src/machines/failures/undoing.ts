/**
 * Undoes the command at which a user's state machine fails, and goes on with the next one.
 *
 * Usually a savepoint does that. If SQLite has ended the transaction, or if the fault shows only after `apply` has returned,
 * the instance ends before the platform commits the turn. The next instance then fails the command without running it.
 */

import type { Entry } from "../../raft/entry.ts";
import { RowHash } from "../../support/sql/row-hash.ts";
import type { HostedMachine } from "../../node/contract/internal.ts";
import type { CommittedCommand } from "../../node/state-machine.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { detachedText } from "../../support/memory/detached-text.ts";
import { messageOf } from "../../node/base/refusals.ts";
import type { ApplySteps, Failures } from "../../node/turn/failures.ts";
import { refuseLaterEnvelope } from "../../group/client/envelope.ts";
import { isNodeError } from "../guard/machine-sql.ts";

/** What the instances of a node hand on to each other, in the memory of their isolate. */
export interface UndoingMemory {
  /** The last commands that could be undone only by ending the instance, by their hashes. */
  fatal?: Map<string, { readonly untilMs: number; readonly message: string }> | undefined;
  /** Set when an unknown command of a batch has ended an instance. */
  appliesSingly?: boolean;
}

export interface UndoingHost {
  readonly memory: UndoingMemory;
  /** Runs work whose writes an exception rolls back, without the rest of the turn. */
  undoable<Result>(work: () => Result): Result;
  /** See `MachineGuard.command`. */
  failedCommand(): CommittedCommand | null;
  /** See `MachineGuard.thrown`. */
  thrown(): unknown;
  /** Called after commands were rolled back. Returns a new state machine, because the last one may have them in its memory. */
  renew(): HostedMachine;
  /** Ends the instance, and so undoes its turn. The next one does not pause, because it knows more than this one. */
  restart(error: Error): void;
  /** Called when an exception has become the result of a command. */
  failed(index: number, error: unknown): void;
}

/** A row or an allocation that is too large, or a conflict whose resolution is `ROLLBACK` (workerd, 2027-01). */
const endsTransaction = /\bSQLITE_(?:TOOBIG|NOMEM|CONSTRAINT)/;
/** For this long, a command that equals a fatal one fails without being run. Its caller's retries would each end every node. */
const fatalMs = 30_000;
/** What an isolate remembers for each node. A trigger can put a user's text into the message. */
const maxFatal = { commands: 32, messageLength: 300 } as const;
/** A write is traced to its command through this many steps of a chain of promises. Each `await` takes one to three. */
const maxLateSteps = 100;
const none: readonly Entry[] = [];
const resolved = Promise.resolve();

export class Undoing implements Failures {
  private readonly host: UndoingHost;
  /** The applied commands that have started the microtask which is running. */
  private late = none;
  private isEnding = false;

  constructor(host: UndoingHost) {
    this.host = host;
  }

  /** A batch that throws is undone, and repeated in single commands. */
  attempt<Returned>(entries: readonly Entry[], steps: ApplySteps<Returned>): void {
    // Such a command has not failed, so an operator may not skip it either.
    for (const { data } of entries) refuseLaterEnvelope(data);
    const { memory } = this.host;
    const isSingle = entries.length === 1;
    let error: unknown = entries.map((entry) => fatalError(memory, entry)).find((one) => one !== undefined);
    if (error === undefined && (isSingle || memory.appliesSingly !== true)) {
      try {
        return steps.keep(entries, this.applyTraced(entries, steps));
      } catch (error_) {
        steps.renewed(this.renew(entries, error_, steps));
        error = error_;
      }
    }
    for (const entry of entries) {
      if (isSingle) this.fail(entry, error, steps);
      else this.attempt([entry], steps);
    }
  }

  private fail<Returned>(entry: Entry, error: unknown, steps: ApplySteps<Returned>): void {
    const { memory } = this.host;
    const { fatal } = memory;
    // If the node stops here, its next instance runs the command again.
    memory.fatal = undefined;
    steps.failed(entry, error);
    memory.fatal = fatal;
    this.host.failed(entry.index, error);
  }

  /**
   * Called for a write outside of `apply`. If a command has left it behind, the instance ends. The turn is not committed
   * before its microtasks are over, so no caller has the command's result.
   */
  blameWrite(head: string): void {
    const { host } = this;
    const [entry, other] = this.late;
    if (entry === undefined) return;
    const error = new Error(
      `apply() wrote after it had returned, as behind an await: ${head}. Call only synchronous functions in apply().`,
    );
    if (other === undefined) rememberFatal(host.memory, entry, error);
    else host.memory.appliesSingly = true;
    // The wait lets one restart serve all such commands of the turn.
    if (!this.isEnding) repeatInMicrotasks((left) => left === 0 && host.restart(error));
    this.isEnding = true;
  }

  /** Microtasks run in the order of their queue. So all that `apply` starts stays between two chains that begin around it. */
  private applyTraced<Returned>(entries: readonly Entry[], steps: ApplySteps<Returned>): Returned {
    let applied = none;
    repeatInMicrotasks(() => (this.late = applied));
    try {
      const returned = this.host.undoable(() => steps.apply(entries));
      applied = entries;
      return returned;
    } finally {
      repeatInMicrotasks(() => (this.late = none));
    }
  }

  /** Replaces a state machine that has thrown. Throws its error again if the fault is the node's, or if the transaction has ended. */
  private renew<Returned>(entries: readonly Entry[], error: unknown, steps: ApplySteps<Returned>): HostedMachine {
    const { host } = this;
    const failed = entries.find(({ index }) => index === host.failedCommand()?.index);
    if (failed !== undefined) steps.blame(failed);
    const reason = messageOf(error);
    if (error !== host.thrown() && isNodeError(error)) throw error;
    try {
      const machine = host.renew();
      steps.blame(null);
      return machine;
    } catch (error_) {
      if (!endsTransaction.test(reason) || !messageOf(error_).includes(reason)) throw error_;
      // No start is possible, because the error has ended the transaction.
      if (failed !== undefined) rememberFatal(host.memory, failed, error);
      throw error;
    }
  }
}

function rememberFatal(memory: UndoingMemory, entry: Entry, error: unknown): void {
  const message = detachedText(messageOf(error).slice(0, maxFatal.messageLength));
  memory.fatal ??= new BoundedMap(maxFatal.commands);
  memory.fatal.set(hashOf(entry), { untilMs: entry.timeMs + fatalMs, message });
}

/** Returns the error of a command that would end the instance again, or undefined. */
function fatalError({ fatal }: UndoingMemory, entry: Entry): Error | undefined {
  if (fatal === undefined || [...fatal.values()].every(({ untilMs }) => untilMs < entry.timeMs)) return undefined;
  const found = fatal.get(hashOf(entry));
  return found !== undefined && entry.timeMs <= found.untilMs ? new Error(found.message) : undefined;
}

function hashOf({ data }: Entry): string {
  const hash = new RowHash();
  hash.add(new Uint8Array(data).buffer);
  return hash.value;
}

function repeatInMicrotasks(work: (left: number) => unknown): void {
  let left = maxLateSteps;
  const step = (): void => {
    left -= 1;
    work(left);
    if (left > 0) void resolved.then(step);
  };
  void resolved.then(step);
}
