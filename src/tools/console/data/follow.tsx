/** Watches a key or a folder while it is on screen, and says when it has stopped. */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { hasCode } from "../../../client/base/errors.ts";
import { Freshness } from "../freshness.tsx";
import type { Loaded } from "../loading.ts";
import type { Session } from "../session.ts";
import { bytesOfName } from "./names.ts";

/** A page that was left open must not keep a group awake. */
const idleMs = 60_000;
/** A busy folder changes more often than a list can be read. */
const pauseMs = 500;
/** A watch reconnects silently, so the group's status is checked too. That does not wake the group. */
const checkMs = 15_000;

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

type State = "following" | "unreachable" | "unavailable" | "stopped";

async function readState({ admin }: Session, signal: AbortSignal): Promise<State> {
  try {
    return (await admin.status({ signal, timeoutMs: checkMs })).health.available ? "following" : "unavailable";
  } catch (error) {
    return hasCode(error, "unreachable", "timeout") ? "unreachable" : "following";
  }
}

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
    const check = async (): Promise<void> => {
      const found = await readState(session, end.signal);
      if (end.signal.aborted) return;
      setState(found);
      restart("check", checkMs, () => void check());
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
      const watch = await session.client.watch({ ...span, ...from, signal: end.signal });
      if (from === undefined) report();
      for await (const { type } of watch) {
        if (type !== "changes") continue;
        restart("idle", idleMs, stop);
        if (!timers.has("pause")) restart("pause", kind === "key" ? 0 : pauseMs, report);
      }
    };
    setState("following");
    restart("check", checkMs, () => void check());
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
  if (state === "following" && loaded.error === undefined) return null;
  const why = {
    following: "",
    unreachable: "The server does not respond.",
    unavailable: "The group can't serve requests.",
    stopped: `This page does not follow the ${kind} any more.`,
  }[state];
  return <Freshness of={{ ...loaded, reload: resume }} why={why} name={`this ${kind}`} />;
}
