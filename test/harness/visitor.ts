/** A visitor of a local Worker that can leave before the response. */

import { connect } from "node:net";

/** Returns the function that leaves. Local workerd notices only a connection that is reset. */
export function visit(url: string, path: string, method = "GET"): () => void {
  const { port, hostname, host } = new URL(url);
  const socket = connect(Number(port), hostname).on("error", () => {});
  socket.write(`${method} ${path} HTTP/1.1\r\nHost: ${host}\r\nContent-Length: 0\r\n\r\n`);
  return () => void socket.resetAndDestroy();
}
