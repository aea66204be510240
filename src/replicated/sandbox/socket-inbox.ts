/** Bounds the messages that wait for a turn of a wrapped class, because the platform can't slow their senders down. */

import type { Closing } from "../codec/lifeline.ts";

/** One more message of any size is taken while there are fewer. */
const maxWaitingBytes = 16 * 1024 * 1024;
/** The memory of a waiting event beside its data. */
const eventBytes = 1024;
const tryLater: Closing = [1013, "Too many messages are waiting."];

interface Sender<Message> {
  readonly waiting: Map<object, Message>;
  readonly close: (how: Closing) => void;
  bytes: number;
}

export class SocketInbox<Message> {
  private readonly senders = new Map<object, Sender<Message>>();
  /** No later message of these may pass the ones that were discarded. */
  private readonly closed = new WeakSet<object>();
  private bytes = 0;

  /**
   * Returns a function that takes the message out again. Beyond the limit, the socket with the most waiting bytes is closed, and its
   * messages are discarded. For those the function returns undefined, and for its later ones there is no function.
   */
  add(
    socket: object,
    message: Message,
    size: number,
    close: (how: Closing) => void,
  ): (() => Message | undefined) | null {
    if (this.bytes > maxWaitingBytes) this.closeHeaviest();
    if (this.closed.has(socket)) return null;
    const sender = this.senders.get(socket) ?? { waiting: new Map<object, Message>(), close, bytes: 0 };
    const take = (): Message | undefined => {
      const kept = sender.waiting.get(take);
      if (sender.waiting.delete(take)) this.count(socket, sender, -size - eventBytes);
      return kept;
    };
    sender.waiting.set(take, message);
    this.count(socket, sender, size + eventBytes);
    return take;
  }

  private closeHeaviest(): void {
    const [socket, sender] = [...this.senders].reduce((most, one) => (one[1].bytes > most[1].bytes ? one : most));
    this.closed.add(socket);
    sender.waiting.clear();
    this.count(socket, sender, -sender.bytes);
    sender.close(tryLater);
  }

  private count(socket: object, sender: Sender<Message>, bytes: number): void {
    this.bytes += bytes;
    sender.bytes += bytes;
    if (sender.bytes === 0) this.senders.delete(socket);
    else this.senders.set(socket, sender);
  }
}

export function sizeOf(data: string | ArrayBuffer | Blob): number {
  if (typeof data === "string") return data.length;
  return "size" in data ? data.size : data.byteLength;
}
