/**
 * `durable-raft/live`: a WebSocket to a replicated object that continues after each outage, for browsers, Node, Deno
 * and Bun.
 *
 * `live(url, handlers)` connects to a route of your Worker. The object numbers the messages that it publishes, so after
 * a reconnection the client asks for those after the last one that it has seen. If the object no longer has them, it
 * sends its whole state instead. The client's own messages have ids too, and are sent again until they have a response,
 * so the object receives each one once and in order.
 *
 * Stable: all that this module exports. New options and methods may be added.
 */

import { Pinger } from "../../support/pinger.ts";

/** A connection to the object, as other clients see it. */
export interface Connection<Data = unknown> {
  readonly id: string;
  /** What the Worker has passed to `connect()` as `present`. */
  readonly data: Data;
}

export interface LiveOptions<State = unknown, Message = unknown, Data = unknown> {
  /**
   * Receives the result of the read method that the Worker has named as `state`. Called at the start, and again after
   * missed messages that the object no longer stores. All later messages follow this state.
   */
  onState?(state: State, details: { readonly missed: boolean }): void;
  /** Receives each message once, in the object's order. */
  onMessage?(message: Message, topic: string): void;
  /** Receives the connections to a topic, at the start and after each change. */
  onConnections?(connections: readonly Connection<Data>[], topic: string): void;
  /** Called when the connection opens, and when it is lost. It reconnects automatically. */
  onStatus?(isConnected: boolean): void;
  /** Called when the object refuses the connection, for example because `state` throws. The connection is retried. */
  onError?(error: Error): void;
}

/** The server refused a message or the connection, or did not respond in time. */
export class LiveError extends Error {
  override readonly name: string;

  constructor(message: string, name = "LiveError") {
    super(message);
    this.name = name;
  }
}

/** A message waits this long for its response, across reconnections. */
const responseTimeoutMs = 60_000;
/**
 * The connection is replaced if its handshake gets no response for this long, or if none of the pending messages does.
 */
const checkIntervalMs = 15_000;
const maxMessageLength = 65_536;
/**
 * At most this many sent messages may be waiting for their responses. Further messages stay in the client, because an
 * outage can pile them up, and a node closes a connection that has twice as many.
 */
const maxUnanswered = 500;
const firstPauseMs = 200;
const maxPauseMs = 10_000;
const handlers = ["onState", "onMessage", "onConnections", "onStatus", "onError"];

type Frame =
  | {
      readonly type: "state";
      readonly number: number;
      readonly missed: boolean;
      readonly id: string;
      readonly connected: Readonly<Record<string, readonly Connection[]>>;
      readonly state?: unknown;
    }
  | { readonly type: "message"; readonly number: number; readonly topic: string; readonly message: unknown }
  | {
      readonly type: "joined" | "left";
      readonly number: number;
      readonly topic: string;
      readonly message: readonly Connection[];
    }
  | { readonly type: "result"; readonly id: number; readonly value?: unknown }
  | { readonly type: "error"; readonly id: number; readonly name: string; readonly message: string }
  | { readonly type: "failed"; readonly reason: string };

interface PendingMessage {
  readonly text: string;
  readonly sinceMs: number;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
}

export class LiveConnection {
  /** The id under which other clients see this connection. Undefined until it has opened. */
  id: string | undefined;
  private readonly address: URL;
  private readonly options: LiveOptions;
  private socket: WebSocket | null = null;
  /** The number of the last message from the object. Null before the first state. */
  private seen: number | null = null;
  private sent = 0;
  /** The id of the last message that was written to the current socket. */
  private written = 0;
  private readonly pending = new Map<number, PendingMessage>();
  private readonly topics = new Map<string, Map<string, Connection>>();
  private pauseMs = firstPauseMs;
  private pinger: Pinger | undefined;
  /** When the handshake began or ended, or when the last response came. */
  private progressMs = 0;
  private isClosed = false;
  private readonly timer: ReturnType<typeof setInterval>;

