/**
 * Replaces the missing members of a group: the leader examines its peers, and proposes each step of the repair.
 *
 * With `RAFT_REPAIR`, a member that has lost its storage or stays unreachable is replaced without an operator. In each
 * round the leader calls its silent peers to find out why they are silent, asks `RepairPlan` for the next step, and
 * performs it. The progress is part of the group's configuration, so the next leader can continue.
 *
 * A whole group may still have chores for later, such as deleting the data of a replaced node. An idle group has no
 * heartbeats, so this class also says when the alarm has to wake it for such work.
 */

import { type Env, readRepair, type Repair } from "../../support/settings/env.ts";
import { internalPath, type NodeStatus, type Refusal, unlistedMessage } from "../protocol/calls.ts";
import { parseJson } from "../../support/json/json.ts";
import { changeConfiguration, leaveJoint } from "../../raft/configuration-change.ts";
import { type Configuration, isJoint } from "../../raft/configuration.ts";
import type { MemberChange, NodeId } from "../../raft/entry.ts";
import type { Leader } from "../../raft/leader.ts";
import { callObject } from "../transport/peer-calls.ts";
import type { Driver } from "../turn/driver.ts";
import type { Administration } from "./administration.ts";
import type { GroupMembership } from "./group-membership.ts";
import { askStatus, askToEmpty, recordMembers } from "./member-record.ts";
import { type Health, RepairPlan, type RepairReport, type RepairStep } from "./repair-plan.ts";
import {
  fingerprintOf,
  isWhole,
  maxQuiescenceMs,
  repairChange,
  repairStateOf,
  type Replacement,
} from "../storage/repair-state.ts";
import { currentState, displacedIn, nextChoreMs, type SeatView } from "./seats.ts";

export interface RepairEnvironment {
  readonly settings: Repair;
  readonly env: Env;
}

/** Null if the deployment does not repair its groups. */
export function repairEnvironment(env: Env): RepairEnvironment | null {
  const settings = readRepair(env);
  return settings && { settings, env };
}

export interface RepairerHost {
  readonly driver: Driver;
  readonly membership: GroupMembership;
  readonly administration: Administration;
  readonly events: { log(event: "configuration", fields: RepairReport): void };
  readonly leaderChoice: { readonly voter: NodeId | null };
  /** The last other node that this instance has known as the leader. */
  readonly formerLeader: NodeId | null;
  nowMs(): number;
}

/** The state of the repair in one configuration, with the time of its next chore. */
type Known = SeatView & { readonly choreMs: number };

/**
 * A step calls this after an `await`, to get a plan for the present situation. It returns null if the configuration has
 * changed since the step began, or if this node may no longer take the step.
 */
type Replan = () => RepairPlan | null;

type Findings = ReadonlyMap<NodeId, Health>;

/** Runs only when the alarm fires, which it does for each heartbeat of a leader. So no request pays for it. */
export class Repairer {
  private readonly host: RepairerHost;
  private readonly environment: RepairEnvironment;
  private known: Known | null = null;
  /** Since when this leader has been calling its peers without a pause. */
  private watch: { readonly leadership: Leader; readonly sinceMs: number; lastMs: number } | null = null;
  /** Infinite while a round runs. */
  private nextRoundMs = Number.NEGATIVE_INFINITY;
  /** The deadline for which this node has last woken its group. */
  private wokenForMs: number | null = null;
  private nextTraceMs = Number.NEGATIVE_INFINITY;
  private lastObstacle = "";

  constructor(host: RepairerHost, environment: RepairEnvironment) {
    this.host = host;
    this.environment = environment;
  }

  /** When this node has to wake its quiescent group. The former leader goes first, and the other voters follow in case it is gone. */
  get deadlineMs(): number {
    const { state, choreMs } = this.view;
    if (isWhole(state) && choreMs === Number.POSITIVE_INFINITY) return choreMs;
    const { driver, membership } = this.host;
    const { clusterTime, configuration, timing, id } = driver.raft;
    const quiescent = clusterTime.quiescentState;
    const position = configuration.voters.indexOf(id);
    if (quiescent === false || position < 0 || membership.status !== "member") return Number.POSITIVE_INFINITY;
    const pauseMs = maxQuiescenceMs(state, this.environment.settings, quiescent.sinceMs, choreMs);
    const timeouts = quiescent.led ? 0 : 2 + position;
    const atMs = quiescent.sinceMs + Math.max(pauseMs, timing.electionMaxMs) + timeouts * timing.electionMaxMs;
    return atMs === this.wokenForMs ? Number.POSITIVE_INFINITY : atMs;
  }

  get status(): Pick<NodeStatus, "displaced"> {
    const displaced = displacedIn(this.view).map(({ id, seat }) => ({ id, home: seat.region }));
    return displaced.length === 0 ? {} : { displaced };
  }

