/** Loads the health of the groups in a list. */

import { useEffect, useState } from "preact/hooks";
import type { GroupState, GroupSummary } from "../../client/index.ts";
import { useLoaded } from "./loading.ts";
import { Session } from "./session.ts";

/** A browser has six connections to a server, and the rest of the page needs some. */
const lanes = 4;
const recheckMs = 3000;

/**
 * Returns the states that have arrived, and null for a group whose call has failed.
 *
 * A list of groups asks one node of each, which can't know whether the others are down. So this asks all nodes for their status.
 * Such a call reaches no log and starts no timer, so an idle group stays idle. All groups are asked again with each new
 * list, and a group in a critical state until it has recovered.
 */
export function useGroupStates(
  { token, rights }: Session,
  listed: readonly GroupSummary[] | undefined,
): ReadonlyMap<string, GroupState | null> {
  const [states, setStates] = useState<ReadonlyMap<string, GroupState | null>>(new Map());
  const groups = listed?.map(({ group }) => group) ?? [];
  const readAll = async (waiting: string[]): Promise<void> => {
    const run = async (): Promise<void> => {
      for (let group = waiting.shift(); group !== undefined; group = waiting.shift()) {
        const entry = [group, await new Session(token, group, rights).admin.status().catch(() => null)] as const;
        setStates((before) => new Map([...before, entry]));
      }
    };
    await Promise.all(Array.from({ length: lanes }, run));
  };
  useEffect(() => {
    const waiting = [...groups];
    void readAll(waiting);
    return () => void waiting.splice(0);
  }, [listed]);
  const critical = groups.filter((group) => states.get(group)?.health.level === "critical");
  useLoaded(
    () => readAll([...critical]),
    String(critical.length > 0),
    () => (critical.length > 0 ? recheckMs : null),
  );
  return new Map([...states].filter(([group]) => groups.includes(group)));
}
