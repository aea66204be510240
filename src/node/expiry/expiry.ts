/**
 * Deletes what is left of deleted data when it is old enough, also in a group that is never called again.
 *
 * The log, an abandoned snapshot and the state machine's remains each have a window. A node that is awake within one runs
 * a **round**, and an idle node sets its alarm for the end of the first. In a round the leader proposes the commands that
 * delete the remains, each node deletes its own log, and the leader visits the other nodes. A node with nothing left has no alarm.
 */

import type { Configuration } from "../../raft/configuration.ts";
import { voteResult } from "../../raft/quorum.ts";
import type { Env } from "../../support/settings/env.ts";
import { exceptionText } from "../base/refusals.ts";
import type { Timers } from "../base/timers.ts";
import { earliestOf, expirySlackMs, type ExpiryWindow } from "../contract/remains.ts";
import type { GroupMembership } from "../membership/group-membership.ts";
import { askStatus } from "../membership/member-record.ts";
import type { NodeEvents } from "../metrics/node-metrics.ts";
import { fullAt, type NodeStatus } from "../protocol/calls.ts";
import type { SqlNodeStorage } from "../storage/sql-storage.ts";
import type { StoreSize } from "../capacity/store-size.ts";
import type { Driver } from "../turn/driver.ts";
import { ExpiryRecord } from "./expiry-record.ts";
import { appliedBy, firstDataMs, lastCommandUpTo } from "./log-age.ts";
import { visitOtherNodes } from "./other-nodes.ts";

export interface ExpiryEnvironment {
  readonly env: Env;
  /** `keepDays`, in milliseconds. */
  readonly keepMs: number;
}

export interface ExpiryHost {
  readonly driver: Driver;
  readonly membership: GroupMembership;
  readonly storeSize: StoreSize;
  readonly events: Pick<NodeEvents, "log">;
  nowMs(): number;
  readonly environment: {
    readonly storage: SqlNodeStorage;
    readonly timers: Timers;
    readonly limits: { readonly cutIdleMs: number };
  };
}

const minuteMs = 60_000;
/** A node that stays awake reads its windows this often. */
const reviewEveryMs = 60 * minuteMs;
/** The leader's alarm comes first, and wakes the others within their windows. */
const followerGraceMs = 10 * minuteMs;
/** A log without data of this last time is deleted as a whole, so that the group need not wake for it again. */
const quietMs = 60 * minuteMs;
/** A round ends after this many entries that have left the oldest remains in place. */
const maxStepsInVain = 100;

export class Expiry {
  private readonly host: ExpiryHost;
  private readonly env: Env;
  private readonly keepMs: number;
  private readonly record: ExpiryRecord;
  /** The first window, with the circumstances in which it was read. */
  private known: {
    readonly window: ExpiryWindow | null;
    readonly timeMs: number;
    readonly isQuiescent: boolean;
    readonly configuration: Configuration;
  } | null = null;
  private isRunning = false;

  constructor(host: ExpiryHost, { env, keepMs }: ExpiryEnvironment) {
    const { storage } = host.environment;
    this.host = host;
    this.env = env;
    this.keepMs = keepMs;
    this.record = new ExpiryRecord(storage.expiry, host.membership, (text) =>
      storage.saveExpiry(text, host.storeSize.bytes >= fullAt * host.storeSize.limit),
    );
  }

  /** Called at the end of each turn. Begins a round if one is due, and returns when the alarm must fire for the next. */
  review(nowMs: number): number {
    const { driver, membership } = this.host;
    const { raft } = driver;
    if (driver.readRefusal !== null || !driver.isActive) return Infinity;
    // An active voter has turns anyway, and an earlier alarm.
    const isIdle = raft.quiescent || !raft.isVoter;
    // The instance may end before its round does.
    if (this.isRunning) return isIdle ? nowMs + followerGraceMs : Infinity;
    const timeMs = this.timeMs(nowMs);
    const window = this.windowAt(timeMs, isIdle);
    if (window === null) return Infinity;
    const byMs = window.byMs + (raft.role === "leader" ? 0 : followerGraceMs);
    // Without a leader, the cluster time of a former member stands still. The group empties that node.
    if (membership.status !== "member" && timeMs < byMs) return Infinity;
    if (timeMs >= (raft.quiescent ? byMs : window.fromMs)) {
      this.begin();
      return this.review(nowMs);
    }
    // A deadline that differs by a millisecond would set the alarm again.
    return isIdle ? Math.ceil((nowMs + byMs - timeMs) / minuteMs) * minuteMs : Infinity;
  }

  /** A node that has just started may know no time but that of its log. */
  private timeMs(nowMs = this.host.nowMs()): number {
    const { clusterTime, log } = this.host.driver.raft;
    return clusterTime.read(nowMs) || log.timeMs(log.lastIndex);
  }

