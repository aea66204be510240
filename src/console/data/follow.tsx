/** Watches a key or a folder while it is on screen. */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Button } from "../parts.tsx";
import type { Session } from "../session.ts";
import { bytesOfName } from "./names.ts";

/** A page that was left open must not keep a group awake. */
const idleMs = 60_000;
/** A busy folder changes more often than a list can be read. */
const pauseMs = 500;

interface Options {
  readonly session: Session;
  readonly kind: "key" | "folder";
  readonly name: string;
  /** The revision that the page shows, so that no change is missed while the watch opens. */
  readonly seen?: number;
  readonly changed: () => void;
}

/** Calls `changed` after changes, until nothing has happened for a minute. Then it offers to continue. */
export function Follow({ session, kind, name, seen, changed }: Options): VNode | null {
  const [isOn, setOn] = useState(true);
  const latest = useRef(changed);
  latest.current = changed;
  useEffect(() => {
    if (!isOn) return undefined;
    const end = new AbortController();
    let idle = setTimeout(() => setOn(false), idleMs);
    let pause: ReturnType<typeof setTimeout> | undefined;
    const report = (): void => {
      pause = undefined;
      latest.current();
    };
    const follow = async (): Promise<void> => {
      const bytes = bytesOfName(name);
      const span = kind === "key" ? { key: bytes } : name === "" ? { all: true as const } : { prefix: bytes };
      const from = seen === undefined ? {} : { from: seen + 1 };
      for await (const { type } of session.client.watch({ ...span, ...from, signal: end.signal })) {
        if (type !== "changes") continue;
        clearTimeout(idle);
        idle = setTimeout(() => setOn(false), idleMs);
        pause ??= setTimeout(report, kind === "key" ? 0 : pauseMs);
      }
    };
    // Without a watch the page shows what it has read, and says so.
    void follow()
      .catch(() => undefined)
      .then(() => end.signal.aborted || setOn(false));
    return () => {
      clearTimeout(idle);
      clearTimeout(pause);
      end.abort();
    };
  }, [session, kind, name, isOn]);
  const resume = (): void => {
    setOn(true);
    changed();
  };
  return isOn ? null : (
    <p class="muted">
      This page does not follow the {kind} any more. <Button onClick={resume}>Follow it</Button>
    </p>
  );
}
