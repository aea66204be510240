/**
 * Remembers the windows of rate limits that have refused a call, so that the isolate refuses a flood by itself.
 *
 * A client beyond its limit may go on sending thousands of calls, and each would cost a call to the leader. A refusal
 * lists the window's uses, which are the admitted costs with the time for which each still counts. From those, the
 * isolate can compute further refusals without the store. It never admits a call from memory.
 */

import type { LimitCommand, LimitUse, LimitWindow } from "../../model/model.ts";
import { costOf } from "../../model/rate-window.ts";
import { latin1FromBytes } from "../../model/key-text.ts";
import { BoundedMap } from "../../../support/memory/bounded-map.ts";
import { KnownData } from "../../../support/platform/known-data.ts";
import type { Position } from "../../../group/routing/transport/node-call.ts";

export interface SeenWindow {
  readonly uses: readonly LimitUse[];
  readonly position: Position;
}

interface FullWindow extends SeenWindow {
  /**
   * When the request was sent, and when its response arrived. The store has measured the uses between these two times.
   */
  readonly sentMs: number;
  readonly receivedMs: number;
  isRenewing: boolean;
}

/**
 * Other calls only add to a window, so a refusal holds until enough uses have ended. The exception is a reset or refund in
 * another isolate. This isolate is not notified of it, and so trusts a window only for this time.
 */
const trustedMs = 2000;
/** From this age on, one call reads the window again. The others are still refused from memory while it does. */
const renewedAfterMs = 1500;
/** The most windows that are remembered. A window with many uses takes a few kB. */
const maxWindows = 512;

export class FullWindows {
  private readonly windows = new KnownData<string, FullWindow>(maxWindows);
  /** By name, the time of this isolate's last reset or refund. It also outdates refusals that were still in flight. */
  private readonly freedMs = new BoundedMap<string, number>(maxWindows);

  /**
   * Returns the remembered window, aged to the present, if it refuses the call. Returns `"stale"` if the window would
   * refuse the call but is due to be read again, and undefined if no remembered window refuses it.
   */
  find(group: string, command: LimitCommand): SeenWindow | "stale" | undefined {
    const [known, nowMs] = [this.windows.get(idOf(group, command)), Date.now()];
    if (known === undefined || known.sentMs <= (this.freedMs.get(nameOf(group, command.name)) ?? 0)) return undefined;
    const ageMs = nowMs - known.sentMs;
    const live = known.uses.filter(({ leftMs }) => leftMs > ageMs);
    if (costOf(live) + command.cost <= command.max) return undefined;
    if (!this.trusts(known, ageMs)) return "stale";
    // The remaining times count from `receivedMs`, the latest time at which the store can have measured them. So a
    // caller that waits as long as it is told is not refused again.
    const uses = live.map(({ cost, leftMs }) => ({ cost, leftMs: leftMs - (nowMs - known.receivedMs) }));
    return { uses, position: known.position };
  }

  refused(group: string, window: LimitWindow, seen: SeenWindow, sentMs: number): void {
    // The uses are copied, because those from the store refer to the buffer of a whole response, and would keep it in
    // memory.
    const uses = seen.uses.map(({ cost, leftMs }) => ({ cost, leftMs }));
    this.windows.set(idOf(group, window), {
      uses,
      position: seen.position,
      sentMs,
      receivedMs: Date.now(),
      isRenewing: false,
    });
  }

  admitted(group: string, window: LimitWindow): void {
    this.windows.delete(idOf(group, window));
  }

  freed(group: string, name: Uint8Array): void {
    this.freedMs.set(nameOf(group, name), Date.now());
  }

  private trusts(known: FullWindow, ageMs: number): boolean {
    if (ageMs < 0 || ageMs >= trustedMs) return false;
    if (ageMs < renewedAfterMs || known.isRenewing) return true;
    known.isRenewing = true;
    return false;
  }
}

function nameOf(group: string, name: Uint8Array): string {
  return `${group} ${latin1FromBytes(name)}`;
}

function idOf(group: string, { name, windowMs, sliding }: LimitWindow): string {
  return `${windowMs} ${sliding} ${nameOf(group, name)}`;
}
