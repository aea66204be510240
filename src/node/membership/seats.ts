/**
 * Tracks the seats that a repair has given to other nodes, until their own nodes have them again.
 *
 * Suppose that `n1` in `weur` is lost, and a repair replaces it by `r1-weur`. The seat is what the operator had
 * planned: the id `n1` with its region, which is the seat's home. `r1-weur` is its stand-in. A stand-in outside of the
 * home is displaced.
 *
 * A seat later returns to its original id, because new isolates ask the nodes of wrangler.toml first. That return, and
 * the deletion of a replaced node's data, are chores, each with a time at which it is due.
 */

import { parseSuccessor } from "../../support/settings/env.ts";
import { type Configuration, isMember, members } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import {
  type Chore,
  dayMs,
  type RepairState,
  type Replacement,
  type Seat,
  type StandIn,
} from "../storage/repair-state.ts";

export interface SeatView {
  readonly configuration: Configuration;
  readonly state: RepairState;
  /** Empty for a node without a location hint. */
  regionOf(id: NodeId): string;
}

type Seating = Pick<RepairState, "standIns" | "replaced" | "traced">;

/**
 * Returns the state without the seats and chores that no longer apply, for example after an operator has changed the
 * members, or after a recovery.
 */
export function currentState(view: SeatView): RepairState {
  const { configuration, state } = view;
  const { voters } = configuration;
  const isVacant = ({ id, seat }: StandIn): boolean => {
    if (isMember(configuration, seat.id) && seat.id !== state.replacement?.by) return false;
    if (!voters.includes(id)) return isMember(configuration, id);
    const atHome = voters.filter((other) => other !== id && view.regionOf(other) === seat.region);
    return voters.length > 1 && atHome.length < seat.voters;
  };
  return {
    ...state,
    standIns: state.standIns.filter(isVacant),
    replaced: state.replaced.filter(({ id }) => !isMember(configuration, id)),
    traced: state.traced.filter((id) => isMember(configuration, id)),
  };
}

/** The stand-ins that are outside the regions of their seats. */
export function displacedIn(view: SeatView): readonly StandIn[] {
  return view.state.standIns.filter(({ id, seat }) => view.regionOf(id) !== seat.region);
}

export function homeOf(view: SeatView, id: NodeId): string {
  return standInOf(view.state, id)?.seat.region ?? view.regionOf(id);
}

export function standInOf({ standIns }: RepairState, id: NodeId): StandIn | undefined {
  return standIns.find((one) => one.id === id);
}

/**
 * The members that a leader of 0.3.0 has put in place of others. It did not store their seats, so `afterTracing` has to
 * find them.
 */
export function untracedIn({ configuration, state }: SeatView): readonly NodeId[] {
  const isKnown = (id: NodeId): boolean => state.traced.includes(id) || id === state.replacement?.by;
  return members(configuration).filter((id) => isSuccessor(state, id) && !isKnown(id));
}

/** When a group that is whole has to act next. Infinite if no repair has left anything to do. */
export function nextChoreMs(view: SeatView): number {
  const { standIns, replaced, wholeAtMs } = view.state;
  if (untracedIn(view).length > 0) return wholeAtMs ?? 0;
  return Math.min(...[...standIns, ...replaced].map(({ dueMs }) => dueMs));
}

/**
 * Passes the seat of the replaced node `old` to the new node `by`. If `by` is in the home region of another displaced
 * voter, `by` and that voter exchange their seats.
 */
export function afterSwap(view: SeatView, { old, by, region, votes }: Replacement, nowMs: number): Partial<Seating> {
  const { state, configuration } = view;
  const { voters } = configuration;
  const replaced = withReplaced(state, [old], nowMs);
  if (untracedIn(view).includes(old)) return { replaced };
  // `hasLed` marks the one seat that gets the leadership back. If another seat already has that mark, `old` may have
  // led only because that seat's node had failed.
  const hasLed =
    state.missing.some((one) => one.id === old && one.hasLed) && !state.standIns.some((one) => one.seat.hasLed);
  const seat = standInOf(state, old)?.seat ?? { ...seatOf(old, voters, (id) => homeOf(view, id)), hasLed };
  const candidates = votes && region !== seat.region ? displacedIn(view) : [];
  const partner = candidates.find((one) => voters.includes(one.id) && one.seat.region === region);
  const others = state.standIns.filter(({ id }) => id !== old).map((one) => (one === partner ? { ...one, seat } : one));
  const own = by === seat.id ? [] : [{ ...choreOf(by, nowMs), seat: partner?.seat ?? seat }];
  return { standIns: [...others, ...own], replaced, traced: [...state.traced, by] };
}

/**
 * Finds the seats of the members that `untracedIn` returns. They have the seats of the missing founders, unless an
 * operator has removed a node. In that case the intended layout is unknown, and the members stay.
 *
 * @param recorded the nodes that have ever joined the group
 */
export function afterTracing(
  view: SeatView,
  first: Configuration,
  recorded: readonly NodeId[],
  nowMs: number,
): Partial<Seating> {
  const { state, configuration } = view;
  const untraced = untracedIn(view);
  const traced = [...state.traced, ...untraced];
  const isGone = (id: NodeId): boolean =>
    !isMember(configuration, id) && state.standIns.every(({ seat }) => seat.id !== id);
  const founders = members(first).filter(isGone);
  const joined = recorded.filter((id) => isGone(id) && !founders.includes(id));
  if (founders.length !== untraced.length || !joined.every((id) => isSuccessor(state, id))) return { traced };
  const seats = new Map<NodeId, NodeId>();
  for (const mayMove of [false, true]) {
    for (const founder of founders.filter((id) => ![...seats.values()].includes(id))) {
      const fits = (id: NodeId): boolean =>
        configuration.voters.includes(id) === first.voters.includes(founder) &&
        (mayMove || view.regionOf(id) === view.regionOf(founder));
      const standIn = untraced.find((id) => !seats.has(id) && fits(id));
      if (standIn !== undefined) seats.set(standIn, founder);
    }
  }
  const found = [...seats].map(([id, founder]) => ({
    ...choreOf(id, nowMs),
    seat: seatOf(founder, first.voters, (one) => view.regionOf(one)),
  }));
  return {
    traced,
    standIns: [...state.standIns, ...found],
    replaced: withReplaced(state, [...founders, ...joined], nowMs),
  };
}

export function withReplaced({ replaced }: RepairState, ids: readonly NodeId[], nowMs: number): readonly Chore[] {
  return [...replaced.filter(({ id }) => !ids.includes(id)), ...ids.map((id) => choreOf(id, nowMs))];
}

/** The pauses grow from a day to a month, so an object that is lost for good costs little. */
export function postponed<Kind extends Chore>(chores: readonly Kind[], id: NodeId, nowMs: number): readonly Kind[] {
  const pauseMs = ({ sinceMs }: Chore): number => Math.min(Math.max(dayMs, (nowMs - sinceMs) / 8), 30 * dayMs);
  return chores.map((chore) => (chore.id === id ? { ...chore, dueMs: nowMs + pauseMs(chore) } : chore));
}

function choreOf(id: NodeId, nowMs: number): Chore {
  return { id, sinceMs: nowMs, dueMs: nowMs + dayMs };
}

function seatOf(id: NodeId, voters: readonly NodeId[], regionOf: SeatView["regionOf"]): Seat {
  const region = regionOf(id);
  return { id, region, voters: voters.filter((voter) => regionOf(voter) === region).length };
}

function isSuccessor({ serial }: RepairState, id: NodeId): boolean {
  const parsed = parseSuccessor(id);
  return parsed !== null && parsed.serial <= serial;
}
