/**
 * Notices when WebSockets have drained.
 *
 * A node stops sending to a client that has too much unread data, and has to continue when the client has caught up. No
 * event reports that. The only evidence is the time of the client's last `ping`, by which `SocketConnection` lowers its
 * `pendingBytes`. So this class polls the waiting sockets, less often the longer they wait.
 */

import type { Pacer, PacerClock } from "./pacer.ts";
import type { Connection } from "../turn/subscriptions.ts";

type Socket = Pick<Connection, "pendingBytes">;

/** A socket has drained when at most this much is pending. */
const drainedBytes = 512 * 1024;

/**
 * The first pause between two polls. A client that reads sends its next ping as soon as it has the pong, so there can
 * be news after each round trip.
 */
const firstPollMs = 5;
const maxPollMs = 1000;

/** The platform answers pings without waking the node, so their times must be looked up. */
export class SocketDrain {
  readonly pacer: Pacer;
  private readonly clock: PacerClock;
  private readonly waiting = new Map<Socket, () => void>();
  private pollMs = firstPollMs;
  /** When the next poll is due. Infinite if none is. */
  private nextPollMs = Number.POSITIVE_INFINITY;

  constructor(clock: PacerClock, pacer: Pacer) {
    this.clock = clock;
    this.pacer = pacer;
  }

  /** Calls `proceed` once when the socket has drained, or the next time that it may have. */
  await(socket: Socket, proceed: () => void): void {
    if (socket.pendingBytes === 0) return this.resume(socket, proceed);
    this.waiting.set(socket, proceed);
    // Others may have waited for so long that the next poll is far away.
    this.pollIn(firstPollMs);
  }

  leave(socket: Socket): void {
    this.waiting.delete(socket);
  }

  private pollIn(afterMs: number): void {
    const atMs = this.clock.nowMs() + afterMs;
    if (atMs >= this.nextPollMs) return;
    this.nextPollMs = atMs;
    this.clock.schedule(() => this.poll(atMs), afterMs);
  }

  private poll(atMs: number): void {
    if (this.nextPollMs !== atMs) return;
    this.nextPollMs = Number.POSITIVE_INFINITY;
    const ready = [...this.waiting].filter(([{ pendingBytes }]) => pendingBytes <= drainedBytes);
    for (const [socket, proceed] of ready) this.resume(socket, proceed);
    this.pollMs = ready.length > 0 ? firstPollMs : Math.min(2 * this.pollMs, maxPollMs);
    if (this.waiting.size > 0) this.pollIn(this.pollMs);
  }

  private resume(socket: Socket, proceed: () => void): void {
    this.waiting.delete(socket);
    this.pacer.add(proceed);
  }
}
