/** Loads the health of the groups in a list. */

import { useEffect, useState } from "preact/hooks";
import type { GroupState } from "../client/index.ts";
import { Session } from "./session.ts";

/** A browser has six connections to a server, and the rest of the page needs some. */
const lanes = 4;

/**
 * Returns the states that have arrived, and null for a group whose call has failed.
 *
 * A list of groups asks one node of each, which can't know whether the others are down. So this asks all nodes for their status.
 * Such a call reaches no log and starts no timer, so an idle group stays idle.
 */
export function useGroupStates(
  { token, rights }: Session,
  groups: readonly string[],
): ReadonlyMap<string, GroupState | null> {
  const [states, setStates] = useState<ReadonlyMap<string, GroupState | null>>(new Map());
  useEffect(() => {
    const waiting = [...groups];
    const run = async (): Promise<void> => {
      for (let group = waiting.shift(); group !== undefined; group = waiting.shift()) {
        const entry = [group, await new Session(token, group, rights).admin.status().catch(() => null)] as const;
        setStates((before) => new Map([...before, entry]));
      }
    };
    for (let lane = 0; lane < lanes; lane += 1) void run();
    return () => void waiting.splice(0);
  }, [groups.join(" ")]);
  return states;
}
