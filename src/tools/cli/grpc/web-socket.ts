/**
 * An open WebSocket to the store, with pings, shared frames and a limit of unread messages.
 *
 * The gRPC proxy opens one for each stream of watches or of lease renewals.
 */

import type { Socket } from "node:net";
import type { WebSocket } from "ws";
import type { UpstreamSocket } from "./upstream.ts";

const normalClosure = 1000;

/**
 * The interval of pings, because HTTP proxies close a connection that is silent for a minute. If no byte arrives
 * between two pings, the connection counts as lost.
 */
const pingMs = 20_000;
/**
 * The store limits how many frames may wait to be processed. So requests that are ready together share a frame, which
 * is sent when it reaches this length.
 */
const batchLength = 16 * 1024;
/**
 * The most bytes that are buffered for a slow gRPC client. The store can't tell how much of a WebSocket was read, so if
 * the proxy stopped reading, the messages would fill the store's memory. They are buffered here instead. Beyond this
 * size the socket closes, and the client resumes its stream after it has read them.
 */
export const maxUnreadBytes = 32 * 1024 * 1024;

export class StoreSocket implements UpstreamSocket {
  readonly texts = this.read();
  private readonly socket: WebSocket;
  private readonly connection: Socket;
  private readonly pinger = setInterval(() => this.ping(), pingMs).unref();
  private unread: Buffer[] = [];
  private unreadBytes = 0;
  private batch = "";
  private isClosed = false;
  private bytesAtPing = -1;
  private wake = (): void => {};

  /**
   * @param connection the TCP connection below the WebSocket. Its count of bytes shows that a long message is still
   * arriving
   */
  constructor(socket: WebSocket, connection: Socket, signal: AbortSignal) {
    this.socket = socket;
    this.connection = connection;
    const close = (): void => this.close();
    socket
      .on("message", (message: Buffer) => this.receive(message))
      .on("error", close)
      .on("close", close);
    signal.addEventListener("abort", close, { once: true });
    if (signal.aborted) close();
  }

  async send(text: string): Promise<void> {
    if (this.batch === "") setImmediate(() => void this.flush());
    this.batch += text;
    if (this.batch.length >= batchLength || this.connection.writableNeedDrain) await this.flush();
  }

  private async flush(): Promise<void> {
    const { batch } = this;
    this.batch = "";
    // A failure also closes the socket.
    if (batch !== "") await new Promise((resolve) => this.socket.send(batch, resolve));
  }

  private async *read(): AsyncGenerator<string, void> {
    while (this.unread.length > 0 || !this.isClosed) {
      if (this.unread.length === 0) await new Promise<void>((resolve) => (this.wake = resolve));
      const messages = this.unread.reverse();
      this.unread = [];
      for (let message = messages.pop(); message !== undefined; message = messages.pop()) {
        this.unreadBytes -= message.length;
        yield message.toString();
      }
    }
  }

  private receive(message: Buffer): void {
    if (this.isClosed) return;
    // The limit is checked before the message is added, so a message of any size is accepted. A client that resumes its
    // stream therefore always makes progress.
    if (this.unreadBytes > maxUnreadBytes) return this.close();
    this.unread.push(message);
    this.unreadBytes += message.length;
    this.wake();
  }

  private ping(): void {
    if (this.connection.bytesRead === this.bytesAtPing) return this.close();
    this.bytesAtPing = this.connection.bytesRead;
    this.socket.ping();
  }

  private close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    clearInterval(this.pinger);
    this.socket.close(normalClosure);
    this.socket.terminate();
    this.wake();
  }
}
