/**
 * Gives an instance of a wrapped class its WebSockets, and stores what it has done with them at the end of each call.
 *
 * A wrapped class is one from `replicate()`. Below `RAFT_FORMAT = "0.5"`, its real sockets can end at other nodes than
 * the leader that runs it. So `Hibernation` gives it stand-ins, whose `send` and `close` only fill an outbox. At the
 * end of the call, `store` writes the outbox and the changed attachments to replicated rows. The node with the real
 * socket sends the messages when it has applied those.
 */

import { decodeBase64, encodeBase64 } from "../../../bytes/base64.ts";
import { utf8Bytes } from "../../../bytes/records.ts";
import { isSendable } from "../../codec/lifeline.ts";
import { decodeValue, encodeValue } from "../../codec/values.ts";
import type { CommandContext } from "../../base/parts.ts";
import type { Delivery, Payload, SocketEvent, SocketRows, SocketState } from "./socket-rows.ts";

/** The largest message in either direction. A message must fit into a row, and into a command. */
export const maxMessageBytes = 1024 * 1024;
/** The platform's limits. */
const [maxTags, maxTagLength, maxReasonBytes] = [10, 256, 123];
const [open, closing, closed] = [1, 2, 3];

interface Accepted {
  readonly id: string;
  readonly socket: WebSocket;
  readonly tags: readonly string[];
  readyState: number;
  /**
   * Whether the socket's close or error event has arrived. The socket stays listed until the call for that event ends.
   */
  hasEnded?: boolean;
  isListedAfterClose?: boolean;
  stored?: SocketState;
}

export interface SocketCalls {
  /** Throws an error outside of a call. */
  require(what: string): void;
  /**
   * If the running code belongs to a call that has already succeeded, queues the event as a separate call and returns
   * true.
   */
  postIfLate(id: string, event: SocketEvent): boolean;
}

/** Each socket is one end of a real pair that leads nowhere, because libraries call the methods of `WebSocket.prototype` on it. */
export class InstanceSockets {
  autoResponse: readonly [request: string, response: string] | null;
  /** The socket that the present call has accepted last. */
  newest: string | undefined;
  private readonly rows: SocketRows;
  private readonly calls: SocketCalls;
  /**
   * The sockets that the instance has accepted, listed or handled. Once `hasListed` is set, the map has all sockets,
   * the oldest first.
   */
  private byId = new Map<string, Accepted>();
  private hasListed = false;
  private readonly tags = new WeakMap<WebSocket, readonly string[]>();
  private readonly outbox: Delivery[] = [];

  constructor(rows: SocketRows, calls: SocketCalls) {
    this.rows = rows;
    this.calls = calls;
    this.autoResponse = rows.get("autoResponse");
  }

  /** Whether the instance has accepted, listed or handled the socket, so that its fields can hold it. */
  hasMet(id: string): boolean {
    return this.byId.has(id);
  }

  accept(socket: WebSocket, tags: readonly string[], command: CommandContext): void {
    if (this.tags.has(socket)) throw new Error("This WebSocket is already accepted.");
    if (tags.length > maxTags || tags.some(({ length }) => length > maxTagLength)) {
      throw new Error(`A WebSocket can have at most ${maxTags} tags of ${maxTagLength} characters.`);
    }
    // Until a node claims the socket, its row has this id in place of a node's (`SocketRows`). The slash keeps the two
    // apart. The ids sort by age.
    this.newest = `/${command.nextNumber().toString(36).padStart(11, "0")}`;
    this.add({ id: this.newest, socket, tags: [...new Set(tags.map(String))], readyState: open });
  }

  /** As in workerd (2026-12): closing sockets are included, and the newest comes first unless there is a tag. */
  list(tag?: string): WebSocket[] {
    if (!this.hasListed) {
      const stored = this.rows.all().map(([id, state]) => [id, this.byId.get(id) ?? this.load(id, state)] as const);
      this.byId = new Map([...stored, ...this.byId]);
      this.hasListed = true;
    }
    const all = [...this.byId.values()];
    const listed = tag === undefined ? all.toReversed() : all.filter(({ tags }) => tags.includes(tag));
    for (const one of listed) one.isListedAfterClose = one.readyState !== open;
    return listed.map(({ socket }) => socket);
  }

  tagsOf(socket: WebSocket): string[] {
    const tags = this.tags.get(socket);
    if (tags === undefined) throw new Error("getTags() takes a WebSocket that was passed to acceptWebSocket().");
    return [...tags];
  }

