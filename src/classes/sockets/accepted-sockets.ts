/**
 * Closes the WebSockets that `onRequest` has accepted when their instance ends, because its successor does not know
 * them.
 *
 * A node drops the instance of a class whenever its fields may no longer fit the rows. A socket that it has accepted
 * would stay open, but no later instance would send to it. So the client is asked to connect again.
 */

import type { Instance } from "../instance/instances.ts";

/** Asks a client to connect again (RFC 6455, registry of close codes). */
const serviceRestart = 1012;
/** No endpoint may send these. */
const reserved = new Set([1004, 1005, 1006, 1015]);

/**
 * The node gets only the client's end of the socket, so it relays the messages through a pair of its own.
 *
 * @param pass is the output gate for what the class sends. It returns undefined if that can leave at once
 */
export function tiedTo(instance: Instance, response: Response, pass: () => Promise<void> | undefined): Response {
  const inner = response.webSocket as WebSocket;
  const { 0: client, 1: outer } = new WebSocketPair();
  const close = (code: number, reason: string): void => {
    instance.cleanups.delete(restart);
    for (const socket of [inner, outer]) socket.close(reserved.has(code) ? 1000 : code, reason);
  };
  const restart = (): void => close(serviceRestart, "The object has a new instance.");
  let last: Promise<void> | undefined;
  const gated = (output: () => void): void => {
    const wait = pass();
    if (wait === undefined && last === undefined) return output();
    const next = Promise.all([last, wait]).then(output).catch(restart);
    last = next;
    void next.then(() => last === next && (last = undefined));
  };
  const relay = (from: WebSocket, to: WebSocket, gate: typeof gated): void => {
    const forward = (output: () => void): void => gate(() => void (instance.cleanups.has(restart) && output()));
    from.binaryType = "arraybuffer";
    from.accept();
    from.addEventListener("message", ({ data }) => forward(() => to.send(data as string)));
    from.addEventListener("close", ({ code, reason }) => gate(() => close(code, reason)));
    from.addEventListener("error", () => close(1011, ""));
  };
  relay(inner, outer, gated);
  relay(outer, inner, (output) => output());
  if (instance.hasEnded) restart();
  else instance.cleanups.add(restart);
  return new Response(null, { status: 101, headers: response.headers, webSocket: client });
}
