/** WebSockets from clients to objects, whose messages arrive in order until an end closes or the connection breaks. */

import type { Runtime } from "./exchange.ts";
import type { Actor } from "./timeline.ts";

export interface Events {
  message: { readonly data: string | ArrayBuffer };
  close: { readonly code: number; readonly reason: string };
}

/** The object that serves a WebSocket, also after it has left memory. */
export interface SocketServer {
  receive(socket: ObjectSocket, message: string | ArrayBuffer): void;
  closed(socket: ObjectSocket): void;
}

/** The names of both ends, for the network. */
interface Ends {
  readonly isolate: string;
  readonly object: string;
}

/** One direction of a connection, in which nothing overtakes anything. */
class Direction {
  private readonly runtime: Runtime;
  private readonly from: string;
  private readonly to: string;
  private arrivesAtMs = 0;
  /** After a message was lost silently, none of the later ones arrives either. */
  private stalled = false;

  constructor(runtime: Runtime, from: string, to: string) {
    this.runtime = runtime;
    this.from = from;
    this.to = to;
  }

  carry(actor: Actor, arrive: () => void): void {
    const { timeline, network } = this.runtime;
    this.stalled ||= network.isCut(this.from, this.to);
    if (this.stalled) return;
    this.arrivesAtMs = Math.max(this.arrivesAtMs, timeline.nowMs + network.latencyOf(this.from, this.to));
    const isLost = network.hold(this.from);
    timeline.at(this.arrivesAtMs, actor, () => isLost() || arrive());
  }
}

interface Connection {
  readonly runtime: Runtime;
  readonly toClient: Direction;
  readonly toObject: Direction;
}

/** The client's end. */
export class ClientSocket {
  other = new ObjectSocket(this);
  /** The client that receives the events. */
  actor: Actor | null = null;
  protected readonly listeners: { [Type in keyof Events]: ((event: Events[Type]) => void)[] } = {
    message: [],
    close: [],
  };
  protected connection: Connection | null = null;
  private end: Events["close"] | null = null;
  /** The events that the other end sends before the response leaves the object. Null afterwards. */
  protected early: (() => void)[] | null = [];

  addEventListener<Type extends keyof Events>(type: Type, listener: (event: Events[Type]) => void): void {
    if (!(type in this.listeners)) return;
    this.listeners[type].push(listener);
    // The connection may have broken before the client had this end.
    if (type === "close" && this.end !== null) (listener as (event: Events["close"]) => void)(this.end);
  }

  /** Events reach the listeners without it. */
  accept(): void {}

  /** Called when the response with this end leaves the object. */
  connect(runtime: Runtime, { isolate, object }: Ends): void {
    const { early } = this;
    this.early = null;
    const toClient = new Direction(runtime, object, isolate);
    this.connection = { runtime, toClient, toObject: new Direction(runtime, isolate, object) };
    const broken = (): void => this.breakOff();
    for (const line of [
      { from: isolate, to: object },
      { from: object, to: isolate },
    ]) {
      runtime.network.streams.set(() => broken(), line);
    }
    for (const emit of early ?? []) emit();
  }

  send(message: string): void {
    if (this.end !== null) return;
    if (this.other.isInWorker) this.other.dispatchEvent(new MessageEvent("message", { data: message }));
    this.connection?.toObject.carry(this.self, () => this.other.server?.receive(this.other, message));
  }

  close(): void {
    if (this.other.isInWorker) this.other.dispatchEvent(Object.assign(new Event("close"), { code: 1000, reason: "" }));
    this.connection?.toObject.carry(this.self, () => this.other.server?.closed(this.other));
    this.ended(1000, "");
  }

  /** The connection has broken, which both ends notice. */
  breakOff(): void {
    const { connection, other } = this;
    if (connection === null) return;
    this.connection = null;
    const { timeline } = connection.runtime;
    timeline.after(1, timeline.self, () => other.server?.closed(other));
    timeline.after(1, this.actor ?? timeline.self, () => this.ended(1006, ""));
  }

  /** Sends an event from the object. */
  emit<Type extends keyof Events>(type: Type, event: Events[Type]): void {
    const arrive = (): void => {
      if (type === "close") this.ended((event as Events["close"]).code, (event as Events["close"]).reason);
      else if (this.end === null) for (const listener of this.listeners[type]) listener(event);
    };
    if (this.other.isInWorker) arrive();
    else if (this.early === null) this.connection?.toClient.carry(this.actor ?? this.self, arrive);
    else this.early.push(() => this.emit(type, event));
  }

  private ended(code: number, reason: string): void {
    if (this.end !== null) return;
    this.end = { code, reason };
    for (const listener of this.listeners.close) listener(this.end);
  }

  private get self(): Actor {
    if (this.connection === null) throw new Error("the WebSocket is not connected");
    return this.connection.runtime.timeline.self;
  }
}

/** The object's end. */
export class ObjectSocket extends EventTarget {
  /** Whether a Worker has made the pair for its own client, so that no network is between the ends. */
  isInWorker = false;
  server: SocketServer | null = null;
  tags: readonly string[] = [];
  /** When the platform last responded to a ping. */
  lastPing: Date | null = null;
  private attachment: unknown = null;
  private readonly client: ClientSocket;

  constructor(client: ClientSocket) {
    super();
    this.client = client;
  }

  /** The object that stands for this end now. */
  get latest(): ObjectSocket {
    return this.client.other;
  }

  /**
   * After hibernation, an instance gets a new object for the same connection. All releases share one prototype here, so with the
   * same object, the methods that one of them has replaced would lead another's calls to an instance that has ended.
   */
  hibernate(): ObjectSocket {
    const { server, tags, lastPing, attachment } = this;
    this.client.other = new ObjectSocket(this.client);
    Object.assign(this.latest, { server, tags, lastPing, attachment });
    return this.latest;
  }

  accept(): void {
    this.isInWorker = true;
  }

  send(data: string | ArrayBuffer): void {
    this.client.emit("message", { data });
  }

  close(code: number, reason: string): void {
    this.client.emit("close", { code, reason });
  }

  breakOff(): void {
    this.client.breakOff();
  }

  serializeAttachment(attachment: unknown): void {
    this.attachment = structuredClone(attachment);
  }

  deserializeAttachment(): unknown {
    return this.attachment;
  }
}

/** Replaces the platform's class. */
export class VirtualSocketPair {
  readonly 0 = new ClientSocket();
  readonly 1 = this[0].other;
}