  private windowAt(timeMs: number, isIdle: boolean): ExpiryWindow | null {
    const { known, record } = this;
    const { membership, driver } = this.host;
    const { configuration, quiescent: isQuiescent } = driver.raft;
    const isRecent = known !== null && timeMs < known.timeMs + reviewEveryMs && known.configuration === configuration;
    // Entries that arrive later open no earlier window, unless there was none.
    if (isRecent && (known.isQuiescent === isQuiescent || !isIdle)) {
      if (known.isQuiescent !== isQuiescent) this.known = { ...known, isQuiescent };
      return known.window;
    }
    if (timeMs === 0) return null;
    const isMember = membership.status === "member";
    if (isMember) record.noteMembers(membership, timeMs, this.keepMs);
    const own = this.ownWindow(timeMs);
    const paused = own && { fromMs: Math.max(own.fromMs, record.pausedMs), byMs: Math.max(own.byMs, record.pausedMs) };
    const visit =
      isMember && record.visitMs < Infinity ? { fromMs: record.visitMs - quietMs, byMs: record.visitMs } : null;
    this.known = { window: earliestOf([paused, visit]), timeMs, isQuiescent, configuration };
    return this.known.window;
  }

  /** The first window of what this node stores. */
  private ownWindow(timeMs: number): ExpiryWindow | null {
    const { keepMs } = this;
    const { raft, snapshots, machine } = this.host.driver;
    const local = [firstDataMs(raft.log, machine), snapshots.oldestMs].map((sinceMs) =>
      sinceMs === null ? null : { fromMs: sinceMs + 0.75 * keepMs, byMs: sinceMs + keepMs + expirySlackMs },
    );
    return earliestOf([...local, this.remainsWindow(timeMs)]);
  }

  private remainsWindow(timeMs: number): ExpiryWindow | null {
    const { driver, membership } = this.host;
    return membership.status === "member" ? (driver.machine.remainsWindow?.(timeMs, this.keepMs) ?? null) : null;
  }

  private begin(): void {
    this.isRunning = true;
    // The round begins after the present turn.
    void Promise.resolve()
      .then(() => this.runRound())
      .catch((error: unknown) => this.endRound(this.timeMs(), false, exceptionText(error)))
      // A turn that throws has ended the instance.
      .catch(() => undefined);
  }

  private async runRound(): Promise<void> {
    const { host, record } = this;
    const { driver, membership } = host;
    const isInTouch = (await this.mayWake()) && (await this.catchUp()) !== null;
    const beganMs = this.timeMs();
    if (isInTouch) await this.deleteRemains();
    const { appliedIndex: index } = driver.raft.log;
    const leads = driver.raft.role === "leader";
    const peersHaveAll = (): boolean =>
      [...(driver.raft.leadership?.peers.values() ?? [])].every(({ matchIndex }) => matchIndex >= index);
    if (leads) await this.waitUntil(peersHaveAll);
    await this.deleteLog();
    const emptiesSuperseded = !record.sparesSuperseded(beganMs + quietMs);
    const visit = { membership, index, emptiesSuperseded, catchUp: () => this.catchUp() };
    const isVisitDue = leads || record.visitMs <= beganMs + quietMs;
    const hasVisited = isVisitDue
      ? isInTouch && driver.isActive && (await visitOtherNodes(this.env, visit))
      : undefined;
    this.endRound(beganMs, hasVisited);
  }

  /** @param hasVisited undefined if the round needed no visit */
  private endRound(beganMs: number, hasVisited: boolean | undefined, failure?: string): void {
    const { host, record } = this;
    if (host.driver.hasAborted) return;
    host.driver.turn(host.nowMs(), () => {
      const timeMs = this.timeMs();
      const hasDeletedAll = failure === undefined && timeMs < (this.ownWindow(timeMs)?.fromMs ?? Infinity);
      record.roundEnded(beganMs + quietMs, hasDeletedAll, hasVisited);
      if (!hasDeletedAll || hasVisited === false) {
        const reason = hasDeletedAll ? "another node is unreachable or behind" : "this node could not delete all";
        host.events.log("expiry_delayed", { reason: failure ?? reason });
      }
      this.isRunning = false;
      this.known = null;
    });
  }

  /** A node that wakes without a majority would hold elections until one returns. A status wakes no group. */
  private async mayWake(): Promise<boolean> {
    const { driver, membership } = this.host;
    const { quiescent, configuration, id: own } = driver.raft;
    if (!quiescent || membership.status !== "member") return true;
    const peers = [...configuration.voters, ...configuration.outgoing].filter((id) => id !== own);
    const statuses = await Promise.all(peers.map((id) => this.statusOf(id)));
    const isMember = (id: string): boolean => id === own || statuses[peers.indexOf(id)]?.standing === "member";
    return voteResult(configuration, isMember) === "won";
  }

  private statusOf(id: string): Promise<NodeStatus | null> {
    return askStatus(this.env, this.host.membership.identity.group, id).catch(() => null);
  }

