/** Watches a key while it is on screen. */

import { useEffect, useRef, useState } from "preact/hooks";
import type { Session } from "../session.ts";
import { bytesOfName } from "./names.ts";

/** A page that was left open must not keep a group awake. */
const idleMs = 60_000;

export interface Follow {
  readonly isOn: boolean;
  readonly resume: () => void;
}

/** Calls `changed` after each change of the key, until nothing has happened for a minute. */
export function useFollow(session: Session, name: string, isWanted: boolean, changed: () => void): Follow {
  const [isOn, setOn] = useState(true);
  const latest = useRef(changed);
  latest.current = changed;
  useEffect(() => {
    if (!isOn || !isWanted) return undefined;
    const end = new AbortController();
    let timer = setTimeout(pause, idleMs);
    function pause(): void {
      end.abort();
      setOn(false);
    }
    const follow = async (): Promise<void> => {
      for await (const message of session.client.watch({ key: bytesOfName(name), signal: end.signal })) {
        if (message.type !== "changes") continue;
        clearTimeout(timer);
        timer = setTimeout(pause, idleMs);
        latest.current();
      }
    };
    // Without a watch the page shows what it has read.
    follow().catch(() => undefined);
    return () => {
      clearTimeout(timer);
      end.abort();
    };
  }, [session, name, isOn, isWanted]);
  return { isOn, resume: () => setOn(true) };
}
