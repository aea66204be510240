/** Loads data for a view, once or periodically while the page is visible. */

import { useCallback, useEffect, useRef, useState } from "preact/hooks";

export interface Loaded<Value> {
  /** The latest value. It stays while the next one is loading, or fails to. */
  readonly value: Value | undefined;
  readonly error: unknown;
  readonly isLoading: boolean;
  /** When the value arrived. Null without a value. */
  readonly readAt: Date | null;
  /** The pause before the next attempt. Null if the view has stopped looking, so that only `reload` renews the value. */
  readonly pauseMs: number | null;
  readonly reload: () => void;
}

interface State<Value> {
  readonly key: string;
  readonly value?: Value;
  readonly error?: unknown;
  readonly readAt?: Date;
  readonly pauseMs?: number | null;
}

/**
 * @param key loads again when it changes
 * @param everyMs repeats after this time, given the new value, or undefined after a failure. Null: never
 */
export function useLoaded<Value>(
  load: () => Promise<Value>,
  key: string,
  everyMs: (value: Value | undefined) => number | null = () => null,
): Loaded<Value> {
  const [state, setState] = useState<State<Value>>({ key });
  const [isLoading, setLoading] = useState(true);
  const [reloads, setReloads] = useState(0);
  const latest = useRef({ load, everyMs });
  latest.current = { load, everyMs };

  useEffect(() => {
    let isOver = false;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const run = async (): Promise<void> => {
      setLoading(true);
      let outcome: Omit<State<Value>, "key">;
      try {
        outcome = { value: await latest.current.load(), readAt: new Date(), error: undefined };
      } catch (error) {
        outcome = { error };
      }
      if (isOver) return;
      const pauseMs = latest.current.everyMs(outcome.value);
      setState((before) => ({ ...(before.key === key && before), ...outcome, key, pauseMs }));
      setLoading(false);
      if (pauseMs !== null) timer = setTimeout(whenVisible, pauseMs);
    };
    /** A hidden page sends no requests. */
    const whenVisible = (): void => {
      if (document.visibilityState === "visible") void run();
      else document.addEventListener("visibilitychange", whenVisible, { once: true });
    };
    void run();
    return () => {
      isOver = true;
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", whenVisible);
    };
  }, [key, reloads]);

  const reload = useCallback(() => setReloads((before) => before + 1), []);
  const { value, error, readAt, pauseMs = null }: State<Value> = state.key === key ? state : { key };
  return { value, error, isLoading, readAt: readAt ?? null, pauseMs, reload };
}
