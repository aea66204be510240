/** Sends the pings that show a node how much its client has read, and that show the client a lost connection. */

/** An idle connection gets a `ping` at this interval. */
const idleMs = 20_000;
/** The delay after a little data, which leaves the node room for more. */
const busyMs = 100;
/** After this much data the next `ping` goes at once. It is far below the 1 MiB at which a node stops. */
const burstChars = 64 * 1024;
/** The connection is lost if nothing arrives for this long while a `ping` is outstanding. */
const answerMs = 15_000;

/**
 * One `ping` is outstanding at most, and it proves only what the node sent before the previous one. The node also sees no
 * more than the time of the latest `ping`, whenever it looks. So data is followed by a series of pings whose intervals
 * double: a node that waits sees two of them soon.
 */
export class Pinger {
  private readonly send: (text: string) => void;
  private readonly onLost: () => void;
  /** `answered`: the `pong` has arrived, behind messages that the reader has not taken yet. */
  private state: "resting" | "asking" | "answered" | "stopped" = "resting";
  private timer: ReturnType<typeof setTimeout> | undefined;
  private restMs = idleMs;
  /** Read since the last `ping`. */
  private chars = 0;
  private isSilent = false;

  constructor(send: (text: string) => void, onLost: () => void) {
    this.send = send;
    this.onLost = onLost;
    this.ping();
  }

  /** Call it for each message that arrives. */
  arrived(text: string): void {
    this.isSilent = false;
    if (text !== "pong" || this.state !== "asking") return;
    this.state = "answered";
    this.stopClock();
  }

  /** Call it when the reader takes a message, and for a `pong` when it has taken all earlier ones. */
  read(text: string): void {
    if (text === "pong") {
      if (this.state === "answered") this.rest();
      return;
    }
    this.chars += text.length;
    const restMs = this.chars >= burstChars ? 0 : busyMs;
    if (restMs >= this.restMs) return;
    this.restMs = restMs;
    if (this.state === "resting") this.rest();
  }

  stop(): void {
    this.state = "stopped";
    this.stopClock();
  }

  private rest(): void {
    this.state = "resting";
    this.stopClock();
    // Browsers delay the timers of a page in the background.
    if (this.restMs === 0) this.ping();
    else this.timer = setTimeout(() => this.ping(), this.restMs);
  }

  private ping(): void {
    this.state = "asking";
    this.chars = 0;
    this.restMs = Math.min(idleMs, Math.max(2, 2 * this.restMs));
    this.awaitPong();
    this.send("ping");
  }

  /** On a slow line the `pong` may be far behind other data. */
  private awaitPong(): void {
    this.isSilent = true;
    this.timer = setTimeout(() => (this.isSilent ? this.onLost() : this.awaitPong()), answerMs);
  }

  private stopClock(): void {
    if (this.timer !== undefined) clearTimeout(this.timer);
  }
}
