/**
 * Bounds the WebSocket messages that wait for their handler, because the platform can't slow their senders down.
 *
 * A class from `replicate()` handles no messages while a commit is under way, but the platform goes on delivering them.
 * One fast client could fill the leader's memory that way. So each message waits in this inbox, and beyond a limit the
 * client with the most waiting bytes is disconnected.
 */

import type { Closing } from "../codec/lifeline.ts";

/** The limit for all waiting messages together. While it is not exceeded, one more message of any size is accepted. */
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
  /**
   * The sockets whose messages were discarded. Their later messages are discarded too, so that the class sees no gap.
   */
  private readonly closed = new WeakSet<object>();
  private bytes = 0;

  /**
   * Stores a message, and returns a function that takes it out again. Beyond the limit, the socket with the most
   * waiting bytes is closed, and its messages are discarded. The function of a discarded message returns undefined. For
   * later messages of that socket, `add` returns null.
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
