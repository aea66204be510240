/** Lets time pass in jumps that stop at each timer of a replicated object, so that an alarm sees its own time, and can set the next one. */

/**
 * The most timers at which one advance stops. The remaining time then passes in one jump. Each stop takes a commit. An
 * hourly alarm has 744 stops in a month, but an alarm for each second would delay a test for hours.
 */
const maxStops = 1000;
const maxAdvanceMs = 100 * 366 * 86_400_000;

/** Moves the clocks forward, and returns the time until the next timer of a replicated object. */
type Jump = (byMs: number) => Promise<number>;

/** Makes the advances of one clock after each other. */
export class Advances {
  private last: Promise<unknown> = Promise.resolve();

  /** @param end runs after the last jump, even if that has failed */
  async pass(ms: number, jump: Jump, end?: () => Promise<void>): Promise<void> {
    if (typeof ms !== "number" || !(ms >= 0 && ms <= maxAdvanceMs)) {
      const given = typeof ms === "number" ? ms : JSON.stringify(ms);
      throw new RangeError(`advance() takes a number of milliseconds from 0 to 100 years, not ${given}`);
    }
    const advanced = this.last.then(() => inJumps(Math.ceil(ms), jump).finally(end));
    this.last = advanced.catch(() => undefined);
    await advanced;
  }
}

async function inJumps(ms: number, jump: Jump): Promise<void> {
  let nextInMs = await jump(0);
  for (let leftMs = ms, stops = 0; leftMs > 0; stops += 1) {
    const byMs = stops < maxStops ? Math.min(leftMs, nextInMs) : leftMs;
    nextInMs = await jump(byMs);
    leftMs -= byMs;
  }
}
