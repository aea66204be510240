/**
 * Decides how long committed commands stay unapplied.
 *
 * Commands that are applied together share rows, but a read that meets them waits for the disk. So a node that serves
 * reads holds them briefly, and only a node without readers holds them for seconds.
 */

/** How long the commands of a quiet group stay unapplied. */
const shortMs = 50;
/** How long a follower without readers holds commands. Also the least time for which a node must have had none. */
export const unreadMs = 5000;
/**
 * A node has no readers once the pause since its last read is this many times as long as any before. So a reader with
 * a steady pace, however slow, meets a long hold only until the node has seen that pace.
 */
const pauseFactor = 4;
/** By how much a timer may seem early, because the clock shows whole milliseconds. */
const clockErrorMs = 1;

export class HoldTime {
  /** False for a long hold. A pending timer is billed as duration, so the first heartbeat after its end ends it. */
  needsTimer = true;
  private sinceMs = 0;
  private forMs = shortMs;
  private lastCommandMs = Number.NEGATIVE_INFINITY;
  /** Since when commands have come without a pause of `unreadMs`. */
  private steadySinceMs = 0;
  private lastReadMs: number;
  private unreadAfterMs = unreadMs;

  /** The start counts as a read, because the readers of earlier instances are unknown. */
  constructor(nowMs: number) {
    this.lastReadMs = nowMs;
  }

  readArrived(nowMs: number): void {
    this.unreadAfterMs = Math.max(this.unreadAfterMs, pauseFactor * (nowMs - this.lastReadMs));
    this.lastReadMs = nowMs;
  }

  /** A brief burst of writes is often followed by a read, so only steady ones count. */
  isUnread(nowMs: number): boolean {
    const isSteady = nowMs - this.lastCommandMs < unreadMs && nowMs - this.steadySinceMs >= unreadMs;
    return isSteady && nowMs - this.lastReadMs >= this.unreadAfterMs;
  }

  /** Counts the time from `sinceMs`, or from that of an earlier command that still waits. */
  begin(sinceMs: number, followsOthers: boolean): void {
    this.sinceMs = followsOthers ? Math.min(this.sinceMs, sinceMs) : sinceMs;
  }

  /**
   * Sets the length for a further command, and returns it.
   *
   * @param busyMs the length if commands come often enough to share rows
   * @param longMs the length without readers, if this command may wait longer then
   */
  extend(nowMs: number, busyMs = shortMs, longMs?: number): number {
    const isBusy = nowMs - this.lastCommandMs < busyMs / 2;
    const unreadForMs = this.isUnread(nowMs) ? longMs : undefined;
    if (nowMs - this.lastCommandMs >= unreadMs) this.steadySinceMs = nowMs;
    this.lastCommandMs = nowMs;
    this.needsTimer = unreadForMs === undefined;
    this.forMs = unreadForMs ?? (isBusy ? busyMs : Math.min(busyMs, shortMs));
    return this.forMs;
  }

  leftMs(nowMs: number): number {
    return this.sinceMs + this.forMs - nowMs;
  }

  isHalfOver(nowMs: number): boolean {
    return this.leftMs(nowMs) <= this.forMs / 2;
  }

  isOver(nowMs: number): boolean {
    return this.leftMs(nowMs) <= clockErrorMs;
  }
}
