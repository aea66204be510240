/** Replaces the missing members of a group: the leader examines its peers, and proposes each step of the repair. */

import { type Env, readRepair, type Repair } from "../../env.ts";
import { internalPath, type NodeStatus, type Refusal, unlistedMessage } from "../../protocol/calls.ts";
import { parseJson } from "../../protocol/json.ts";
import { changeConfiguration, leaveJoint } from "../../raft/configuration-change.ts";
import { type Configuration, isJoint } from "../../raft/configuration.ts";
import type { MemberChange, NodeId } from "../../raft/entry.ts";
import type { Leader } from "../../raft/leader.ts";
import { callObject } from "../transport/peer-calls.ts";
import type { Driver } from "../turn/driver.ts";
import type { Administration } from "./administration.ts";
import type { GroupMembership } from "./group-membership.ts";
import { type Health, RepairPlan, type RepairReport, type RepairStep } from "./repair-plan.ts";
import {
  fingerprintOf,
  isWhole,
  maxQuiescenceMs,
  repairChange,
  type RepairState,
  repairStateOf,
  type Replacement,
} from "./repair-state.ts";

export interface RepairEnvironment {
  readonly settings: Repair;
  readonly namespace: Env["RAFT_NODE"];
}

/** Null if the deployment does not repair its groups. */
export function repairEnvironment(env: Env): RepairEnvironment | null {
  const settings = readRepair(env);
  return settings && { settings, namespace: env.RAFT_NODE };
}

export interface RepairerHost {
  readonly driver: Driver;
  readonly membership: GroupMembership;
  readonly administration: Administration;
  readonly events: { log(event: "configuration", fields: RepairReport): void };
  nowMs(): number;
}

type Findings = ReadonlyMap<NodeId, Health>;

/** Runs only when the alarm fires, which it does for each heartbeat of a leader. So no request pays for it. */
export class Repairer {
  private readonly host: RepairerHost;
  private readonly environment: RepairEnvironment;
  private known: { readonly configuration: Configuration; readonly state: RepairState } | null = null;
  /** Since when this leader has been calling its peers without a pause. */
  private watch: { readonly leadership: Leader; readonly sinceMs: number; lastMs: number } | null = null;
  /** Infinite while a round runs. */
  private nextRoundMs = Number.NEGATIVE_INFINITY;
  /** The deadline for which this node has last woken its group. */
  private wokenForMs: number | null = null;
  private lastObstacle = "";

  constructor(host: RepairerHost, environment: RepairEnvironment) {
    this.host = host;
    this.environment = environment;
  }

  /** When this node has to wake its quiescent group. The former leader goes first, and the other voters follow in case it is gone. */
  get deadlineMs(): number {
    if (isWhole(this.state)) return Number.POSITIVE_INFINITY;
    const { driver, membership } = this.host;
    const { clusterTime, configuration, timing, id } = driver.raft;
    const quiescent = clusterTime.quiescentState;
    const position = configuration.voters.indexOf(id);
    if (quiescent === false || position < 0 || membership.status !== "member") return Number.POSITIVE_INFINITY;
    const pauseMs = maxQuiescenceMs(this.state, this.environment.settings, quiescent.sinceMs);
    const turn = quiescent.led ? 0 : 2 + position;
    const atMs = quiescent.sinceMs + Math.max(pauseMs, timing.electionMaxMs) + turn * timing.electionMaxMs;
    return atMs === this.wokenForMs ? Number.POSITIVE_INFINITY : atMs;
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
    if (silent.length > 0 || !isWhole(this.state)) void this.runRound(leadership, silent);
  }

  private get state(): RepairState {
    const { configuration } = this.host.driver.raft;
    if (this.known?.configuration !== configuration) {
      this.known = { configuration, state: repairStateOf(configuration) };
    }
    return this.known.state;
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

  /** A peer that responds with its own storage is `unknown`. It may run another release, which a new object would run too. */
  private async examine(id: NodeId): Promise<Health> {
    const { membership, driver } = this.host;
    const callee = { group: membership.identity.group, node: id, hint: membership.hintOf(id) };
    const call = callObject(this.environment.namespace, callee, internalPath.status, driver.raft.timing.electionMaxMs);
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
    const planned = this.plan(leadership, findings)?.next() ?? null;
    const step = planned?.kind === "join" ? await this.join(planned.replacement, leadership, findings) : planned;
    if (step?.kind === "blocked") this.reportObstacle(step.report);
    if (step?.kind !== "change") return false;
    const { driver, events } = this.host;
    const { configuration, timing } = driver.raft;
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
    return true;
  }

  private async join(replacement: Replacement, leadership: Leader, findings: Findings): Promise<RepairStep | null> {
    const { administration, driver } = this.host;
    const { configuration } = driver.raft;
    const { by: id, region } = replacement;
    const joined = await administration.joinAll([{ id, ...(region !== "" && { locationHint: region }) }], false);
    const plan = driver.raft.configuration === configuration ? this.plan(leadership, findings) : null;
    if (plan?.next()?.kind !== "join") return null;
    if ("done" in joined) return plan.failToJoin(replacement, joined.message);
    return plan.add(replacement, joined.get(id)?.attributes ?? "");
  }

  /** Null if this node may not take a step now. */
  private plan(leadership: Leader, findings: Findings): RepairPlan | null {
    const { driver, membership, administration } = this.host;
    const { configuration, id: self } = driver.raft;
    const leads = driver.isActive && driver.raft.leadership === leadership && leadership.transferee === null;
    if (!leads || isJoint(configuration) || administration.isChanging) return null;
    const healthOf = (id: NodeId): Health => {
      if (id === self) return "well";
      if (!administration.hears(leadership, id)) return findings.get(id) ?? "unknown";
      return administration.isCaughtUp(leadership, id) && !driver.snapshots.isDivergent(id) ? "well" : "behind";
    };
    const regionOf = (id: NodeId): string => membership.hintOf(id) ?? "";
    const { settings } = this.environment;
    return new RepairPlan({ configuration, state: this.state, settings, nowMs: this.host.nowMs(), healthOf, regionOf });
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
