/**
 * Leads the events of a WebSocket on which a wrapped class has called `accept()` through its gates.
 *
 * The runtime would call the class's listeners directly, outside of any transaction that records their writes. So
 * `ways-out.ts` intercepts `accept` and `addEventListener` with these functions. Each event waits at the instance's
 * input gate, and its listener runs in a segment. What the class sends waits at the output gate until those writes are
 * committed.
 */

import { isVanished, reconnect } from "../codec/lifeline.ts";
import { GatedSocket } from "./gated-socket.ts";
import { type Gates, presentGates, presentInstance } from "./gates.ts";
import type { Interceptor } from "../../node/sandbox/global-patch.ts";
import { keepContext, outsideRuns } from "./late-code.ts";
import { sizeOf, SocketInbox } from "./socket-inbox.ts";

type Listener = ((event: Event) => unknown) | { handleEvent(event: Event): unknown };

const accepted = new WeakMap<WebSocket, GatedSocket>();
const inboxes = new WeakMap<Gates, SocketInbox<Event>>();
/** For each socket, what was registered in place of each listener. */
const listeners = new WeakMap<WebSocket, WeakMap<Listener, Listener>>();
const ignore = (): void => undefined;

/** The instance is busy while the socket is open, and closes it when it is dropped. */
export function tieToInstance(gates: Gates, socket: WebSocket): void {
  if (accepted.has(socket)) return;
  const [{ cleanups, hasEnded }, endWait] = [presentInstance(), gates.busy()];
  const gated = new GatedSocket(socket, [], (make) => gates.hold({ make, refuse: ignore }));
  accepted.set(socket, gated);
  const restart = (): void => gated.closeNow(reconnect);
  if (hasEnded) restart();
  else cleanups.add(restart);
  const ended = async (): Promise<void> => {
    await gates.nextSegment("posted");
    gated.ended();
    cleanups.delete(restart);
    endWait();
  };
  outsideRuns(() => {
    for (const type of ["close", "error"] as const) socket.addEventListener(type, () => void ended());
    // The output gate opens only on a confirmed leader, so a message puts an empty call there. A leader that is cut off
    // then soon disconnects a client that sends, even if the class never responds.
    let isConfirming = false;
    const confirmed = (): void => void (isConfirming = false);
    socket.addEventListener("message", () => {
      if (!isConfirming) gates.hold({ make: confirmed, refuse: confirmed });
      isConfirming = true;
    });
  });
  for (const name of ["onmessage", "onclose", "onerror"]) gateHandler(gates, socket, name);
}

/** Depending on the compatibility date, the runtime has a setter for such a handler, or reads the property at each event. */
function gateHandler(gates: Gates, socket: WebSocket, name: string): void {
  let handler: unknown;
  const set = (next: unknown): void => {
    handler = typeof next === "function" ? inSegment(gates, socket, next as Listener) : next;
    if (name in WebSocket.prototype) Reflect.set(WebSocket.prototype, name, handler, socket);
  };
  set(Reflect.get(socket, name));
  Reflect.defineProperty(socket, name, { get: () => handler, set, configurable: true });
}

export const addListener: Interceptor = (real, [type, listener, ...rest], socket: WebSocket) => {
  const gates = presentGates();
  if (gates === undefined || Object(listener) !== listener) return real(type, listener, ...rest);
  const known = listeners.getOrInsertComputed(socket, () => new WeakMap());
  const gated = known.getOrInsertComputed(listener as Listener, () => inSegment(gates, socket, listener as Listener));
  return real(type, gated, ...rest);
};

export const removeListener: Interceptor = (real, [type, listener, ...rest], socket: WebSocket) =>
  real(type, listeners.get(socket)?.get(listener as Listener) ?? listener, ...rest);

function inSegment(gates: Gates, socket: WebSocket, listener: Listener): Listener {
  const inContext = keepContext();
  const notify = async (take: () => Event | undefined): Promise<void> => {
    await gates.nextSegment("posted");
    const event = take();
    if (event === undefined) return;
    if (event.type === "close") accepted.get(socket)?.ended();
    await (typeof listener === "function" ? listener.call(socket, event) : listener.handleEvent(event));
  };
  return (event) => {
    const take = event instanceof MessageEvent ? keep(gates, socket, event) : () => asFromClient(event);
    if (take !== null) void inContext(() => notify(take));
  };
}

function keep(gates: Gates, socket: WebSocket, event: MessageEvent): (() => Event | undefined) | null {
  const inbox = inboxes.getOrInsertComputed(gates, () => new SocketInbox());
  return inbox.add(socket, event, sizeOf(event.data as string), (how) => accepted.get(socket)?.closeNow(how));
}

/** See `vanished`. */
function asFromClient(event: Event): Event {
  if (!(event instanceof CloseEvent) || !isVanished(event.code, event.reason)) return event;
  return Object.defineProperties(event, { code: { value: 1006 }, wasClean: { value: false } });
}
