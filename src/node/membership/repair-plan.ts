/**
 * Decides the next step of a group's repair.
 *
 * With `RAFT_REPAIR`, a group replaces a member that has lost its storage or has been unreachable for long. A
 * replacement has three stages: it is planned, the new node is added as a learner, and the two are swapped when that
 * has caught up. The group is whole when no member is missing and no replacement is under way.
 *
 * A whole group still has chores: it returns each seat to its original node, and empties the replaced nodes, which
 * deletes their data.
 *
 * This class only decides, from the stored `RepairState` and the present health of the members. `Repairer` performs the
 * step. The stored time since which a node is missing only makes its replacement due. The present leader must also fail
 * to reach the node.
 */

import type { Repair } from "../../support/settings/env.ts";
import { maxLearners } from "../protocol/membership.ts";
import { type Configuration, isMember, members } from "../../raft/configuration.ts";
import type { MemberChange, NodeId } from "../../raft/entry.ts";
import { majority } from "../../raft/quorum.ts";
import {
  dayMs,
  fingerprintOf,
  isWhole,
  type RepairState,
  type Replacement,
  type StandIn,
} from "../storage/repair-state.ts";
import {
  afterSwap,
  afterTracing,
  displacedIn,
  homeOf,
  postponed,
  type SeatView,
  standInOf,
  untracedIn,
  withReplaced,
} from "./seats.ts";

/** A member is `behind` if it responds but needs much of the log, and `unknown` until the leader has evidence. */
export type Health = "well" | "behind" | "unknown" | "unreachable" | "lost";

/** The group as its leader sees it. Its configuration is not joint. */
export interface RepairView extends SeatView {
  readonly settings: Repair;
  readonly nowMs: number;
  /** The leader before this one, if that has not responded since. */
  readonly failedLeader?: NodeId | null;
  healthOf(id: NodeId): Health;
}

/** The fields of a log line. */
export type RepairReport = { readonly repair: string } & Readonly<Record<string, string | number>>;

export type RepairStep =
  /** The leader has to propose one log entry, with these changes of the members and the new `RepairState`. */
  | {
      readonly kind: "change";
      readonly changes: readonly MemberChange[];
      readonly state: RepairState;
      readonly report: RepairReport;
    }
  /** The new node has to be created. The next step depends on the outcome. */
  | { readonly kind: "join"; readonly replacement: Replacement }
  /**
   * A leader of 0.3.0 has added stand-ins without storing their seats. To find those, the `MemberRecord` has to be
   * read, which lists the former members too.
   */
  | { readonly kind: "trace" }
  /** A replaced node has to delete its data. */
  | { readonly kind: "empty"; readonly id: NodeId }
  | { readonly kind: "blocked"; readonly report: RepairReport };

/**
 * The most replacements that a group begins. The count starts again when the group has been whole for a day, or when an
 * operator has changed its members.
 */
export const maxAttempts = 6;

export class RepairPlan {
  private readonly view: RepairView;

  constructor(view: RepairView) {
    this.view = view;
  }

  /** Returns null if there is nothing to do now. */
  next(): RepairStep | null {
    const { state, nowMs } = this.view;
    const { replacement } = state;
    if (!this.hasWellMajority()) return null;
    if (!isWhole(state) && this.hasOperatorActed()) return this.yieldToOperator();
    if (replacement?.stage === "swapped") return this.finish(replacement);
    const noted = this.noteMissing();
    if (noted !== null || nowMs < state.heldUntilMs) return noted;
    if (replacement === null) return isWhole(state) ? this.nextChore() : this.begin();
    return replacement.isReturn ? this.advanceReturn(replacement) : this.advance(replacement);
  }

  /** The step after the new node was created. */
  add(replacement: Replacement, attributes: string): RepairStep {
    const state = { replacement: { ...replacement, stage: "added", sinceMs: this.view.nowMs } } as const;
    return this.change(reportOf("added", replacement), state, [{ type: "addLearner", id: replacement.by, attributes }]);
  }

  /** The step after the new node could not be created. */
  failToJoin(replacement: Replacement, reason: string): RepairStep | null {
    if (replacement.isReturn) return this.abandonReturn(replacement, reason);
    return this.isOutOfPatience(replacement.sinceMs) ? this.abandon(replacement, reason) : null;
  }

  /** The step after the record of members was read. */
  trace(first: Configuration, recorded: readonly NodeId[]): RepairStep {
    return this.change({ repair: "traced" }, afterTracing(this.view, first, recorded, this.view.nowMs));
  }

