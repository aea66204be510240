/**
 * Closes the WebSocket of a client when the node that hosts it hangs.
 *
 * The sockets of a class from `replicate()` end at its leader. If that node hangs, the group elects another one, but
 * the client's socket stays open and silent for good. So the calling Worker opens a second socket to the node, the
 * "lifeline", on which the node echoes each probe. If an echo is missing, the Worker closes the client's socket
 * with a code that asks it to connect again.
 */

import type { Target } from "../../group/base/target.ts";
import { collect } from "../calls/collect.ts";
import { type Claim, interrupted } from "../codec/claim.ts";
import { type Closing, lifelineHeader, reconnect, relay, unlessClosed, vanished } from "../codec/lifeline.ts";

/**
 * The pause between two probes: `sending` if the client has sent anything since the last probe, and otherwise
 * `listening`. The longer pause lets the node leave memory.
 */
const pauseMs = { sending: 2000, listening: 90_000 };
/** How long an echo may take. A node that is silent for so long has also lost its followers. */
const patienceMs = 10_000;
/**
 * How long the client's socket stays open after the node has closed the lifeline. The node's last messages and its own
 * close code can still be under way.
 */
const lastWordsMs = 1000;
/**
 * The text of a probe. It must not be one for which a class has set an automatic response, because the platform would
 * send that even for a node that hangs.
 */
const probe = "durable-raft: probe";

/** Returns the client's end of a socket that a wrapped class has accepted. */
export async function collectSocket(target: Target, claim: Claim, isWatched: boolean): Promise<WebSocket> {
  const open = (headers = {}): Promise<WebSocket | null> =>
    collect(target, claim, { ...headers, upgrade: "websocket" }).then(
      ({ webSocket }) => webSocket,
      () => null,
    );
  const [socket, lifeline] = await Promise.all([open(), isWatched ? open({ [lifelineHeader]: "1" }) : undefined]);
  if (socket !== null && lifeline !== null) {
    return lifeline === undefined ? socket : new SocketWatchdog(socket, lifeline).socket;
  }
  const left = socket ?? lifeline;
  left?.accept();
  left?.close(...vanished);
  throw interrupted();
}

/**
 * A node that hangs closes nothing, and a Worker can't close a socket that it has passed on. So the Worker relays the messages through
 * a pair of its own. Its probes are messages, because requests would use up the subrequests of its invocation. They have a socket of
 * their own, so that no listener of the class meets them.
 */
class SocketWatchdog {
  readonly socket: WebSocket;
  private readonly toClient: WebSocket;
  private readonly toNode: WebSocket;
  private readonly lifeline: WebSocket;
  private state: "pausing" | "probing" | "ending" | "closed" = "pausing";
  private probedAtMs = Date.now();
  /** Whether the client has sent anything since the last probe. */
  private hasSent = false;
  private timer: ReturnType<typeof setTimeout> | null = null;

  constructor(toNode: WebSocket, lifeline: WebSocket) {
    const { 0: socket, 1: toClient } = new WebSocketPair();
    this.socket = socket;
    this.toClient = toClient;
    this.toNode = toNode;
    this.lifeline = lifeline;
    this.pause();
    relay(toClient, toNode, vanished, (closing) => this.close(closing));
    relay(toNode, toClient, reconnect, (closing) => this.close(closing));
    toClient.addEventListener("message", () => this.clientSent());
    lifeline.addEventListener("message", () => void (this.state === "probing" && this.pause()));
    for (const type of ["close", "error"] as const) {
      lifeline.addEventListener(type, () => this.enter("ending", lastWordsMs, () => this.close(reconnect)));
    }
    for (const one of [toClient, toNode, lifeline]) one.accept();
  }

  private clientSent(): void {
    if (this.hasSent) return;
    this.hasSent = true;
    if (this.state === "pausing") this.pause();
  }

  private pause(): void {
    const dueMs = this.probedAtMs + pauseMs[this.hasSent ? "sending" : "listening"];
    this.enter("pausing", Math.max(0, dueMs - Date.now()), () => this.probe());
  }

  private probe(): void {
    [this.probedAtMs, this.hasSent] = [Date.now(), false];
    unlessClosed(() => this.lifeline.send(probe));
    this.enter("probing", patienceMs, () => this.close(reconnect));
  }

  private enter(state: typeof this.state, forMs: number, next: () => void): void {
    if (this.state === "closed") return;
    if (this.timer !== null) clearTimeout(this.timer);
    this.state = state;
    this.timer = setTimeout(next, forMs);
  }

  private close(closing: Closing): void {
    if (this.state === "closed") return;
    if (this.timer !== null) clearTimeout(this.timer);
    this.state = "closed";
    for (const one of [this.toClient, this.toNode, this.lifeline]) unlessClosed(() => one.close(...closing));
  }
}
