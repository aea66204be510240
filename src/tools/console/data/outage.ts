/** Detects that a group can't confirm reads, so that the data view can use stale ones. */

import { useRef } from "preact/hooks";
import { RaftError } from "../../../client/index.ts";
import { useLoaded } from "../loading.ts";
import type { Session } from "../session.ts";

/** Longer than a read takes that wakes a group across regions. */
const probeMs = 2000;
const pauseMs = 1000;

/**
 * Returns whether the group has an outage. It tries a read whenever the address changes, and repeats it until one
 * succeeds. A failed read counts as an outage only if the group's status says that it is unavailable, and not if it is
 * only slow.
 *
 * @param address changes when the view reads something else
 */
export function useOutage(session: Session, address: string): boolean {
  const probe = async (): Promise<"served" | "slow" | "outage"> => {
    try {
      const prefix = session.rights.prefixes[0] ?? "";
      await session.client.list({ prefix, limit: 1, keysOnly: true, timeoutMs: probeMs });
      return "served";
    } catch (error) {
      // The view shows other errors itself.
      if (!(error instanceof RaftError && ["timeout", "unavailable", "no_leader"].includes(error.code))) {
        return "served";
      }
      return (await session.admin.status()).health.available ? "slow" : "outage";
    }
  };
  const { value } = useLoaded(probe, address, (found) => (found === "served" ? null : pauseMs));
  const hasOutage = useRef(false);
  if (value === "served" || value === "outage") hasOutage.current = value === "outage";
  return hasOutage.current;
}
