/** Words for the health of a group, as the server reports it. */

import type { GroupState, HealthLevel, NodeState } from "../../../client/index.ts";
import { formatCount, plural } from "../../../support/format.ts";

export const scarceShare = 0.8;

/** The classes of the style sheet. */
export const tones: Readonly<Record<HealthLevel, string>> = { ok: "good", warning: "notice", critical: "bad" };

/** What each view calls a node that does not respond, for whatever reason. The finding is `node_down`. */
export const down = "down";

/** A group counts as in use for this long after a request. An idle Durable Object stays in memory just as long. */
const inUseMs = 10_000;

/** A group can be quiescent between two requests of the same second, so that alone does not make it idle. */
export function isIdle({ quiescent, last_request_ms: sinceMs }: GroupState): boolean {
  return quiescent && (sinceMs ?? Infinity) >= inUseMs;
}

export function activityOf(state: GroupState): string {
  if (isIdle(state)) return "This group is idle";
  if (state.leader !== null) return `${state.leader} leads`;
  // Idle nodes serve reads without a leader.
  return state.quiescent ? "This group is in use" : "No leader";
}

/** The number of voters that can fail while the group stays available. */
export function toleranceOf(voters: number): number {
  return Math.max(0, Math.ceil(voters / 2) - 1);
}

/** How many more of these voters can fail. Negative if the working ones are not a majority. */
export function spareOf(voters: readonly Pick<NodeState, "reachable" | "standing">[]): number {
  const out = voters.filter(({ reachable, standing }) => !reachable || standing === "fenced");
  return toleranceOf(voters.length) - out.length;
}

export function progressOf({ term, commit_index: committed }: GroupState): string {
  if (term === null) return "No node responds.";
  return `term ${formatCount(term)} · ${plural(committed ?? 0, "entry", "entries")} committed`;
}

/** The heading of a view whose reading is old. Only the reading of an idle group gets old without a failure. */
export function oldHeadingOf({ pauseMs }: { readonly pauseMs: number | null }): string {
  return pauseMs === null ? "This group was idle at the last reading" : "The state of this group is unknown";
}

export function headlineOf(state: GroupState): {
  readonly tone: string;
  readonly word: string;
  readonly detail: string;
} {
  const { level, available } = state.health;
  const word = available ? (level === "ok" ? "Healthy" : "Needs attention") : "Unavailable";
  const responding = state.nodes.filter(({ reachable }) => reachable).length;
  const leading = state.leader === null ? "in use" : `${state.leader} leads`;
  const activity = available ? (isIdle(state) ? "idle until the next request" : leading) : "writes wait";
  return { tone: tones[level], word, detail: `${responding} of ${plural(state.nodes.length, "node")} up, ${activity}` };
}
