/**
 * Shows a wrapped class one of its sockets, whose `send` and `close` pass the output gate.
 *
 * Suppose that the class stores a chat message and sends it to all clients. If the write then fails to commit, they
 * have seen a message that does not exist. So we replace `send` and `close` on each of its sockets, and queue the real
 * calls at the output gate.
 */

import { utf8Bytes } from "../../support/bytes/records.ts";
import { limitsCloseReasons } from "../../support/platform/observed.ts";
import { type Closing, isSendable, unlessClosed } from "../codec/lifeline.ts";

type Outlets = Pick<WebSocket, "send" | "close" | "serializeAttachment">;
/** Runs the work in order, after the writes before it, and only on a confirmed leader. */
export type Gate = (work: () => void) => void;

const [open, closing, closed] = [1, 2, 3];
const maxReasonBytes = 123;
const gated = new WeakMap<WebSocket, GatedSocket>();
const sealed = new WeakSet<WebSocket>();
let platform: Outlets | undefined;

/**
 * Incoming events reach the real socket before the class gets them, and the class's `close` reaches it only after the
 * commit. So the real `readyState` would be wrong for the class, which sees a state of its own.
 */
export class GatedSocket {
  readonly socket: WebSocket;
  readonly tags: readonly string[];
  private readonly gate: Gate;
  private readonly real: Outlets;
  private readonly hasClosed = { here: false, there: false };
  private isListedAfterClose = false;

  constructor(socket: WebSocket, tags: readonly string[], gate: Gate) {
    this.socket = socket;
    this.tags = tags;
    this.gate = gate;
    this.real = platform ??= divert(Object.getPrototypeOf(socket) as Outlets);
    this.hasClosed.here = socket.readyState >= closing;
    gated.set(socket, this);
    Object.defineProperties(socket, {
      readyState: { get: () => this.readyState, configurable: true },
      send: { value: this.send.bind(this), configurable: true, writable: true },
      close: { value: this.close.bind(this), configurable: true, writable: true },
    });
  }

  private get readyState(): number {
    const { here, there } = this.hasClosed;
    if (here && there) return closed;
    return here || there ? closing : open;
  }

  /** Returns the socket for `getWebSockets()`. */
  listed(): WebSocket {
    this.isListedAfterClose = this.readyState !== open;
    return this.socket;
  }

  /** Notes that the client's side has closed. It is called when the class gets the socket's last event. */
  ended(): void {
    this.hasClosed.there = true;
    // Depending on the compatibility date, the runtime has already replied to the close frame.
    this.hasClosed.here ||=
      Reflect.get(Object.getPrototypeOf(this.socket) as object, "readyState", this.socket) === closed;
  }

  send(message: unknown): void {
    // A close leaves only after its commit, so `getWebSockets()` lists the socket for longer than in a plain object. A
    // message to it is dropped without an error, which would end a broadcast halfway.
    if (this.isListedAfterClose) return;
    if (this.hasClosed.here) throw new TypeError("Can't call WebSocket send() after close().");
    const copy = copyOf(message);
    this.gate(() => unlessClosed(() => this.real.send.call(this.socket, copy)));
  }

  close(code?: number, reason?: string): void {
    if (this.hasClosed.here) return;
    // A handler often repeats the code of its event, which can be one that no endpoint may send.
    if (code !== undefined && !isSendable(code) && !this.hasClosed.there) {
      throw new TypeError(`Invalid WebSocket close code: ${code}.`);
    }
    if (limitsCloseReasons && utf8Bytes(reason ?? "") > maxReasonBytes) {
      throw new SyntaxError(`A close reason can have at most ${maxReasonBytes} bytes.`);
    }
    this.hasClosed.here = true;
    this.gate(() => this.closeNow(code === undefined ? [] : [code, reason]));
  }

  /**
   * Stores an attachment that no later one replaces. partyserver gives each socket a read-only `serializeAttachment` of its own,
   * which wraps the value. So only the method of the prototype is of use here.
   */
  seal(attachment: unknown): void {
    unlessClosed(() => this.real.serializeAttachment.call(this.socket, attachment));
    sealed.add(this.socket);
  }

  /** Closes the real socket at once, without waiting at the output gate. */
  closeNow(how: Closing): void {
    unlessClosed(() => this.real.close.call(this.socket, ...how));
  }
}

/** Gates `WebSocket.prototype.send.call(socket)` too. Other sockets behave as before. Returns the former methods. */
function divert(prototype: Outlets): Outlets {
  const { send, close, serializeAttachment } = prototype;
  prototype.send = function (this: WebSocket, ...args) {
    const one = gated.get(this);
    return one === undefined ? send.apply(this, args) : one.send(...args);
  };
  prototype.close = function (this: WebSocket, ...args) {
    const one = gated.get(this);
    return one === undefined ? close.apply(this, args) : one.close(...args);
  };
  prototype.serializeAttachment = function (this: WebSocket, ...args) {
    if (!sealed.has(this)) serializeAttachment.apply(this, args);
  };
  return { send, close, serializeAttachment };
}

/** The class can change its buffer before the message leaves. */
function copyOf(message: unknown): string | Uint8Array {
  if (message instanceof Blob) return message as never;
  const view = message instanceof ArrayBuffer ? new DataView(message) : message;
  return ArrayBuffer.isView(view)
    ? new Uint8Array(view.buffer, view.byteOffset, view.byteLength).slice()
    : String(view);
}
