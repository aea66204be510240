/**
 * Sends pings, which report the client's progress to the node and detect a lost connection.
 *
 * A node can't see how much of a WebSocket's data its client has read, and stops sending after 1 MiB without an
 * acknowledgement. The client's pings serve as those acknowledgements.
 */

/** An idle connection gets a `ping` at this interval. */
const idleMs = 20_000;
/** The delay after a small amount of data, while the node's send window is still open. */
const busyMs = 100;
/** After this much data the next `ping` goes at once. It is far below the 1 MiB at which a node stops. */
const burstChars = 64 * 1024;
/** The connection is lost if nothing arrives for this long while a `ping` is outstanding. */
const pongTimeoutMs = 15_000;

/**
 * Decides when to send the pings of one connection. The next `ping` is sent only after the `pong` for the last one. So
 * it proves that the client has read what the node sent before the previous `ping`, and the latest data takes two pings
 * to acknowledge. The node sees only the time of the latest `ping`. So data is followed by a series of pings with
 * doubling intervals, and a waiting node soon sees two of them.
 */
export class Pinger {
  readonly #send: (text: string) => void;
  readonly #onLost: () => void;
  /** `received`: the `pong` has arrived, behind messages that the reader has not taken yet. */
  #state: "idle" | "asking" | "received" | "stopped" = "idle";
  #timer: ReturnType<typeof setTimeout> | undefined;
  #delayMs = idleMs;
  /** The number of characters that were read since the last `ping`. */
  #chars = 0;
  #isSilent = false;

  constructor(send: (text: string) => void, onLost: () => void) {
    // Vue wraps objects in proxies, which have no private members, but leaves a sealed object and its parts alone.
    Object.seal(this);
    this.#send = send;
    this.#onLost = onLost;
    this.#ping();
  }

  /** Call it for each message that arrives. */
  arrived(text: string): void {
    this.#isSilent = false;
    if (text !== "pong" || this.#state !== "asking") return;
    this.#state = "received";
    this.#stopClock();
  }

  /** Call it when the reader takes a message, and for a `pong` when it has taken all earlier ones. */
  read(text: string): void {
    if (text === "pong") {
      if (this.#state === "received") this.#schedulePing();
      return;
    }
    this.#chars += text.length;
    const delayMs = this.#chars >= burstChars ? 0 : busyMs;
    if (delayMs >= this.#delayMs) return;
    this.#delayMs = delayMs;
    if (this.#state === "idle") this.#schedulePing();
  }

  stop(): void {
    this.#state = "stopped";
    this.#stopClock();
  }

  #schedulePing(): void {
    this.#state = "idle";
    this.#stopClock();
    // A ping that is due at once uses no timer, because browsers delay the timers of a page in the background.
    if (this.#delayMs === 0) this.#ping();
    else this.#timer = setTimeout(() => this.#ping(), this.#delayMs);
  }

  #ping(): void {
    this.#state = "asking";
    this.#chars = 0;
    this.#delayMs = Math.min(idleMs, Math.max(2, 2 * this.#delayMs));
    this.#awaitPong();
    this.#send("ping");
  }

  /**
   * Waits for the `pong`. On a slow connection it may be far behind other data, so the wait continues for as long as
   * any messages arrive.
   */
  #awaitPong(): void {
    this.#isSilent = true;
    this.#timer = setTimeout(() => (this.#isSilent ? this.#onLost() : this.#awaitPong()), pongTimeoutMs);
  }

  #stopClock(): void {
    if (this.#timer !== undefined) clearTimeout(this.#timer);
  }
}
