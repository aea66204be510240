/** Stops the clock of a process for a while, as that of a busy isolate stands on Cloudflare's network. */

/** A request for this path and a number of milliseconds stops the clock for so long. */
export const standPath = "/chaos/stand/";

const trueMs = Date.now;

/** The Worker and the node of a process share the clock, so only the other nodes know the true time. */
export function stopClock(durationMs: number): void {
  const fromMs = trueMs();
  Date.now = () => (trueMs() < fromMs + durationMs ? fromMs : trueMs());
}
