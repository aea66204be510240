/**
 * Paces what the Worker sends over a WebSocket of its own.
 *
 * `WebSocket.send` never waits, so a watch could pile up any amount of data in the Worker for a client that does not
 * read. So `SocketPace` counts each message in the isolate's memory budget, and makes the sender wait while the part
 * for such sockets is full.
 */

import { isolate, smallBytes } from "../../support/memory/memory.ts";
import { pause } from "../../support/time/time.ts";

/**
 * The platform does not report what a client has read (workerd 1.20261023). So time is divided into periods of this
 * length, and sent data counts as unread until the end of its period.
 */
const periodMs = 10_000;
/** A socket may send this much in each period, whatever others do. */
const freeBytes = 1024 * 1024;
const pollMs = 100;

export class SocketPace {
  private readonly budget = isolate.memory();
  private readonly share = this.budget.share("paced");
  private bytes = 0;
  private endMs = 0;

  /** Counts a message that was sent. Resolves when its source may produce the next one, so no message waits in memory. */
  async sent(bytes: number, signal: AbortSignal): Promise<void> {
    const nowMs = Date.now();
    if (nowMs >= this.endMs) [this.bytes, this.endMs] = [0, nowMs + periodMs];
    this.bytes += bytes;
    this.share.hold(this.bytes > smallBytes ? this.bytes : 0, this.endMs - nowMs);
    while (!signal.aborted && this.mustWait()) await pause(pollMs);
  }

  private mustWait(): boolean {
    return this.bytes > freeBytes && Date.now() < this.endMs && this.budget.load("paced") >= 1;
  }
}
