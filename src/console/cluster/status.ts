/** Words for the health of a group, as the server reports it. */

import type { GroupState, HealthLevel, ObjectState } from "../../client/index.ts";
import { plural } from "../../support/format.ts";

export const scarceShare = 0.8;

/** The classes of the style sheet. */
export const tones: Readonly<Record<HealthLevel, string>> = { ok: "good", warning: "notice", critical: "bad" };

/** What each view calls a node that does not respond, for whatever reason. The finding is `node_down`. */
export const down = "down";

/** The number of voters that can fail while the group stays available. */
export function toleranceOf(voters: number): number {
  return Math.max(0, Math.ceil(voters / 2) - 1);
}

/** The state of a group in a word and a line. */
export function headlineOf(state: GroupState | ObjectState): {
  readonly tone: string;
  readonly word: string;
  readonly detail: string;
} {
  const { level = "ok", available = true } = state.health ?? {};
  const word = available ? (level === "ok" ? "Healthy" : "Needs attention") : "Unavailable";
  const responding = state.nodes.filter(({ reachable }) => reachable).length;
  const activity = state.quiescent
    ? "idle until the next request"
    : state.leader === null
      ? "no leader"
      : `${state.leader} leads`;
  return { tone: tones[level], word, detail: `${responding} of ${plural(state.nodes.length, "node")} up, ${activity}` };
}
