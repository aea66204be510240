/** Runs one action of the user at a time, and keeps how far it got. */

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useLeaveQuestion } from "./leaving.ts";

export interface Work {
  /** Aborted by Cancel, and when the component is removed. Check it between steps, so that the last report is exact. */
  readonly signal: AbortSignal;
  /** Says what is done so far, in a sentence such as "Renamed 250 keys." It stays after a stop or an error. */
  readonly report: (progress: string) => void;
}

interface State {
  /** `late` means that the work was complete before it could be stopped. */
  readonly phase: "idle" | "running" | "stopping" | "stopped" | "failed" | "late";
  readonly progress?: string;
  readonly error?: unknown;
}

export interface Runner extends State {
  readonly isBusy: boolean;
  /** Resolves to true if the work has succeeded, and the user has not tried to stop it. */
  readonly run: (perform: (work: Work) => Promise<unknown>) => Promise<boolean>;
  readonly stop: () => void;
}

export function useWork(): Runner {
  const [state, setState] = useState<State>({ phase: "idle" });
  const running = useRef<AbortController | null>(null);
  const stopped = useRef<AbortSignal | null>(null);
  const update = (change: Partial<State>): void => setState((before) => ({ ...before, ...change }));
  const isBusy = state.phase === "running" || state.phase === "stopping";
  useLeaveQuestion(isBusy ? "An action is still running, and may be left half done. Leave anyway?" : null);
  useLayoutEffect(() => () => running.current?.abort(), []);
  const run: Runner["run"] = async (perform) => {
    if (running.current !== null) return false;
    const { signal } = (running.current = new AbortController());
    setState({ phase: "running" });
    try {
      await perform({ signal, report: (progress) => update({ progress }) });
      // The signal is also aborted if the work's own result has removed the component.
      const isLate = stopped.current === signal;
      setState({ phase: isLate ? "late" : "idle" });
      return !isLate;
    } catch (error) {
      // The client wraps the reason of the signal.
      const isStop = signal.aborted && [error, (error as Error | undefined)?.cause].includes(signal.reason);
      update(isStop ? { phase: "stopped" } : { phase: "failed", error });
      return false;
    } finally {
      running.current = null;
    }
  };
  const stop = (): void => {
    if (running.current === null) return;
    stopped.current = running.current.signal;
    running.current.abort();
    update({ phase: "stopping" });
  };
  return { ...state, isBusy, run, stop };
}