  /** The step after a replaced node was asked to delete its data. */
  noteEmptying(old: NodeId, isDone: boolean): RepairStep {
    const { state, nowMs } = this.view;
    const replaced = isDone ? state.replaced.filter(({ id }) => id !== old) : postponed(state.replaced, old, nowMs);
    return this.change({ repair: isDone ? "emptied" : "not_emptied", old }, { replaced });
  }

  private nextChore(): RepairStep | null {
    const { state, nowMs } = this.view;
    if (untracedIn(this.view).length > 0) return { kind: "trace" };
    if (!this.areVotersWell()) return null;
    const standIn = state.standIns.find(({ dueMs }) => dueMs <= nowMs);
    if (standIn !== undefined && this.obstacle(0) === null) return this.beginReturn(standIn);
    const replaced = state.replaced.find(({ dueMs }) => dueMs <= nowMs);
    return replaced === undefined ? null : { kind: "empty", id: replaced.id };
  }

  /** The seat's own node joins again, because new isolates and former members look for the group there. */
  private beginReturn({ id: old, seat: { id: by, region, hasLed = false } }: StandIn): RepairStep {
    const { state, configuration, nowMs } = this.view;
    const votes = configuration.voters.includes(old);
    const replacement = { old, by, region, votes, stage: "planned", sinceMs: nowMs, isReturn: true, hasLed } as const;
    const report = { ...reportOf("begun", replacement), reason: "returning" };
    return this.change(report, { replacement, standIns: postponed(state.standIns, old, nowMs) });
  }

  /**
   * Continues the return of a seat. The original node first joins as a learner. Its region counts as healthy again if
   * it stays well for as long as a member may be missing. If any other member goes missing, the return is canceled,
   * because a repair goes first.
   */
  private advanceReturn(replacement: Replacement): RepairStep | null {
    const { state, configuration, settings, nowMs } = this.view;
    const { old, by, votes, stage, sinceMs } = replacement;
    const isWanted = standInOf(state, old) !== undefined && configuration.voters.includes(old) === votes;
    if (!isWanted || state.missing.some(({ id }) => id !== by)) {
      return this.withdraw(replacement, reportOf("canceled", replacement), {});
    }
    if (stage === "planned") return { kind: "join", replacement };
    if (state.missing.length > 0) return this.abandonReturn(replacement, `${by} is missing`);
    const health = this.view.healthOf(by);
    if (health === "behind" && nowMs - sinceMs >= dayMs + settings.afterMs) {
      return this.abandonReturn(replacement, `${by} has not caught up within a day`);
    }
    const isCalm = health === "well" && this.areVotersWell() && nowMs - sinceMs >= settings.afterMs;
    return isCalm ? this.swap(replacement) : null;
  }

  /**
   * Gives up a return. Perhaps only the original node's object is sick, and not its region. So if the stand-in is in
   * another region, a new object in the seat's own region is tried next.
   */
  private abandonReturn(replacement: Replacement, reason: string): RepairStep {
    const report = { ...reportOf("abandoned", replacement), reason };
    if (!displacedIn(this.view).some(({ seat }) => seat.id === replacement.by)) {
      return this.withdraw(replacement, report, {});
    }
    const { by, serial } = this.nameIn(replacement.region);
    const next = { ...replacement, by, stage: "planned", sinceMs: this.view.nowMs } as const;
    return this.withdraw(replacement, report, { replacement: next, serial });
  }

  private areVotersWell(): boolean {
    return this.view.configuration.voters.every((id) => this.view.healthOf(id) === "well");
  }

  private hasWellMajority(): boolean {
    const { voters } = this.view.configuration;
    return voters.filter((id) => this.view.healthOf(id) === "well").length >= majority(voters.length);
  }

  private hasOperatorActed(): boolean {
    return this.view.state.fingerprint !== fingerprintOf(this.view.configuration);
  }

  /**
   * Pauses the repair, because an operator has changed the members of a damaged group and may have further changes in
   * mind.
   */
  private yieldToOperator(): RepairStep {
    const { state, configuration, settings, nowMs } = this.view;
    const { replacement } = state;
    const isStillOurs = replacement?.stage === "added" && isPlainLearner(configuration, replacement.by);
    const heldUntilMs = nowMs + settings.afterMs;
    return this.change(
      { repair: "held", forMs: settings.afterMs },
      {
        missing: state.missing.filter(({ id }) => isMember(configuration, id)),
        replacement: isStillOurs ? replacement : null,
        heldUntilMs,
        attempts: 0,
        failed: [],
      },
    );
  }