  dispatch(object: Partial<DurableObject>, id: string, event: SocketEvent): unknown {
    const one = this.find(id);
    if (one === undefined) return undefined;
    if ("message" in event) return object.webSocketMessage?.(one.socket, event.message);
    if ("closeLate" in event) return this.close(one, ...event.closeLate);
    one.hasEnded = true;
    one.readyState = one.readyState === open ? closing : closed;
    if ("close" in event) return object.webSocketClose?.(one.socket, ...event.close);
    return object.webSocketError?.(one.socket, new Error(event.error));
  }

  store(command: CommandContext): void {
    this.newest = undefined;
    for (const one of this.byId.values()) {
      if (one.hasEnded === true) {
        one.readyState = closed;
        this.byId.delete(one.id);
        this.rows.delete(one.id);
        continue;
      }
      // Only a comparison finds an attachment that was set through the prototype.
      const value: unknown = WebSocket.prototype.deserializeAttachment.call(one.socket);
      const [attachment, isClosing] = [
        encodeBase64(encodeValue(value, "The attachment contains")),
        one.readyState === closing,
      ];
      if (one.stored?.attachment === attachment && one.stored.isClosing === isClosing) continue;
      one.stored = { tags: one.tags, attachment, isClosing };
      this.rows.put(one.id, one.stored, command);
    }
    this.rows.set("autoResponse", this.autoResponse);
    if (this.outbox.length > 0) this.rows.send(this.outbox.splice(0), command);
  }

  /** Returns a function that stores the messages up to now, in place of `store`. */
  keepMessages(command: CommandContext): () => void {
    const sent = this.outbox.map(([payload, to]): Delivery => [payload, [...to]]);
    return () => this.rows.send(sent, command);
  }

  private find(id: string): Accepted | undefined {
    if (this.hasMet(id)) return this.byId.get(id);
    const stored = this.rows.stateOf(id);
    return stored && this.load(id, stored);
  }

  private load(id: string, stored: SocketState): Accepted {
    const socket = new WebSocketPair()[1];
    socket.serializeAttachment(decodeValue(decodeBase64(stored.attachment) as Uint8Array));
    const one = { id, socket, tags: stored.tags, readyState: stored.isClosing ? closing : open, stored };
    this.add(one);
    return one;
  }

  private add(one: Accepted): void {
    this.byId.set(one.id, one);
    this.tags.set(one.socket, one.tags);
    Object.defineProperty(one.socket, "readyState", { get: () => one.readyState, configurable: true });
    one.socket.send = (message) => this.send(one, message);
    one.socket.close = (code = 1000, reason = "") => this.close(one, code, reason);
  }

  private send({ id, readyState, hasEnded, isListedAfterClose }: Accepted, message: unknown): void {
    this.calls.require("send() of a WebSocket");
    // A class can send to all sockets of `getWebSockets()` without catching errors, because 0.4.0 listed only open
    // ones. So a message to a socket that was listed while closing is dropped without an error.
    if ((hasEnded === true || isListedAfterClose === true) && this.byId.has(id)) return;
    if (readyState !== open) throw new TypeError("Can't call WebSocket send() after close().");
    const [last, to] = this.outbox.at(-1) ?? [{}, [] as string[]];
    if ("text" in last && last.text === message) return void to.push(id);
    const payload = payloadOf(message);
    if ("bytes" in last && "bytes" in payload && last.bytes === payload.bytes) to.push(id);
    else this.outbox.push([payload, [id]]);
  }

  private close(one: Accepted, code: number, reason: string): void {
    if (one.hasEnded === true) one.readyState = closed;
    if (one.readyState !== open) return;
    if (!isSendable(code)) throw new TypeError(`Invalid WebSocket close code: ${code}.`);
    if (utf8Bytes(reason) > maxReasonBytes) {
      throw new SyntaxError(`A close reason can have at most ${maxReasonBytes} bytes.`);
    }
    if (this.calls.postIfLate(one.id, { closeLate: [code, reason] })) return;
    this.calls.require("close() of a WebSocket");
    one.readyState = closing;
    this.outbox.push([{ close: [code, reason, true] }, [one.id]]);
  }
}

function payloadOf(message: unknown): Payload {
  const view = message instanceof ArrayBuffer ? new DataView(message) : message;
  const data = ArrayBuffer.isView(view) ? new Uint8Array(view.buffer, view.byteOffset, view.byteLength) : String(view);
  if ((typeof data === "string" ? utf8Bytes(JSON.stringify(data)) - 2 : data.length) > maxMessageBytes) {
    throw new RangeError(`A WebSocket message of a replicated object can have at most ${maxMessageBytes} bytes.`);
  }
  return typeof data === "string" ? { text: data } : { bytes: encodeBase64(data) };
}
