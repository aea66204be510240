/** Decides when a view reads the status of a group again. */

import { useState } from "preact/hooks";
import type { GroupState } from "../../../client/index.ts";
import type { Loaded } from "../loading.ts";
import type { MemberAction } from "./members.tsx";
import { isIdle } from "./status.ts";

/** Longer than the 10 seconds after which an idle Durable Object leaves memory. */
export const idlePauseMs = 15_000;

export const whyIdle = "The group was idle, so this page has stopped looking.";

/**
 * Returns null for an idle group whose nodes all respond, so that they can leave memory. Any other group is read again,
 * so that its healing is noticed. A status call starts no timer, so an idle group stays idle.
 *
 * @param state undefined after a failure
 */
export function pauseAfter(state: GroupState | undefined, activeMs: number): number | null {
  if (state === undefined || !isIdle(state) || !state.health.available) return activeMs;
  return state.nodes.every(({ reachable }) => reachable) ? null : idlePauseMs;
}

interface Choice {
  readonly action: MemberAction | null;
  readonly choose: (action: MemberAction) => void;
  readonly close: () => void;
}

/** Holds back a change of members until the status has been read again, because its dialog states the consequences. */
export function useMemberAction({ readAt, error, isLoading, reload }: Loaded<unknown>): Choice {
  const [chosen, setChosen] = useState<{ action: MemberAction; readAt: Date | null; error: unknown } | null>(null);
  const isConfirmed = chosen !== null && chosen.readAt !== readAt;
  if (chosen !== null && !isConfirmed && !isLoading && error !== chosen.error) setChosen(null);
  return {
    action: isConfirmed ? chosen.action : null,
    choose: (action) => {
      setChosen({ action, readAt, error });
      reload();
    },
    close: () => setChosen(null),
  };
}
