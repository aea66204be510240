/**
 * Restores the globals and bindings after a run that the platform has ended without `finally`, as at its CPU limit.
 *
 * While a replicated method or a state machine's `apply` runs, `Date.now`, `fetch` and the bindings are replaced for the whole isolate. If the
 * platform stops that code, all other code would keep a frozen clock and a `fetch` that throws. Nothing reports such
 * an end. So each replacement, when it is used, tries to reach the storage of the run's object. If that throws, other
 * code is running, and the run must be over.
 */

interface OpenRun {
  /** Returns true if the present code is known to be the run's own. */
  readonly isPresent?: () => boolean;
  /** Called if the platform has ended the run. */
  readonly lost?: () => void;
  /** Throws in any other request or object (Workers docs, "Cannot perform I/O on behalf of a different request"). */
  readonly useStorage: () => unknown;
  readonly restore: () => void;
}

/** The run that has replaced the globals. It restores them before the next event, so an isolate has one at most. */
let open: OpenRun | null = null;

/** Call it before a run replaces anything. Returns the function that restores it. */
export function openRun(own: OpenRun): () => void {
  endLostRun();
  open = own;
  return () => {
    if (open === own) open = null;
    own.restore();
  };
}

/** Each replacement calls it first, because the Worker's own code can be the next to run. */
export function endLostRun(): void {
  if (open === null || open.isPresent?.() === true) return;
  const { lost, useStorage, restore } = open;
  try {
    useStorage();
  } catch {
    open = null;
    lost?.();
    restore();
  }
}
