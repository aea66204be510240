/** The client's side of an open WebSocket (RFC 6455), since Node 20 has none and later ones send no pings. */

import { randomBytes } from "node:crypto";
import type { Duplex } from "node:stream";
import type { UpstreamSocket } from "./upstream.ts";

const opcode = { text: 1, close: 8, ping: 9, pong: 10 } as const;
const [finalBit, maskBit] = [0x80, 0x80];
const normalClosure = Buffer.of(0x03, 0xe8);

/** Proxies close a connection that is silent for a minute. One that stays silent after a ping is lost. */
const pingMs = 20_000;
/** The store limits the number of frames that wait, so texts that are ready together share a frame up to this size. */
const batchLength = 16 * 1024;
/**
 * A Worker cannot tell how much of a WebSocket was read, so unread messages would fill its memory. They wait here instead.
 * Beyond this size the socket closes, and the client resumes after it has read them.
 */
export const maxUnreadBytes = 32 * 1024 * 1024;

export class StoreSocket implements UpstreamSocket {
  readonly texts = this.read();
  private readonly connection: Duplex;
  private readonly pinger = setInterval(() => this.ping(), pingMs).unref();
  private readonly frames = new FrameReader();
  /** The frames of a message whose last one is still to come. */
  private parts: Buffer[] = [];
  private unread: Buffer[] = [];
  private unreadBytes = 0;
  private batch = "";
  private isClosed = false;
  private isSilent = false;
  private wake = (): void => {};

  /** @param head the bytes that arrived with the response to the handshake */
  constructor(connection: Duplex, head: Buffer, signal: AbortSignal) {
    this.connection = connection;
    const close = (): void => this.close();
    connection.on("data", (chunk: Buffer) => this.receive(chunk));
    connection.on("error", close).on("end", close).on("close", close);
    signal.addEventListener("abort", close, { once: true });
    this.receive(head);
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
    if (batch !== "") await this.write(opcode.text, Buffer.from(batch));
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

  private receive(chunk: Buffer): void {
    this.isSilent = false;
    for (const { code, isFinal, payload } of this.frames.take(chunk)) {
      if (this.isClosed) return;
      if (code === opcode.close) this.close();
      else if (code === opcode.ping) void this.write(opcode.pong, payload);
      else if (code !== opcode.pong) this.collect(payload, isFinal);
    }
  }

  private collect(payload: Buffer, isFinal: boolean): void {
    this.parts.push(payload);
    if (!isFinal) return;
    // One message of any size fits, so that a client that resumes always advances.
    if (this.unreadBytes > maxUnreadBytes) return this.close();
    const message = Buffer.concat(this.parts);
    this.parts = [];
    this.unread.push(message);
    this.unreadBytes += message.length;
    this.wake();
  }

  private ping(): void {
    if (this.isSilent) return this.close();
    this.isSilent = true;
    void this.write(opcode.ping, Buffer.alloc(0));
  }

  /** Also resolves if the connection fails, which its listeners notice. */
  private write(code: number, payload: Buffer): Promise<unknown> {
    if (this.isClosed) return Promise.resolve();
    return new Promise((resolve) => this.connection.write(frameOf(code, payload), resolve));
  }

  private close(): void {
    if (this.isClosed) return;
    void this.write(opcode.close, normalClosure);
    this.isClosed = true;
    clearInterval(this.pinger);
    this.connection.destroy();
    this.wake();
  }
}

function frameOf(code: number, payload: Buffer): Buffer {
  const { length } = payload;
  const lengthBytes = length < 126 ? 0 : length < 0x1_0000 ? 2 : 8;
  const head = Buffer.alloc(2 + lengthBytes);
  head[0] = finalBit | code;
  head[1] = maskBit | (lengthBytes === 0 ? length : lengthBytes === 2 ? 126 : 127);
  if (lengthBytes === 2) head.writeUInt16BE(length, 2);
  if (lengthBytes === 8) head.writeBigUInt64BE(BigInt(length), 2);
  const mask = randomBytes(4);
  return Buffer.concat([head, mask, payload.map((byte, at) => byte ^ mask.readUInt8(at % 4))]);
}

interface Frame {
  readonly code: number;
  readonly isFinal: boolean;
  readonly payload: Buffer;
}

/** Divides what a server sends into frames. Those of a server have no mask. */
class FrameReader {
  private chunks: Buffer[] = [];
  private heldBytes = 0;
  /** The chunks are joined only when they have this many bytes, because a frame may arrive in very many. */
  private neededBytes = 2;

  take(chunk: Buffer): Frame[] {
    this.chunks.push(chunk);
    this.heldBytes += chunk.length;
    if (this.heldBytes < this.neededBytes) return [];
    const frames: Frame[] = [];
    let rest = Buffer.concat(this.chunks);
    for (;;) {
      const { start, end } = extentOf(rest);
      this.neededBytes = end;
      if (rest.length < end) break;
      const first = rest.readUInt8(0);
      frames.push({ code: first & 0x0f, isFinal: (first & finalBit) !== 0, payload: rest.subarray(start, end) });
      rest = rest.subarray(end);
    }
    [this.chunks, this.heldBytes] = [[rest], rest.length];
    return frames;
  }
}

/** Where the payload of the first frame lies. While its header is incomplete, `end` is the end of that. */
function extentOf(bytes: Buffer): { readonly start: number; readonly end: number } {
  const short = (bytes[1] ?? 0) & 0x7f;
  const start = short < 126 ? 2 : short === 126 ? 4 : 10;
  if (bytes.length < start) return { start, end: start };
  const length = start === 2 ? short : start === 4 ? bytes.readUInt16BE(2) : Number(bytes.readBigUInt64BE(2));
  return { start, end: start + length };
}
