/** Watches a key or a folder while it is on screen, and says when it has stopped. */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Freshness } from "../freshness.tsx";
import type { Loaded } from "../loading.ts";
import type { Session } from "../session.ts";
import { bytesOfName } from "./names.ts";

/** A page that was left open must not keep a group awake. */
const idleMs = 60_000;
/** A busy folder changes more often than a list can be read. */
const pauseMs = 500;
/** The client reconnects without a word, so only missing progress messages reveal that the server is gone. */
const progressMs = 5000;
const silenceMs = 3 * progressMs;

interface Options {
  readonly session: Session;
  readonly kind: "key" | "folder";
  readonly name: string;
  /** The revision that the page shows. Without it, `changed` is called once the watch is open, so no change is missed. */
  readonly seen?: number | undefined;
  /** The reading that the watch keeps up to date. */
  readonly of: Loaded<unknown>;
  readonly changed: () => void;
}

type State = "following" | "silent" | "stopped";

/** Calls `changed` after changes, until nothing has happened for a minute. */
function useWatch({ session, kind, name, seen, changed }: Options): { state: State; resume: () => void } {
  const [state, setState] = useState<State>("following");
  const [resumptions, setResumptions] = useState(0);
  const latest = useRef(changed);
  latest.current = changed;
  useEffect(() => {
    const end = new AbortController();
    const timers = new Map<string, ReturnType<typeof setTimeout>>();
    const restart = (timer: string, ms: number, run: () => void): void => {
      clearTimeout(timers.get(timer));
      timers.set(timer, setTimeout(run, ms));
    };
    const close = (): void => {
      for (const timer of timers.values()) clearTimeout(timer);
      end.abort();
    };
    const stop = (): void => {
      if (!end.signal.aborted) setState("stopped");
      close();
    };
    const hear = (): void => {
      setState("following");
      restart("silence", silenceMs, () => setState("silent"));
    };
    const report = (): void => {
      timers.delete("pause");
      latest.current();
    };
    const follow = async (): Promise<void> => {
      const bytes = bytesOfName(name);
      const span = kind === "key" ? { key: bytes } : name === "" ? { all: true as const } : { prefix: bytes };
      // After a stop, the revision on the page may have been compacted.
      const from = seen === undefined || resumptions > 0 ? undefined : { from: seen + 1 };
      const watch = await session.client.watch({ ...span, ...from, progressMs, signal: end.signal });
      if (from === undefined) report();
      for await (const { type } of watch) {
        hear();
        if (type !== "changes") continue;
        restart("idle", idleMs, stop);
        if (!timers.has("pause")) restart("pause", kind === "key" ? 0 : pauseMs, report);
      }
    };
    hear();
    restart("idle", idleMs, stop);
    void follow().then(stop, stop);
    return close;
  }, [session, kind, name, resumptions]);
  const resume = (): void => {
    setResumptions((before) => before + 1);
    latest.current();
  };
  // A user who comes back to this tab expects the present.
  useEffect(() => {
    if (state !== "stopped") return undefined;
    addEventListener("focus", resume);
    return () => removeEventListener("focus", resume);
  }, [state]);
  return { state, resume };
}

export function Follow(options: Options): VNode | null {
  const { kind, of: loaded } = options;
  const { state, resume } = useWatch(options);
  const why = state === "silent" ? "The server does not respond." : `This page does not follow the ${kind} any more.`;
  if (state === "following" && loaded.error === undefined) return null;
  return <Freshness of={{ ...loaded, reload: resume }} why={why} name={`this ${kind}`} />;
}
