/**
 * The signals between a calling Worker and the node that hosts a WebSocket of a class from `replicate()`.
 *
 * The Worker relays the client's messages, so that it can close the socket if the node hangs (`SocketWatchdog`). Both
 * sides use these close codes and helpers, so that the class and the client see the same events as without a relay.
 */

/** Asks a node for a lifeline: a second socket beside that of a client, on which the node echoes each probe. */
export const lifelineHeader = "x-replicated-lifeline";

export type Closing = readonly [code?: number | undefined, reason?: string | undefined];

export const reconnect = [1012, "Connect again."] as const;
/** No endpoint may send 1006, so this stands for a client that has vanished. The reason is the platform's. */
export const vanished = [1001, "WebSocket disconnected without sending Close frame."] as const;
const noCode = 1005;

export function isVanished(code: number, reason: string): boolean {
  return code === vanished[0] && reason === vanished[1];
}

/** Whether an endpoint may send this close code (RFC 6455, section 7.4). */
export function isSendable(code: number): boolean {
  return code >= 1000 && code < 5000 && ![1004, 1005, 1006, 1015].includes(code);
}

/** Runs a `send` or a `close`, which throws an error if the other side was quicker to close. */
export function unlessClosed(work: () => void): void {
  try {
    work();
  } catch {
    // The close event reports it.
  }
}

/**
 * Passes on the messages of one socket, and reports its end.
 *
 * @param broken what `close` gets if it ends without a close frame
 */
export function relay(from: WebSocket, to: WebSocket, broken: Closing, close: (closing: Closing) => void): void {
  from.binaryType = "arraybuffer";
  from.addEventListener("message", ({ data }) => unlessClosed(() => to.send(data as string | ArrayBuffer)));
  from.addEventListener("error", () => close(broken));
  from.addEventListener("close", ({ code, reason }) => {
    if (code === noCode) close([]);
    else close(isSendable(code) ? [code, reason] : broken);
  });
}
