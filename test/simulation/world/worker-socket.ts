/** The end of a WebSocket that a Worker holds: messages wait for `accept`, and a ping wakes no object. */

import { ClientSocket, type Events } from "../system/socket.ts";
import { epochMs, type Timeline } from "../system/timeline.ts";

interface Host {
  readonly timeline: Timeline;
  /** The number of messages to objects, which are billed. */
  messages: number;
}

export class WorkerSocket extends ClientSocket {
  private readonly host: Host;
  /** Null once the socket is accepted. */
  private unread: Events["message"][] | null = [];

  constructor(host: Host) {
    super();
    this.host = host;
    super.addEventListener("message", (event) => this.unread?.push(event));
  }

  override addEventListener<Type extends keyof Events>(type: Type, listener: (event: Events[Type]) => void): void {
    super.addEventListener(type, this.host.timeline.forRequest(listener));
  }

  override connect(...inputs: Parameters<ClientSocket["connect"]>): void {
    if (this.early !== null) super.connect(...inputs);
  }

  override accept(): void {
    const unread = this.unread ?? [];
    this.unread = null;
    queueMicrotask(() => {
      for (const event of unread) for (const listener of this.listeners.message) listener(event);
    });
  }

  override send(message: string): void {
    const { timeline } = this.host;
    if (this.other.isInWorker) return super.send(message);
    if (message !== "ping") {
      this.host.messages += 1;
      return super.send(message);
    }
    this.connection?.toObject.carry(timeline.self, () => {
      this.other.lastPing = new Date(epochMs + timeline.nowMs);
      this.emit("message", { data: "pong" });
    });
  }
}