  alarm(): void {
    const { driver } = this.host;
    const nowMs = this.host.nowMs();
    if (!driver.isActive) return;
    if (nowMs >= this.deadlineMs) this.wakeGroup(nowMs);
    const { leadership, quiescent, timing } = driver.raft;
    if (leadership === null || quiescent) return;
    if (this.watch?.leadership !== leadership || nowMs - this.watch.lastMs > timing.electionMaxMs) {
      this.watch = { leadership, sinceMs: nowMs, lastMs: nowMs };
    }
    this.watch.lastMs = nowMs;
    if (nowMs < this.nextRoundMs) return;
    const isSilent = (id: NodeId): boolean => !this.host.administration.hears(leadership, id);
    const isWatched = nowMs - this.watch.sinceMs >= timing.electionMaxMs;
    const silent = isWatched ? [...leadership.peers.keys()].filter(isSilent) : [];
    const { state, choreMs } = this.view;
    if (silent.length > 0 || !isWhole(state) || nowMs >= choreMs) void this.runRound(leadership, silent);
  }

  private get view(): Known {
    const { configuration } = this.host.driver.raft;
    if (this.known?.configuration !== configuration) {
      const regionOf = (id: NodeId): string => this.host.membership.hintOf(id) ?? "";
      const stored = { configuration, regionOf, state: repairStateOf(configuration) };
      const view = { ...stored, state: currentState(stored) };
      this.known = { ...view, choreMs: nextChoreMs(view) };
    }
    return this.known;
  }

  private wakeGroup(nowMs: number): void {
    const { driver } = this.host;
    const { leadership, leader } = driver.raft;
    this.wokenForMs = this.deadlineMs;
    if (leadership === null) driver.wakeGroup(leader, nowMs);
    else driver.turn(nowMs, () => leadership.wake(nowMs));
  }

  /** Examines the silent peers, and takes steps until one has to wait. */
  private async runRound(leadership: Leader, silent: readonly NodeId[]): Promise<void> {
    const { raft } = this.host.driver;
    this.nextRoundMs = Number.POSITIVE_INFINITY;
    try {
      const examined = fingerprintOf(raft.configuration);
      const findings = new Map(await Promise.all(silent.map(async (id) => [id, await this.examine(id)] as const)));
      // Meanwhile an operator may have given one of these names to another storage.
      let goesOn = examined === fingerprintOf(raft.configuration);
      while (goesOn) goesOn = await this.takeStep(leadership, findings);
    } finally {
      this.nextRoundMs = this.host.nowMs() + (silent.length > 0 ? raft.timing.electionMinMs : 0);
    }
  }

  /**
   * Finds out why a peer is silent. If it responds with the expected storage, its health is `unknown`, and it is not
   * replaced. It may run another release, which a new object would run too.
   */
  private async examine(id: NodeId): Promise<Health> {
    const { membership, driver } = this.host;
    const callee = { group: membership.identity.group, node: id, hint: membership.hintOf(id) };
    const call = callObject(
      this.environment.env.RAFT_NODE,
      callee,
      internalPath.status,
      driver.raft.timing.electionMaxMs,
    );
    const response = await call.catch(() => null);
    if (response === null) return "unreachable";
    // Only nodes write these bodies.
    const body = (parseJson(response.body) ?? {}) as Partial<NodeStatus & Refusal>;
    if (response.by !== id) return body.message === unlistedMessage ? "lost" : "unreachable";
    if (body.storageId === undefined) return "unknown";
    const storageId = membership.storageOf(id) ?? body.storageId;
    if (body.standing === "fenced" || storageId !== body.storageId) return "lost";
    return body.paused === undefined ? "unknown" : "unreachable";
  }

  /** Returns whether a step has taken effect. */
  private async takeStep(leadership: Leader, findings: Findings): Promise<boolean> {
    const { driver, events, administration } = this.host;
    const { configuration, timing, id: self } = driver.raft;
    const replan: Replan = () => (driver.raft.configuration === configuration ? this.plan(leadership, findings) : null);
    const { replacement } = this.view.state;
    let step = replan()?.next() ?? null;
    if (step?.kind === "join") step = await this.join(step.replacement, replan);
    else if (step?.kind === "trace") step = await this.trace(replan);
    else if (step?.kind === "empty") step = await this.empty(step.id, replan);
    if (step?.kind === "blocked") this.reportObstacle(step.report);
    if (step?.kind !== "change") return false;
    if (step.changes.some(({ id }) => id === self)) {
      // The next leader removes this node.
      await administration.transfer(null, "repair");
      return false;
    }
    const state = { ...step.state, fingerprint: fingerprintOf(outcomeOf(configuration, step.changes)) };
    const changes = [...step.changes, repairChange(configuration, state)];
    const nowMs = this.host.nowMs();
    const untilMs = nowMs + timing.electionMaxMs;
    // The core refuses this while another change is pending. So the step meets the configuration for which it was planned.
    const { done } = await driver.proposals.change({ changes, transition: "auto" }, untilMs, nowMs);
    if (!done) return false;
    events.log("configuration", step.report);
    this.lastObstacle = "";
    await driver.waitUntil(() => (isJoint(driver.raft.configuration) ? undefined : true), untilMs, this.host.nowMs());
    if (step.report.repair === "finished" && replacement?.hasLed === true) await this.handBack(replacement.by);
    return true;
  }

