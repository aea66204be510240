/** A reader of a watch that takes messages on request, and can continue on another state machine. */

import { text } from "../requests.ts";
import type { Item } from "../../../../src/store/model/model.ts";
import type { WatchEvent, WatchMessage, WatchRequest } from "../../../../src/store/model/watch-model.ts";
import type { Sink, Subscription } from "../../../../src/node/contract/streams.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { decodeWatchMessage, encodeWatchRequest } from "../../../../src/store/model/watch-codec.ts";

export class Reader implements Sink {
  pendingBytes = 0;
  mostPendingBytes = 0;
  ended = false;
  readonly messages: (WatchMessage | string)[] = [];
  /** True for a reader without a limit, which takes everything at once. */
  private readonly takesAll: boolean;
  private subscription: Subscription | null = null;

  constructor(takesAll = true) {
    this.takesAll = takesAll;
  }

  begin(machine: StateMachine, request: WatchRequest): this {
    return this.beginWith(machine, encodeWatchRequest(request));
  }

  beginWith(machine: StateMachine, request: Uint8Array): this {
    const subscription = machine.subscribe?.(request, this) ?? null;
    if (!this.ended) this.subscription = subscription;
    return this;
  }

  /** Continues on another state machine. */
  goOn(machine: StateMachine): void {
    if (this.subscription !== null) this.beginWith(machine, this.subscription.resumption());
  }

  write(message: Uint8Array | string): void {
    if (this.ended) throw new Error("a message after the end");
    this.messages.push(typeof message === "string" ? message : decodeWatchMessage(message)!);
    if (!this.takesAll) this.pendingBytes += message.length;
    this.mostPendingBytes = Math.max(this.mostPendingBytes, this.pendingBytes);
  }

  end(): void {
    this.ended = true;
    this.subscription = null;
  }

  take(bytes = Number.POSITIVE_INFINITY): void {
    this.pendingBytes = Math.max(0, this.pendingBytes - bytes);
  }

  tick(nowMs: number): void {
    this.subscription?.tick?.(nowMs);
  }

  close(): void {
    this.subscription?.close();
    this.subscription = null;
  }

  get events(): WatchEvent[] {
    return this.messages.flatMap((message) =>
      typeof message !== "string" && message.type === "events" ? message.events : [],
    );
  }

  get last(): WatchMessage {
    const last = this.messages.at(-1);
    if (last === undefined || typeof last === "string") throw new Error("no message");
    return last;
  }

  /** Events as lines, and other messages by name. */
  get lines(): string[] {
    return this.messages.flatMap((message) => {
      if (typeof message === "string") return [message];
      if (message.type !== "events") return [`${message.type} ${message.revision}`];
      return message.events.map(eventLine);
    });
  }
}

/** `put key=value@revision (before)`. */
export function eventLine({ type, item, previous }: WatchEvent): string {
  const was = previous === null ? "" : ` (${text(previous.value)})`;
  return `${type} ${lineOf(item)}${was}`;
}

function lineOf({ key, value, modRevision }: Item): string {
  return value === null ? `${text(key)}@${modRevision}` : `${text(key)}=${text(value)}@${modRevision}`;
}
