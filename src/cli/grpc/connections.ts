/** Accepts the connections of clients, for a server of HTTP/2 that does not listen itself. */

import { createServer, type Server, type Socket } from "node:net";
import { Duplex } from "node:stream";
import { createServer as createTlsServer } from "node:tls";
import { AuthorityFilter } from "./authority.ts";
import type { Certificates } from "./listener.ts";

/** With a trusted authority, `serve` gets only clients that it has signed. */
export function createAcceptor(certificates: Certificates | undefined, serve: (connection: Duplex) => void): Server {
  const accept = (socket: Socket): void => serve(filtered(socket));
  if (certificates === undefined) return createServer({ noDelay: true }, accept);
  const { cert, key, trustedCa: ca } = certificates;
  const clients = ca && { ca, requestCert: true, rejectUnauthorized: true };
  const server = createTlsServer({ noDelay: true, cert, key, ALPNProtocols: ["h2"], ...clients }, accept);
  // Node leaves the connection open after a handshake that has timed out.
  return server.on("tlsClientError", (_, socket) => socket.destroy());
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
  for (const event of ["error", "close"]) socket.on(event, () => connection.destroy());
  return connection;
}
