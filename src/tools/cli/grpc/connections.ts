/** Accepts the connections of clients, for servers that do not listen themselves. */

import { createServer, type Server, type Socket } from "node:net";
import { Duplex } from "node:stream";
import { createServer as createTlsServer } from "node:tls";
import { AuthorityFilter } from "./authority.ts";
import type { Certificates } from "./listener.ts";

export interface Protocols {
  http1(connection: Socket): void;
  http2(connection: Duplex): void;
}

/** How a client of HTTP/2 begins. No method of HTTP/1 has this name. */
const http2Start = "PRI ";
const firstBytesTimeoutMs = 60_000;

/** With a trusted authority, both protocols get only clients that it has signed. */
export function createAcceptor(certificates: Certificates | undefined, serve: Protocols): Server {
  const accept = (socket: Socket): void => dispatch(socket, serve);
  if (certificates === undefined) return createServer({ noDelay: true }, accept);
  const { cert, key, trustedCa: ca } = certificates;
  const clients = ca && { ca, requestCert: true, rejectUnauthorized: true };
  const server = createTlsServer({ noDelay: true, cert, key, ALPNProtocols: ["h2", "http/1.1"], ...clients }, accept);
  // Node leaves the connection open after a handshake that has timed out.
  return server.on("tlsClientError", (_, socket) => socket.destroy());
}

function dispatch(socket: Socket, serve: Protocols): void {
  const end = (): void => void socket.destroy();
  const choose = (): void => {
    const start = socket.read(http2Start.length) as Buffer | null;
    if (start === null) return;
    if (start.length < http2Start.length) return end();
    socket.off("readable", choose).setTimeout(0).unshift(start);
    if (start.toString() === http2Start) serve.http2(filtered(socket));
    else serve.http1(socket);
  };
  socket.on("error", end).on("readable", choose).setTimeout(firstBytesTimeoutMs, end);
}

function filtered(socket: Socket): Duplex {
  const filter = new AuthorityFilter();
  const connection = new Duplex({
    read: () => void socket.resume(),
    writev: (chunks, done) => void socket.write(Buffer.concat(chunks.map(({ chunk }) => chunk as Buffer)), done),
    final: (done) => void socket.end(done),
    destroy: (_, done) => {
      socket.destroy();
      done(null);
    },
  });
  socket.on("data", (chunk: Buffer) => connection.push(filter.take(chunk)) || socket.pause());
  socket.on("close", () => connection.destroy());
  return connection;
}