  constructor(address: URL, options: LiveOptions) {
    this.address = address;
    this.options = options;
    address.protocol = address.protocol.replace("http", "ws");
    address.searchParams.set("key", crypto.randomUUID());
    address.searchParams.set("lines", "true");
    this.timer = setInterval(() => this.checkPending(), checkIntervalMs);
    this.open();
  }

  /**
   * Sends a message to the object's `onMessage`, which receives it once and in order, even across an outage. Returns the
   * method's result. Throws its error, or a `LiveError` if there is no response within a minute.
   */
  send<Result = unknown>(message: unknown): Promise<Result> {
    this.sent += 1;
    const id = this.sent;
    const text = JSON.stringify({ id, message });
    return new Promise<Result>((resolve, reject) => {
      if (text.length > maxMessageLength) return reject(new RangeError("The message is too long."));
      if (this.isClosed) return reject(new LiveError("This connection was closed."));
      this.pending.set(id, { text, sinceMs: Date.now(), resolve: (value) => resolve(value as Result), reject });
      this.write();
    });
  }

  close(): void {
    this.end(new LiveError("This connection was closed."));
  }

  private open(): void {
    if (this.seen !== null) this.address.searchParams.set("after", String(this.seen));
    const socket = new WebSocket(this.address.href);
    this.socket = socket;
    this.written = 0;
    this.progressMs = Date.now();
    const isCurrent = (): boolean => this.socket === socket;
    socket.addEventListener("open", () => {
      if (!isCurrent()) return;
      this.progressMs = Date.now();
      this.pinger = new Pinger(
        (text) => socket.send(text),
        () => this.reopen(),
      );
      this.write();
      this.options.onStatus?.(true);
    });
    socket.addEventListener("message", ({ data }) => {
      if (!isCurrent()) return;
      const text = String(data);
      this.pinger?.arrived(text);
      // The handlers are synchronous, so a message is read when it arrives.
      this.pinger?.read(text);
      this.pauseMs = firstPauseMs;
      if (text === "pong") return;
      for (const line of text.split("\n")) if (isCurrent() && !this.isClosed) reporting(() => this.take(frameIn(line)));
    });
    // If the handshake fails, some runtimes report only the error.
    for (const event of ["error", "close"] as const) {
      socket.addEventListener(event, () => {
        if (isCurrent()) this.reopen();
      });
    }
  }

  private write(): void {
    // Timers do not run while a machine sleeps, so old messages may not have expired yet. They must not be sent again,
    // because the object recognizes a repetition only for minutes.
    this.expire();
    const [oldest] = this.pending.keys();
    if (oldest === undefined || this.socket?.readyState !== 1) return;
    // A message that overtook the first state would be part of it, and what it causes would never reach `onMessage`.
    if (this.seen === null) return;
    const last = Math.min(this.sent, oldest + maxUnanswered - 1);
    for (let id = Math.max(oldest, this.written + 1); id <= last; id += 1) {
      const message = this.pending.get(id);
      if (message === undefined) continue;
      // If the previous message is still pending, this one names it, so that the node notices if it has missed that
      // one.
      const text = this.pending.has(this.written) ? `{"after":${this.written},${message.text.slice(1)}` : message.text;
      // If that makes the message too long, it waits for the response to the previous one instead.
      if (text.length > maxMessageLength) return;
      this.written = id;
      this.socket.send(text);
    }
  }

  private answered(id: number): void {
    this.pending.delete(id);
    this.progressMs = Date.now();
    this.write();
  }

  private reopen(): void {
    if (this.isClosed) return;
    const { socket } = this;
    this.socket = null;
    this.pinger?.stop();
    socket?.close();
    reporting(() => this.options.onStatus?.(false));
    setTimeout(
      () => {
        if (!this.isClosed) this.open();
      },
      this.pauseMs * (0.5 + Math.random() / 2),
    );
    this.pauseMs = Math.min(this.pauseMs * 2, maxPauseMs);
  }

