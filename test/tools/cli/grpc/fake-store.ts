/** Serves the Worker over fake nodes on loopback, with WebSockets and failures that a test controls. */

import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { Duplex } from "node:stream";
import { buffer } from "node:stream/consumers";
import { type WebSocket, WebSocketServer } from "ws";
import { EtcdApp } from "../../../store/etcd/etcd-app.ts";
import { Buffer } from "./node-buffer.ts";

export const apiToken = "the-token-of-the-deployment";

/** The store's side of a WebSocket. */
export class FakeSocket {
  readonly connection: Duplex;
  /** The texts of the frames that have arrived. */
  readonly frames: string[] = [];
  isClosed = false;
  private readonly socket: WebSocket;

  constructor(socket: WebSocket, connection: Duplex) {
    this.socket = socket;
    this.connection = connection;
    socket.on("message", (frame: Buffer) => this.frames.push(frame.toString()));
    for (const event of ["close", "error"]) socket.on(event, () => (this.isClosed = true));
  }

  send(json: object): void {
    this.socket.send(JSON.stringify(json));
  }
}

export class FakeStore {
  readonly app = new EtcdApp({ API_TOKEN: apiToken });
  readonly sockets: FakeSocket[] = [];
  readonly requests: IncomingMessage[] = [];
  /** Responds instead of the Worker. */
  override: ((response: ServerResponse) => unknown) | undefined;
  /** The Worker gets a request when this has resolved. */
  delay: ((path: string) => Promise<void>) | undefined;
  private readonly server = createServer((request, response) => void this.serve(request, response));

  async listen(): Promise<string> {
    new WebSocketServer({ server: this.server }).on("connection", (socket, request) => {
      this.requests.push(request);
      this.sockets.push(new FakeSocket(socket, request.socket));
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
    await this.delay?.(url);
    const init = { headers: headers as Record<string, string>, ...(method === "POST" && { body }) };
    const reply = await this.app.send(method, url, init);
    response.writeHead(reply.status, Object.fromEntries(reply.headers)).end(Buffer.from(await reply.arrayBuffer()));
  }
}