  private noteMissing(): RepairStep | null {
    const { state, configuration, nowMs } = this.view;
    const back = state.missing.find(({ id }) => ["well", "behind"].includes(this.view.healthOf(id)));
    if (back !== undefined) {
      return this.change({ repair: "back", peer: back.id }, { missing: state.missing.filter((one) => one !== back) });
    }
    const id = members(configuration).find((one) => this.isFailing(one) && this.missingSinceMs(one) === null);
    if (id === undefined) return null;
    const report = { repair: "missing", peer: id, reason: this.view.healthOf(id) };
    return this.change(report, {
      missing: [...state.missing, { id, sinceMs: nowMs, hasLed: id === this.view.failedLeader }],
    });
  }

  private begin(): RepairStep | null {
    const { state, configuration, nowMs } = this.view;
    const { voters, learners, promoting } = configuration;
    const old = [...voters, ...learners].find((id) => !promoting.includes(id) && this.isDue(id));
    if (old === undefined) return null;
    const attempts = state.wholeAtMs !== null && nowMs - state.wholeAtMs >= dayMs ? 0 : state.attempts;
    const reason = this.obstacle(attempts);
    if (reason !== null) return { kind: "blocked", report: { repair: "blocked", old, reason } };
    const [region = ""] = this.regionsFor(old);
    const { by, serial } = this.nameIn(region);
    const replacement = { old, by, region, votes: voters.includes(old), stage: "planned", sinceMs: nowMs } as const;
    const report = { ...reportOf("begun", replacement), reason: this.view.healthOf(old) };
    return this.change(report, { replacement, serial, attempts: attempts + 1, wholeAtMs: null });
  }

  /** Callers take the node's region from this name (`hintById`). */
  private nameIn(region: string): { readonly by: NodeId; readonly serial: number } {
    const nameOf = (serial: number): string => (region === "" ? `r${serial}` : `r${serial}-${region}`);
    let serial = this.view.state.serial + 1;
    while (isMember(this.view.configuration, nameOf(serial))) serial += 1;
    return { by: nameOf(serial), serial };
  }

  /** A lost storage never returns. An unreachable node must also be unreachable now, for this leader. */
  private isDue(id: NodeId): boolean {
    const { settings, nowMs } = this.view;
    const health = this.view.healthOf(id);
    return (
      health === "lost" || (health === "unreachable" && nowMs - (this.missingSinceMs(id) ?? nowMs) >= settings.afterMs)
    );
  }

  /** Returns why no replacement may begin, or null. */
  private obstacle(attempts: number): string | null {
    const { learners, promoting } = this.view.configuration;
    if (attempts >= maxAttempts) return `${maxAttempts} replacements have begun without a calm day between them`;
    if (learners.length >= maxLearners) return `the group has ${maxLearners} learners`;
    const isJoining = (id: NodeId): boolean =>
      this.view.healthOf(id) === "behind" || (promoting.includes(id) && !this.isFailing(id));
    const joining = learners.find(isJoining);
    return joining === undefined ? null : `${joining} is still catching up`;
  }

  /**
   * Returns the regions for a node's successor, the best one first. Only a failed attempt shows that a region is sick, and not just
   * one object. So the seat's home and the node's own region come first, then the vacant homes of other seats, then the spare
   * regions, and those with failed attempts last.
   */
  private regionsFor(old: NodeId): readonly string[] {
    const { configuration, settings, state } = this.view;
    const own = this.view.regionOf(old);
    const regionsWith = (region: string): string[] =>
      configuration.voters.map((id) => (id === old ? region : this.view.regionOf(id)));
    // A region without the majority still holds the survivor from which an operator can recover the group.
    const isAsSafe = (regions: readonly string[]): boolean =>
      toleratedRegions(regions) >= toleratedRegions(regionsWith(own)) &&
      new Set(regions).size >= new Set(regionsWith(own)).size;
    const vacant = displacedIn(this.view).map(({ seat }) => seat.region);
    const spares = [...vacant, ...settings.spareRegions]
      .filter((region) => region !== own && isAsSafe(regionsWith(region)))
      .toSorted(byCountIn(regionsWith(own)));
    return [...new Set([homeOf(this.view, old), own, ...spares])].toSorted(byCountIn(state.failed));
  }