  /** Wakes the group, and waits for all that it has committed. Returns the applied index, or null without a majority. */
  private async catchUp(): Promise<number | null> {
    const { host } = this;
    const { driver, membership } = host;
    // The first attempt can meet a lost leader, and the next an election.
    for (let attempt = 0; attempt < 3 && driver.isActive && membership.status === "member"; attempt += 1) {
      const [nowMs, { term }] = [host.nowMs(), driver.raft];
      const read = await driver.reads.query(null, "linearizable", nowMs + driver.raft.timing.electionMaxMs, nowMs);
      if (read.done) return driver.raft.log.appliedIndex;
      await this.waitUntil(() => driver.raft.leader !== null && driver.raft.term > term);
    }
    return null;
  }

  /** The leader proposes the commands, and the others wait for them. */
  private async deleteRemains(): Promise<void> {
    const { host } = this;
    const { driver } = host;
    let [lastMs, stepsInVain] = [Number.NaN, 0];
    while (driver.isActive && driver.readRefusal === null && stepsInVain < maxStepsInVain) {
      driver.current(host.nowMs());
      const timeMs = this.timeMs();
      const { fromMs = Infinity } = this.remainsWindow(timeMs) ?? {};
      if (timeMs < fromMs) return;
      // The conversion from an object's own time can differ by a moment.
      [lastMs, stepsInVain] = [fromMs, Math.abs(fromMs - lastMs) < 1000 ? stepsInVain + 1 : 0];
      const { appliedIndex } = driver.raft.log;
      if (driver.raft.role === "leader") await this.proposeStep(timeMs);
      if (!(await this.waitUntil(() => driver.raft.log.appliedIndex > appliedIndex))) return;
    }
  }

  private async proposeStep(timeMs: number): Promise<void> {
    const { host, keepMs } = this;
    const { driver } = host;
    const { raft, proposals, machine } = driver;
    const { electionMaxMs } = raft.timing;
    let command = machine.remainsCommand?.(timeMs, keepMs, false) ?? null;
    if (command === null) {
      command = machine.remainsCommand?.(timeMs, keepMs, true) ?? null;
      if (command === null || !(await this.isUnanimous())) return;
      const { remainsRules = 0 } = machine;
      if ((raft.leadership?.rules ?? 0) < remainsRules) {
        // The leader continues with the rules of its last entry.
        raft.commonRules = remainsRules;
        await proposals.confirm(host.nowMs() + electionMaxMs, host.nowMs());
      }
      if ((raft.leadership?.rules ?? -1) < remainsRules) return;
    }
    await proposals.submit([command], host.nowMs() + electionMaxMs, host.nowMs());
  }

  /** Whether every member runs 0.11.0 or later. */
  private async isUnanimous(): Promise<boolean> {
    const { identity, members } = this.host.membership;
    const peers = members.filter(({ id }) => id !== identity.node);
    const statuses = await Promise.all(peers.map(({ id }) => this.statusOf(id)));
    return this.host.driver.isActive && statuses.every((status) => status?.expiresRemains === true);
  }

  /**
   * Deletes the old commands, a step at a time. Later entries of other kinds stay, because the backups of a state machine take
   * a deleted entry for a change.
   */
  private async deleteLog(): Promise<void> {
    const { host } = this;
    const { driver, environment } = host;
    const { snapshots, raft } = driver;
    // A turn deletes a snapshot that this instance has not used for so long.
    if (snapshots.oldestMs !== null) await this.sleep(environment.limits.cutIdleMs + 1);
    driver.turn(host.nowMs(), () => driver.current(host.nowMs()));
    if (!driver.isActive) return;
    const { log } = raft;
    const timeMs = this.timeMs();
    const isQuiet = firstDataMs(log, driver.machine, appliedBy(log, timeMs - quietMs) + 1) === null;
    const index = lastCommandUpTo(log, isQuiet ? log.appliedIndex : appliedBy(log, timeMs - this.keepMs / 2));
    while (host.driver.isActive && log.firstIndex <= Math.min(index, snapshots.sender.pinnedIndex)) {
      driver.turn(host.nowMs(), () => {
        snapshots.compactStep(Math.min(index, snapshots.sender.pinnedIndex));
        environment.storage.deleteCompacted(log.firstIndex);
      });
      if (log.firstIndex <= index) await this.sleep(1);
    }
  }

  /** Waits for at most an election timeout. */
  private async waitUntil(isTrue: () => boolean): Promise<boolean> {
    const { driver } = this.host;
    const nowMs = this.host.nowMs();
    const untilMs = nowMs + driver.raft.timing.electionMaxMs;
    return (await driver.waitUntil(() => isTrue() || undefined, untilMs, nowMs)) === true;
  }

  private sleep(durationMs: number): Promise<void> {
    return new Promise((resolve) => void this.host.environment.timers.start(resolve, durationMs));
  }
}
