/** Loads data for a view, once or periodically while the page is visible. */

import { useCallback, useEffect, useRef, useState } from "preact/hooks";

export interface Loaded<Value> {
  /** The latest value. It stays while the next one is loading, or fails to. */
  readonly value: Value | undefined;
  readonly error: unknown;
  readonly isLoading: boolean;
  readonly reload: () => void;
}

/**
 * @param key loads again when it changes
 * @param everyMs repeats after this time, given the latest value. Null: never
 */
export function useLoaded<Value>(
  load: () => Promise<Value>,
  key: string,
  everyMs: (value: Value | undefined) => number | null = () => null,
): Loaded<Value> {
  const [state, setState] = useState<{ key: string; value?: Value; error?: unknown }>({ key });
  const [isLoading, setLoading] = useState(true);
  const [reloads, setReloads] = useState(0);
  const latest = useRef({ load, everyMs });
  latest.current = { load, everyMs };

  useEffect(() => {
    let isOver = false;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const run = async (): Promise<void> => {
      setLoading(true);
      let value: Value | undefined;
      try {
        const loaded = await latest.current.load();
        value = loaded;
        if (!isOver) setState({ key, value: loaded });
      } catch (error) {
        if (!isOver) setState((before) => ({ ...(before.key === key ? before : { key }), error }));
      }
      if (isOver) return;
      setLoading(false);
      const pauseMs = latest.current.everyMs(value);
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
  const isCurrent = state.key === key;
  return { value: isCurrent ? state.value : undefined, error: isCurrent ? state.error : undefined, isLoading, reload };
}
