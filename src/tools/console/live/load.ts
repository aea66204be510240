/**
 * Many clients that write at the same time.
 *
 * The user can see the effect of this load on the one client whose writes are drawn.
 */

import { useEffect } from "preact/hooks";
import type { Session } from "../session.ts";
import { absentKey, Writer } from "./writer.ts";

export const loadClients = 20;

/**
 * Sends the writes of all simulated clients as one batch, again and again. A browser has six connections to a server,
 * and the measured client needs one of its own.
 */
export function useLoad(session: Session, isOn: boolean): void {
  useEffect(() => {
    if (!isOn) return undefined;
    const writes = Array.from({ length: loadClients }, () => ({ delete: { key: absentKey } }));
    return new Writer((signal) => session.client.batch(writes, { signal })).start();
  }, [session, isOn]);
}