  private expire(): void {
    const nowMs = Date.now();
    for (const [id, { sinceMs, reject }] of this.pending) {
      if (nowMs - sinceMs < responseTimeoutMs) break;
      this.pending.delete(id);
      reject(new LiveError("There was no response in time. The message may have taken effect."));
    }
  }

  private checkPending(): void {
    this.expire();
    const nowMs = Date.now();
    if (this.socket === null || nowMs - this.progressMs < checkIntervalMs) return;
    const [oldest] = this.pending.values();
    const isStuck = oldest !== undefined && nowMs - oldest.sinceMs >= checkIntervalMs;
    if (isStuck || this.socket.readyState !== 1) this.reopen();
  }

  private take(frame: Frame): void {
    const { options, pending } = this;
    switch (frame.type) {
      case "state":
        this.id = frame.id;
        this.seen = frame.number;
        this.write();
        for (const [topic, connected] of Object.entries(frame.connected)) {
          this.topics.set(topic, new Map(connected.map((one) => [one.id, one])));
          this.notifyConnections(topic);
        }
        options.onState?.(frame.state, { missed: frame.missed });
        return;
      case "message":
        this.seen = frame.number;
        options.onMessage?.(frame.message, frame.topic);
        return;
      case "joined":
      case "left":
        this.seen = frame.number;
        for (const one of frame.message) {
          if (frame.type === "joined") this.topics.get(frame.topic)?.set(one.id, one);
          else this.topics.get(frame.topic)?.delete(one.id);
        }
        this.notifyConnections(frame.topic);
        return;
      case "result":
        pending.get(frame.id)?.resolve(frame.value);
        this.answered(frame.id);
        return;
      case "error":
        pending.get(frame.id)?.reject(new LiveError(frame.message, frame.name));
        this.answered(frame.id);
        return;
      case "failed":
        this.fail(new LiveError(frame.reason));
    }
  }

  private notifyConnections(topic: string): void {
    reporting(() => this.options.onConnections?.([...(this.topics.get(topic)?.values() ?? [])], topic));
  }

  private fail(error: LiveError): void {
    this.pauseMs = maxPauseMs;
    this.reopen();
    if (this.options.onError !== undefined) this.options.onError(error);
    else if ("reportError" in globalThis) reportError(error);
  }

  private end(reason: LiveError): void {
    this.isClosed = true;
    clearInterval(this.timer);
    this.pinger?.stop();
    this.socket?.close();
    for (const { reject } of this.pending.values()) reject(reason);
    this.pending.clear();
  }
}

/** Reports the error of a handler like that of any listener, so that the connection continues. */
function reporting(work: () => void): void {
  try {
    work();
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}

function frameIn(text: string): Frame {
  try {
    const frame = JSON.parse(text) as Frame;
    if (typeof frame.type === "string") return frame;
  } catch {
    // It is not JSON, or it is null.
  }
  return { type: "failed", reason: "This address does not lead to a replicated object." };
}

/** Connects to the route of your Worker that calls `connect`. In a browser, the address may be relative to the page. */
export function live<State = unknown, Message = unknown, Data = unknown>(
  url: string | URL,
  options: LiveOptions<State, Message, Data> = {},
): LiveConnection {
  if (typeof options !== "object") throw new TypeError("The options must be an object, such as { onMessage }.");
  // An instance of a class may have members of its own beside its handlers.
  const names = Object.getPrototypeOf(options) === Object.prototype ? Object.keys(options) : [];
  const unknown = names.find((name) => !handlers.includes(name));
  if (unknown !== undefined) throw new TypeError(`Unknown option \`${unknown}\`. Use ${handlers.join(", ")}.`);
  const { location } = globalThis as { readonly location?: { readonly href: string } };
  return new LiveConnection(new URL(url, location?.href), options);
}
