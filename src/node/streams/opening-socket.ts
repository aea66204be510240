/** A WebSocket that is accepted when its first messages are known. */

import type { HibernatableSocket } from "./socket-connection.ts";

/** The part of a `WebSocket` that is not accepted yet. */
type NewSocket = HibernatableSocket & Pick<WebSocket, "accept">;

/**
 * A stream may end as it begins, for example because its start was compacted. A socket that was accepted for hibernation
 * would keep its connection for 10 more seconds after that, for which clients wait (workerd 1.20261023). So only a stream
 * that goes on is accepted in that way.
 */
export class OpeningSocket implements HibernatableSocket {
  private readonly socket: NewSocket;
  private readonly messages: (Uint8Array | string)[] = [];
  private attachment: unknown = null;
  private end: { readonly code: number; readonly reason: string } | null = null;
  private isOpen = false;

  constructor(socket: NewSocket) {
    this.socket = socket;
  }

  /** @param hibernate accepts the socket for hibernation */
  open(hibernate: () => void): void {
    this.isOpen = true;
    const { end, socket } = this;
    if (end === null) {
      hibernate();
      socket.serializeAttachment(this.attachment);
    } else socket.accept();
    for (const message of this.messages.splice(0)) socket.send(message);
    if (end !== null) socket.close(end.code, end.reason);
  }

  send(message: Uint8Array | string): void {
    if (this.isOpen) this.socket.send(message);
    else this.messages.push(message);
  }

  close(code: number, reason: string): void {
    if (this.isOpen) this.socket.close(code, reason);
    else this.end ??= { code, reason };
  }

  serializeAttachment(attachment: unknown): void {
    if (this.isOpen) this.socket.serializeAttachment(attachment);
    else this.attachment = attachment;
  }

  deserializeAttachment(): unknown {
    return this.isOpen ? this.socket.deserializeAttachment() : this.attachment;
  }
}