  /**
   * Returns the leadership to a node that led before it was replaced. A group with few requests would never move its
   * leader back to its callers by itself.
   */
  private async handBack(id: NodeId): Promise<void> {
    const { driver, leaderChoice, administration } = this.host;
    const isChosen = driver.raft.configuration.voters.some((voter) => voter === leaderChoice.voter);
    if (driver.isActive && !isChosen) await administration.transfer(id, "repair");
  }

  private async join(replacement: Replacement, replan: Replan): Promise<RepairStep | null> {
    const { administration } = this.host;
    const { by: id, region } = replacement;
    const joined = await administration.joinAll([{ id, ...(region !== "" && { locationHint: region }) }], false);
    const plan = replan();
    if (plan?.next()?.kind !== "join") return null;
    if ("done" in joined) return plan.failToJoin(replacement, joined.message);
    return plan.add(replacement, joined.get(id)?.attributes ?? "");
  }

  private async trace(replan: Replan): Promise<RepairStep | null> {
    const { env, settings } = this.environment;
    const { identity, first } = this.host.membership;
    if (this.host.nowMs() < this.nextTraceMs) return null;
    this.nextTraceMs = this.host.nowMs() + settings.afterMs;
    const recorded = await recordMembers(env, identity, []).catch(() => null);
    return recorded && (replan()?.trace(first, recorded) ?? null);
  }

  private async empty(id: NodeId, replan: Replan): Promise<RepairStep | null> {
    const isDone = await this.askToEmpty(id, replan).catch(() => false);
    return replan()?.noteEmptying(id, isDone) ?? null;
  }

  /**
   * Asks a replaced node to delete its data, and returns whether its object is left without data of this group. The
   * node may join again meanwhile. So this leader first reads the id of the node's storage, and then commits an entry
   * at which the node is not a member. The call names both, so neither a deposed leader nor a late call empties a node
   * that has joined again.
   */
  private async askToEmpty(id: NodeId, replan: Replan): Promise<boolean> {
    const { driver, membership } = this.host;
    const { env } = this.environment;
    const { group, groupId } = membership.identity;
    const status = await askStatus(env, group, id);
    // A node from before a recovery may have the only copy of lost writes.
    if (status?.groupId !== groupId) return true;
    const [nowMs, timeoutMs] = [this.host.nowMs(), driver.raft.timing.electionMaxMs];
    if (replan() === null || !(await driver.proposals.confirm(nowMs + timeoutMs, nowMs)).done) return false;
    if (replan()?.next()?.kind !== "empty") return false;
    return await askToEmpty(env, status, driver.raft.log.appliedIndex, membership.members, timeoutMs);
  }

  /** Null if this node may not take a step now. */
  private plan(leadership: Leader, findings: Findings): RepairPlan | null {
    const { driver, administration } = this.host;
    const { configuration, id: self } = driver.raft;
    const leads = driver.isActive && driver.raft.leadership === leadership && leadership.transferee === null;
    if (!leads || isJoint(configuration) || administration.isChanging) return null;
    const healthOf = (id: NodeId): Health => {
      if (id === self) return "well";
      if (!administration.hears(leadership, id)) return findings.get(id) ?? "unknown";
      return administration.isCaughtUp(leadership, id) && !driver.snapshots.isDivergent(id) ? "well" : "behind";
    };
    const { settings } = this.environment;
    const { formerLeader } = this.host;
    const failedLeader = leadership.peers.get(formerLeader ?? "")?.lastContactMs === null ? formerLeader : null;
    return new RepairPlan({ ...this.view, failedLeader, settings, nowMs: this.host.nowMs(), healthOf });
  }

  /** An obstacle stays for many rounds, and is logged once. */
  private reportObstacle(report: RepairReport): void {
    const obstacle = JSON.stringify(report);
    if (obstacle !== this.lastObstacle) this.host.events.log("configuration", report);
    this.lastObstacle = obstacle;
  }
}

/** Returns the configuration in which the changes end. */
function outcomeOf(before: Configuration, changes: readonly MemberChange[]): Configuration {
  const entered = changeConfiguration(before, { changes, transition: "explicit" });
  const left = entered.changed ? changeConfiguration(entered.configuration, leaveJoint) : entered;
  return left.changed ? left.configuration : before;
}
