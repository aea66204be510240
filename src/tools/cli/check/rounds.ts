/**
 * Runs rounds of faults under a workload, and checks the history of each.
 *
 * In one round, a few clients read, write and compete for a lock (`Workload`), and record their calls with the results.
 * Meanwhile the leadership is transferred and nodes are restarted (`faultsOfRound`). Afterwards the record must be
 * linearizable, a watch must have reported each write once and in order, and the lock must have had one holder at a
 * time.
 */

import { checkLinearizability } from "../../linearizability/check.ts";
import { describeCall } from "../../linearizability/key-value-call.ts";
import { keyValueModel } from "../../linearizability/key-value-model.ts";
import { lockModel } from "../../linearizability/lock-model.ts";
import { checkRevisionOrder } from "../../linearizability/revision-order.ts";
import { messageOf } from "../exit.ts";
import { formatCount, formatDuration, plural } from "../../../support/format.ts";
import { faultsOfRound, injectFault } from "./faults.ts";
import type { Scratch } from "./scratch.ts";
import { failed, type FaultRow, type Outcome, passed, reportBug, seeLogs, skipped, warned } from "./verdict.ts";
import { WatchedChanges } from "./watched.ts";
import { type KeyOperation, Workload } from "./workload.ts";

/**
 * The four lines of the report that the rounds decide. `faults` is about whether the group served again after each
 * fault.
 */
type Subject = "faults" | "linearizable" | "watch" | "lock";

/**
 * The TTL of the anchor, a lock that each round acquires before its first fault and never renews. The TTL is longer
 * than any round, so if the anchor is gone at the end, a fault has lost it.
 */
const anchorTtlMs = 600_000;

/**
 * Runs rounds one at a time, and adds up their results. Each round uses keys with a prefix of its own, so its history
 * can be checked alone and then dropped. A soak therefore keeps only one history in memory at a time.
 */
export class Rounds {
  /** Each fault of all rounds so far, with the time for which it has interrupted the writes. */
  readonly faults: FaultRow[] = [];
  private readonly scratch: Scratch;
  /** How long the clients work before each fault. */
  private readonly calmMs: number;
  /** The failure or warning of each subject that has one. It replaces the summary that `outcomes` would report. */
  private readonly problems: Partial<Record<Subject, Outcome>> = {};
  /**
   * The totals of all rounds. `unknown` counts the writes whose client never learned the outcome, `changes` those that
   * the watch has reported, and `grants` the acquisitions of the contested lock.
   */
  private readonly counts = { rounds: 0, operations: 0, unknown: 0, changes: 0, grants: 0 };

  constructor(scratch: Scratch, calmMs: number) {
    this.scratch = scratch;
    this.calmMs = calmMs;
  }

  get hasFailed(): boolean {
    return Object.values(this.problems).some(({ status }) => status === "failed");
  }

  get outcomes(): Record<Subject, Outcome> {
    const { rounds, operations, unknown, changes, grants } = this.counts;
    const pauseMs = this.faults.reduce((max, fault) => Math.max(max, fault.pause_ms), 0);
    const ofRounds = (detail: string): Outcome => (rounds === 0 ? skipped("No round was completed.") : passed(detail));
    return {
      faults: ofRounds(`${plural(this.faults.length, "fault")}. Writes paused for at most ${formatDuration(pauseMs)}.`),
      linearizable: ofRounds(`${formatCount(operations)} reads and writes, ${unknown} with an unknown outcome.`),
      watch: ofRounds(`${plural(changes, "change")}, each reported once and in order.`),
      lock: ofRounds(`Held ${plural(grants, "time")} by one client at a time, with rising tokens.`),
      ...this.problems,
    };
  }

  /**
   * Runs one round. It never throws: an error becomes a failure of the subject `faults`, unless the user has
   * interrupted the check with `signal`.
   */
  async run(progress: (text: string) => void, signal: AbortSignal): Promise<void> {
    try {
      await this.runOne(`r${this.counts.rounds + 1}-`, progress);
    } catch (error) {
      if (signal.aborted) return;
      const cause = this.scratch.signal.aborted ? "The round did not end in time." : messageOf(error);
      this.problems.faults ??= failed(cause, seeLogs);
    }
  }

