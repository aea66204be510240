/** Serves the Worker over fake nodes on loopback, with WebSockets and failures that a test controls. */

import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { Duplex } from "node:stream";
import { buffer } from "node:stream/consumers";
import { EtcdApp } from "../../etcd/etcd-app.ts";
import { Buffer } from "./node-buffer.ts";

export const apiToken = "the-token-of-the-deployment";

/** The store's side of a WebSocket. */
export class FakeSocket {
  readonly connection: Duplex;
  /** The texts of the frames that have arrived. */
  readonly frames: string[] = [];
  isClosed = false;
  private held = Buffer.alloc(0);

  constructor(connection: Duplex) {
    this.connection = connection;
    connection.write("HTTP/1.1 101 Switching Protocols\r\nconnection: Upgrade\r\nupgrade: websocket\r\n\r\n");
    connection.on("data", (chunk: Buffer) => this.take(chunk));
    for (const event of ["end", "error"]) connection.on(event, () => (this.isClosed = true));
  }

  send(json: object): void {
    this.connection.write(serverFrame(0x81, Buffer.from(JSON.stringify(json))));
  }

  private take(chunk: Buffer): void {
    this.held = Buffer.concat([this.held, chunk]);
    while (this.held.length >= 6) {
      const { held } = this;
      const isLong = (held[1]! & 0x7f) === 126;
      const start = isLong ? 8 : 6;
      const end = start + (isLong ? held.readUInt16BE(2) : held[1]! & 0x7f);
      if (held.length < end) return;
      const payload = held.subarray(start, end).map((byte, at) => byte ^ held[start - 4 + (at % 4)]!);
      if (held[0] === 0x81) this.frames.push(Buffer.from(payload).toString());
      this.held = held.subarray(end);
    }
  }
}

/** @param first the byte with the opcode and the bit of the last frame */
export function serverFrame(first: number, payload: Buffer): Buffer {
  const { length } = payload;
  const long = Buffer.alloc(8);
  long.writeBigUInt64BE(BigInt(length));
  const size = length < 126 ? [length] : length < 0x1_0000 ? [126, ...long.subarray(6)] : [127, ...long];
  return Buffer.concat([Buffer.of(first, ...size), payload]);
}

export class FakeStore {
  readonly app = new EtcdApp({ API_TOKEN: apiToken });
  readonly sockets: FakeSocket[] = [];
  readonly requests: IncomingMessage[] = [];
  /** Responds instead of the Worker. */
  override: ((response: ServerResponse) => unknown) | undefined;
  private readonly server = createServer((request, response) => void this.serve(request, response));

  async listen(): Promise<string> {
    this.server.on("upgrade", (request, connection: Duplex) => {
      this.requests.push(request);
      this.sockets.push(new FakeSocket(connection));
    });
    await once(this.server.listen(0, "127.0.0.1"), "listening");
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.server.close().closeAllConnections();
    for (const { connection } of this.sockets) connection.destroy();
  }

  private async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.requests.push(request);
    const { method = "", url = "", headers } = request;
    const body = await buffer(request).catch(() => null);
    if (this.override !== undefined) return void this.override(response);
    const init = { headers: headers as Record<string, string>, ...(method === "POST" && { body }) };
    const reply = await this.app.send(method, url, init);
    response.writeHead(reply.status, Object.fromEntries(reply.headers)).end(Buffer.from(await reply.arrayBuffer()));
  }
}