  private advance(replacement: Replacement): RepairStep | null {
    const { configuration, nowMs } = this.view;
    const { old, by, votes, stage, sinceMs } = replacement;
    if (!votes && !isMember(configuration, old)) return this.finish(replacement);
    const isNeeded = this.missingSinceMs(old) !== null && configuration.voters.includes(old) === votes;
    if (!isNeeded) return this.withdraw(replacement, reportOf("canceled", replacement), {});
    if (stage === "planned") return { kind: "join", replacement };
    if (this.view.healthOf(by) === "well") return this.isFailing(old) ? this.swap(replacement) : null;
    const missingMs = this.missingSinceMs(by);
    if (missingMs !== null && this.isFailing(by) && this.isOutOfPatience(missingMs)) {
      return this.abandon(replacement, `${by} is ${this.view.healthOf(by)}`);
    }
    return nowMs - sinceMs >= dayMs ? this.abandon(replacement, `${by} has not caught up within a day`) : null;
  }

  /** One joint change, so the number of voters never differs from the planned one. */
  private swap(replacement: Replacement): RepairStep {
    const { old, by, votes } = replacement;
    const state = {
      replacement: { ...replacement, stage: "swapped", sinceMs: this.view.nowMs },
      missing: this.view.state.missing.filter(({ id }) => id !== old),
      ...afterSwap(this.view, replacement, this.view.nowMs),
    } as const;
    const promotion: MemberChange[] = votes ? [{ type: "addVoter", id: by }] : [];
    return this.change(reportOf("swapped", replacement), state, [...promotion, { type: "remove", id: old }]);
  }

  /** This entry also tells a majority of the new voters that the swap is committed (`Administration.confirmOnNewMajority`). */
  private finish(replacement: Replacement): RepairStep {
    return this.change(reportOf("finished", replacement), { replacement: null });
  }

  /** When each region has had its attempt, the next round waits. */
  private abandon(replacement: Replacement, reason: string): RepairStep {
    const { state, settings, nowMs } = this.view;
    const failed = [...state.failed, replacement.region];
    const hasUntried = this.regionsFor(replacement.old).some((region) => !failed.includes(region));
    const heldUntilMs = hasUntried ? 0 : nowMs + settings.afterMs;
    return this.withdraw(replacement, { ...reportOf("abandoned", replacement), reason }, { failed, heldUntilMs });
  }

  private withdraw({ by, stage }: Replacement, report: RepairReport, more: Partial<RepairState>): RepairStep {
    const missing = this.view.state.missing.filter(({ id }) => id !== by);
    const removal: MemberChange[] = stage === "added" ? [{ type: "remove", id: by }] : [];
    const replaced = withReplaced(this.view.state, stage === "added" ? [by] : [], this.view.nowMs);
    return this.change(report, { missing, replaced, replacement: null, ...more }, removal);
  }

  private change(
    report: RepairReport,
    changed: Partial<RepairState>,
    changes: readonly MemberChange[] = [],
  ): RepairStep {
    const state = { ...this.view.state, ...changed };
    const whole = { failed: [], wholeAtMs: state.wholeAtMs ?? this.view.nowMs };
    return { kind: "change", changes, report, state: isWhole(state) ? { ...state, ...whole } : state };
  }

  /** A new node gets a sixth of the time that a member gets. */
  private isOutOfPatience(sinceMs: number): boolean {
    return this.view.nowMs - sinceMs >= this.view.settings.afterMs / 6;
  }

  private isFailing(id: NodeId): boolean {
    return ["unreachable", "lost"].includes(this.view.healthOf(id));
  }

  private missingSinceMs(id: NodeId): number | null {
    return this.view.state.missing.find((one) => one.id === id)?.sinceMs ?? null;
  }
}

function reportOf(repair: string, { old, by }: Replacement): RepairReport {
  return { repair, old, by };
}

function isPlainLearner({ learners, promoting }: Configuration, id: NodeId): boolean {
  return learners.includes(id) && !promoting.includes(id);
}

/** How many regions may fail, whichever they are, while a majority of voters in these regions is left. */
function toleratedRegions(regions: readonly string[]): number {
  const largestFirst = [...new Set(regions)].toSorted(byCountIn(regions)).toReversed();
  const votersLeft = (lost: number): number => regions.filter((one) => largestFirst.indexOf(one) >= lost).length;
  return largestFirst.findIndex((_, position) => votersLeft(position + 1) < majority(regions.length));
}

/** Sorts the regions that are rare in the list first. */
function byCountIn(list: readonly string[]): (one: string, other: string) => number {
  const count = (region: string): number => list.filter((listed) => listed === region).length;
  return (one, other) => count(one) - count(other);
}
