/** The runtime's own clock and timers, captured before the network replaces the globals. */

export const realTime = {
  nowMs: Date.now,
  setTimeout: setTimeout.bind(globalThis) as (work: () => void, afterMs: number) => unknown,
  clearTimeout: clearTimeout.bind(globalThis) as (timer: unknown) => void,
};

export type RealTime = typeof realTime;

export async function sleepUntil(timeMs: number): Promise<void> {
  const waitMs = timeMs - realTime.nowMs();
  if (waitMs > 0) await new Promise<void>((resolve) => void realTime.setTimeout(resolve, waitMs));
}

/** The outcome of a lost message, and of all work of a request that the platform has ended. */
export function never(): Promise<never> {
  return new Promise(() => {});
}