  private async runOne(prefix: string, progress: (text: string) => void): Promise<void> {
    const { scratch } = this;
    const [client, { signal }] = [scratch.client(), scratch];
    // The round holds this lock through all faults, and checks at its end that it still has the same fencing token.
    const anchor = await client.lock(`${prefix}anchor`, { ttlMs: anchorTtlMs, signal });
    const watched = new WatchedChanges(await client.watch({ prefix, signal }));
    const load = new Workload(scratch, prefix);
    try {
      await this.injectAll(load, progress);
      signal.throwIfAborted();
      this.assessKeys(load.operations);
      const missed = await watched.compare(scratch, load.operations);
      if (missed.length > 0) this.problems.watch = failed("The watch differs from the writes.", reportBug, missed);
      const holder = await client.lockHolder(`${prefix}anchor`, { signal });
      this.assessLocks(load, anchor.held && holder?.token === anchor.token);
      this.counts.changes += watched.changes.length;
      this.counts.rounds += 1;
    } finally {
      watched.close();
    }
  }

  /**
   * Causes the faults of a round in order, and then stops the clients. If a fault can't be caused, or the group does
   * not recover from it, this records the failure and returns, so that the history up to that moment is still checked.
   */
  private async injectAll(load: Workload, progress: (text: string) => void): Promise<void> {
    try {
      for (const [at, kind] of faultsOfRound.entries()) {
        progress(`round ${this.counts.rounds + 1}, fault ${at + 1} of ${faultsOfRound.length}`);
        await this.scratch.wait(this.calmMs);
        const row = await injectFault(kind, this.scratch, load);
        if (row !== undefined) this.faults.push(row);
      }
      await this.scratch.wait(this.calmMs);
    } catch (error) {
      this.scratch.signal.throwIfAborted();
      this.problems.faults = failed(messageOf(error), seeLogs);
    } finally {
      await load.stop();
    }
  }

  private assessKeys(operations: readonly KeyOperation[]): void {
    const { verdict, findings, unknown } = checkLinearizability(keyValueModel, operations);
    const revisions = operations.flatMap(({ call, invokedAtMs, completion }) => {
      if (completion?.answer.kind !== "written") return [];
      const { revision = 0 } = completion.answer;
      return [{ text: describeCall(call), invokedAtMs, atMs: completion.atMs, revision, isWrite: true }];
    });
    const disorder = checkRevisionOrder(revisions);
    this.counts.operations += operations.length;
    this.counts.unknown += unknown;
    if (verdict === "violated" || disorder.length > 0) {
      const detail = "No order of the reads and writes explains their results.";
      this.problems.linearizable = failed(detail, reportBug, [...findings, ...disorder]);
    } else if (verdict === "unknown") {
      this.problems.linearizable = warned("Too many outcomes are unknown to decide.", "Repeat the check.");
    } else if (revisions.length === 0) {
      this.problems.linearizable = failed("No write was acknowledged.", seeLogs);
    }
  }

  private assessLocks({ lockOperations, lastError }: Workload, isAnchorHeld: boolean): void {
    const { verdict, findings } = checkLinearizability(lockModel, lockOperations);
    const grants = lockOperations.filter(({ call }) => call.kind === "acquire").length;
    this.counts.grants += grants;
    if (verdict === "violated") {
      this.problems.lock = failed("Two clients held the lock at once, or its token did not rise.", reportBug, findings);
    } else if (!isAnchorHeld) {
      this.problems.lock = failed("A lock was lost before its TTL had ended.", reportBug);
    } else if (grants === 0) {
      this.problems.lock = failed(`No client got the lock. ${lastError}`, seeLogs);
    } else if (verdict === "unknown") {
      this.problems.lock = warned("Too many outcomes are unknown to decide.", "Repeat the check.");
    }
  }
}
