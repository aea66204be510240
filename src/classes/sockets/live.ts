/**
 * Sends the messages of an object to the WebSockets that end at this node.
 *
 * A method's `this.send()` stores a numbered message in a replicated table (`Messages`). Each client of
 * `durable-raft/live`, here a `Viewer`, is connected to the nearest node. Whenever that node has applied commands, its
 * machine calls `publish`, which sends each viewer the new messages of its topics. So no client sees a message before
 * its commit, and all see the same order.
 *
 * A new client first gets the "state": the result of a read method, and the list of connected clients. One that returns
 * names its last message and continues from there, or gets the state again if those messages have been deleted. A
 * "frame" is the JSON text of one message.
 */

import { maxFullMs } from "../../node/streams/unread-bytes.ts";
import type { Sink, Subscription } from "../../node/contract/streams.ts";
import { decodeLiveRequest, encodeLiveRequest, type LiveRequest } from "./live-request.ts";
import type { Messages, SentMessage } from "./messages.ts";
import { maxPresenceBytes, presenceBytesOf, type PresentConnections, publicJoined } from "./presence.ts";
import { SharedReads } from "./shared-reads.ts";
import { thrownText } from "../base/thrown-text.ts";

export interface LiveHost {
  /** Whether the tables have to be created or migrated before they are read. */
  isBehind(): boolean;
  /**
   * Replicates a command that creates or migrates the tables. `done` gets its index in the log, or null if it has
   * failed.
   */
  updateTables(done: (index: number | null) => void): Promise<void>;
  /** Whether `read` has to wait for the setup of the class. `publish` is called when that has ended. */
  awaitsStart(): boolean;
  /**
   * Returns the result of a read method as JSON, and throws what the method throws. If the method or the constructor
   * awaits, it returns null, and passes such a function to `later`. That returns null if the rows have changed since.
   */
  read(method: string, later: (read: () => string | null) => void): string | null;
  /** Logs why a connection is refused, because a page often ignores that. */
  refused(reason: string): void;
  /** The result of a call that has taken effect here, as it is stored. */
  resultOf(call: string): Uint8Array | undefined;
  /** The last entry of the log that this node has applied. */
  appliedIndex(): number;
  /** Called when a connection that others see has begun or ended here. */
  changed(live: Live, hasEnded: boolean): void;
  /** Handles a message of a client. Resolves when it has an answer or the connection has ended. */
  receive(live: Live, viewer: Viewer, message: string | ArrayBuffer): Promise<void>;
}

/** How many messages one query reads. */
const batchMessages = 64;
/**
 * One event delivers several batches, up to this many messages over all connections, and this many characters for each
 * connection. With only one batch per event, an object that sends many short messages would delete them faster than it
 * delivers them.
 */
const maxEventMessages = 16_384;
const maxEventChars = 1024 * 1024;
/** A connection with more unread bytes gets no further messages until it has read them. */
const maxPendingBytes = 1024 * 1024;
/**
 * How many lagging connections also get messages at each commit. Such a connection normally catches up in an event of
 * its own. On a busy node that event comes late, and the messages may be deleted first. The number is small, because
 * each connection may need its own read.
 */
const maxHurried = 8;
/**
 * The last messages that were read stay cached beyond the present event only up to this length, because no memory
 * budget counts them.
 */
const maxKeptChars = 32 * 1024;
/** Several frames are sent as one WebSocket message, up to this length. */
const maxJoinedChars = 32 * 1024;
/**
 * The state lists the connections of each of a client's topics. Once an event has read those of this many topics,
 * further clients that need their state again wait for a later event.
 */
const maxEventTopics = 4096;

export class Live {
  readonly presence: PresentConnections;
  private readonly messages: Messages;
  private readonly host: LiveHost;
  private readonly viewers = new Set<Viewer>();
  /** For each topic, how many viewers have it. */
  private readonly audiences = new Map<string, number>();
  /** The reads for the state. They are shared, because after a gap in the messages all viewers need them at once. */
  private readonly states = new SharedReads((method) => this.readState(method));
  /** The state methods whose results come later. */
  private readonly reading = new Set<string>();
  private readonly connected = new SharedReads((topic) => this.presence.jsonOf(topic));
  /** The viewers that get nothing more until they have read what was sent. */
  private readonly waiting = new Set<Viewer>();
  /**
   * The viewers that can't get their state yet, each with the index of the command that creates or migrates the tables.
   */
  private readonly early = new Map<Viewer, number>();
  /** The number of the newest message, as it was looked up last. */
  private last = 0;
  /** The messages that were read last: most connections need the same ones. */
  private lastRead: { readonly after: number; readonly isAlone: boolean; readonly frames: readonly Frame[] } | null =
    null;
  /**
   * The bytes that this node's connections count towards `maxPresenceBytes`. The table has them only after the next
   * report.
   */
  private presenceBytes = 0;
  /**
   * The bytes that the connections of all nodes count towards `maxPresenceBytes`, as read from the table. Each change
   * of that sum sends a message, so the value is valid while `last` is the number of the newest message.
   */
  private stored = { presenceBytes: 0, last: Number.NaN };

  constructor(messages: Messages, presence: PresentConnections, host: LiveHost) {
    this.messages = messages;
    this.presence = presence;
    this.host = host;
  }

  subscribe(bytes: Uint8Array, sink: Sink): Subscription {
    const request = decodeLiveRequest(bytes);
    const viewer = new Viewer(request, sink);
    sink.onMessage?.((message) => this.host.receive(this, viewer, message));
    if (request.state !== null && this.host.isBehind()) this.awaitTables(viewer);
    else this.open(viewer);
    return {
      resumption: () => (this.viewers.has(viewer) ? encodeLiveRequest({ ...request, after: viewer.position }) : bytes),
      tick: (nowMs) => this.tick(viewer, nowMs),
      close: () => this.remove(viewer),
    };
  }

  /** Called after commands were applied and stored. */
  publish(): void {
    if (this.viewers.size > 0) this.check();
    // The event of a waiting connection comes late on a busy node, whose calls meanwhile delete old messages.
    const ready = [...this.waiting].filter(({ sink }) => sink.pendingBytes <= maxPendingBytes);
    for (const viewer of ready.slice(0, maxHurried)) if (viewer.position < this.last) this.sendMessages(viewer);
    for (const viewer of this.viewers) this.proceed(viewer);
    for (const [viewer, index] of this.early) {
      if (!this.host.isBehind() || this.host.appliedIndex() >= index) this.open(viewer);
    }
  }

  /** The last entry of the log that this node has applied. */
  appliedIndex(): number {
    return this.host.appliedIndex();
  }

  /** Whether a connection has to read what it has before it gets more. */
  get hasPendingMessages(): boolean {
    return this.waiting.size > 0;
  }

  /** Answers the client as soon as this node has made the call, behind all messages that the call sends. */
  await(viewer: Viewer, call: string, answer: (result: Uint8Array) => string): void {
    viewer.awaited.set(call, answer);
    this.check();
    this.proceed(viewer);
  }

  /** Ends a connection. Its client opens another one, and sends again what has no answer. */
  end(viewer: Viewer): void {
    if (!this.viewers.has(viewer) && !this.early.has(viewer)) return;
    this.remove(viewer);
    viewer.sink.end();
  }

  /** Ends a connection whose client must not go on as it does. */
  refuse(viewer: Viewer, reason: string): void {
    if (!this.viewers.has(viewer) && !this.early.has(viewer)) return;
    this.remove(viewer);
    this.fail(viewer.sink, reason);
  }

  /** The requests of the connections that others see. */
  present(): LiveRequest[] {
    return Array.from(this.viewers, ({ request }) => request).filter(({ shown }) => shown !== null);
  }

  /** A client that reads again opens another connection, and continues there. */
  private tick(viewer: Viewer, nowMs: number): void {
    const isFull = this.waiting.has(viewer) && viewer.sink.pendingBytes > maxPendingBytes;
    viewer.fullSinceMs = isFull ? (viewer.fullSinceMs ?? nowMs) : null;
    if (nowMs - (viewer.fullSinceMs ?? nowMs) >= maxFullMs) this.end(viewer);
  }

  private awaitTables(viewer: Viewer): void {
    this.early.set(viewer, Number.POSITIVE_INFINITY);
    void this.host.updateTables((index) => {
      if (!this.early.has(viewer)) return;
      if (index === null) this.host.refused("The tables could not be created or migrated. The client tries again.");
      if (index === null) this.end(viewer);
      else if (this.host.appliedIndex() >= index) this.open(viewer);
      else this.early.set(viewer, index);
    });
  }

  private awaitsState({ request: { state } }: Viewer): boolean {
    return state !== null && (this.host.awaitsStart() || !this.states.has(state, this.host.appliedIndex()));
  }

  private readState(method: string): string | null {
    if (this.reading.has(method)) return null;
    const text = this.host.read(method, (read) => this.takeState(method, read));
    if (text === null) this.reading.add(method);
    return text;
  }

  /** Serves all viewers that wait for this state at once, because it fits only the present position in the messages. */
  private takeState(method: string, read: () => string | null): void {
    this.reading.delete(method);
    if (this.viewers.size + this.early.size === 0) return;
    this.states.has(method, this.host.appliedIndex(), read);
    this.check();
    for (const viewer of this.waiting) {
      if (viewer.request.state === method && !this.messages.hasAllAfter(viewer.position)) this.sendMessages(viewer);
    }
    this.publish();
  }

  private open(viewer: Viewer): void {
    if (!this.canContinue(viewer.request) && this.awaitsState(viewer)) return void this.early.set(viewer, 0);
    this.early.delete(viewer);
    // The state can be long. A new connection is full while the isolate has no memory for unread messages.
    if (viewer.sink.pendingBytes > maxPendingBytes && !this.canContinue(viewer.request)) {
      this.host.refused("The node has no memory for the state. The client tries again.");
      return viewer.sink.end();
    }
    try {
      if (viewer.request.shown !== null) this.checkPresence(viewer.request);
      this.begin(viewer);
    } catch (error) {
      this.fail(viewer.sink, thrownText(error));
      return;
    }
    this.viewers.add(viewer);
    this.countAudiences(viewer, 1);
    this.presenceBytes += presenceBytesOf(viewer.request);
    this.check();
    this.proceed(viewer);
    if (viewer.request.shown !== null) this.host.changed(this, false);
  }

  /** Throws if the object has no space for another present connection. One that comes back keeps its place. */
  private checkPresence(request: LiveRequest): void {
    if (request.topics.every((topic) => this.presence.has(topic, request.id))) return;
    const { last } = this.messages;
    if (this.stored.last !== last) this.stored = { presenceBytes: this.presence.totalBytes(), last };
    if (Math.max(this.presenceBytes, this.stored.presenceBytes) + presenceBytesOf(request) <= maxPresenceBytes) return;
    throw new RangeError(
      `The present connections of an object can have at most ${maxPresenceBytes} bytes. The data of each counts once for each topic.`,
    );
  }

  private check(): void {
    const { last } = this.messages;
    if (last !== this.last) this.lastRead = null;
    this.last = last;
  }

  private fail(sink: Sink, reason: string): void {
    this.host.refused(reason);
    sink.write(JSON.stringify({ type: "failed", reason }));
    sink.end();
  }

  private remove(viewer: Viewer): void {
    this.early.delete(viewer);
    this.waiting.delete(viewer);
    if (!this.viewers.delete(viewer)) return;
    this.countAudiences(viewer, -1);
    if (viewer.request.shown === null) return;
    this.presenceBytes -= presenceBytesOf(viewer.request);
    this.host.changed(this, true);
  }

  private countAudiences({ topics }: Viewer, change: 1 | -1): void {
    for (const topic of topics) {
      const count = (this.audiences.get(topic) ?? 0) + change;
      if (count === 0) this.audiences.delete(topic);
      else this.audiences.set(topic, count);
    }
  }

  /** Sends the state, unless the client goes on from one that it has. */
  private begin(viewer: Viewer): void {
    const { after } = viewer.request;
    const isDeferred = after !== null && this.defersState(viewer) && after < this.messages.last;
    if (isDeferred || this.canContinue(viewer.request)) viewer.position = after ?? 0;
    else this.sendState(viewer, after !== null);
  }

  private defersState({ sink }: Viewer): boolean {
    return sink.onRoom !== undefined && this.connected.size >= maxEventTopics;
  }

  private canContinue({ after }: LiveRequest): boolean {
    return after !== null && this.messages.hasAllAfter(after);
  }

  private sendState(viewer: Viewer, hasMissed: boolean): void {
    const { id, topics, state } = viewer.request;
    const { last } = this.messages;
    const index = this.host.appliedIndex();
    const connected = topics.map((topic) => `${JSON.stringify(topic)}:${this.connected.get(topic, index)}`);
    const head = JSON.stringify({ type: "state", number: last, missed: hasMissed, id }).slice(0, -1);
    const opening = `${head},"connected":{${connected.join(",")}}`;
    viewer.sink.write(state === null ? `${opening}}` : `${opening},"state":${this.states.get(state, index)}}`);
    viewer.position = last;
  }

  /**
   * Sends the messages and answers for which the connection has space. `isAlone` is true in an event that serves only
   * this connection. It then gets more messages at once, because otherwise it might never catch up.
   */
  private proceed(viewer: Viewer, isAlone = false): void {
    if (this.waiting.has(viewer) || !this.viewers.has(viewer)) return;
    if (viewer.position < this.last) this.sendMessages(viewer, isAlone);
    if (viewer.position < this.last) return this.wait(viewer);
    for (const [call, answer] of viewer.awaited) {
      const result = this.host.resultOf(call);
      // Calls of one client take effect in their order.
      if (result === undefined) return;
      if (viewer.sink.pendingBytes > maxPendingBytes) return this.wait(viewer);
      viewer.awaited.delete(call);
      viewer.sink.write(answer(result));
    }
  }

  private sendMessages(viewer: Viewer, isAlone = false): void {
    const { sink, topics } = viewer;
    if (sink.pendingBytes > maxPendingBytes) return;
    const frames = this.framesAfter(viewer.position, isAlone);
    if (frames === null) return this.sendStateAgain(viewer);
    const own = frames.filter(({ topic }) => topics.has(topic));
    viewer.fullSinceMs = null;
    for (const { number, text } of viewer.request.takesLines === true ? joined(own) : own) {
      if (sink.pendingBytes > maxPendingBytes) return;
      sink.write(text);
      viewer.position = number;
    }
    viewer.position = frames.at(-1)?.number ?? viewer.position;
  }

  /** Messages were deleted while the connection was full. */
  private sendStateAgain(viewer: Viewer): void {
    if (this.defersState(viewer) || this.awaitsState(viewer)) return;
    try {
      this.sendState(viewer, true);
    } catch (error) {
      this.refuse(viewer, thrownText(error));
    }
  }

  /** Continues in an event of its own, so that a long stream leaves time for calls. */
  private wait(viewer: Viewer): void {
    const { sink } = viewer;
    if (sink.onRoom === undefined) return;
    this.waiting.add(viewer);
    sink.onRoom(() => {
      this.waiting.delete(viewer);
      this.check();
      this.proceed(viewer, true);
    });
  }

  /** Returns null if some of them were deleted. */
  private framesAfter(after: number, isAlone: boolean): readonly Frame[] | null {
    if (this.lastRead?.after === after && this.lastRead.isAlone === isAlone) return this.lastRead.frames;
    if (!this.messages.hasAllAfter(after)) return null;
    const frames: Frame[] = [];
    let [deliveries, chars] = [0, 0];
    for (let position = after; position < this.last && deliveries < maxEventMessages && chars < maxEventChars;) {
      const batch = this.messages.after(position, batchMessages).map(frameOf);
      frames.push(...batch);
      position = batch.at(-1)?.number ?? this.last;
      for (const { text, topic } of batch) {
        chars += text.length;
        deliveries += isAlone ? 1 : (this.audiences.get(topic) ?? 1);
      }
    }
    this.lastRead = { after, isAlone, frames };
    if (chars > maxKeptChars) queueMicrotask(() => (this.lastRead = null));
    return frames;
  }
}

export class Viewer {
  readonly request: LiveRequest;
  readonly sink: Sink;
  readonly topics: ReadonlySet<string>;
  /** Its calls without an answer, in their order. */
  readonly awaited = new Map<string, (result: Uint8Array) => string>();
  /** The last message that it has got, or that none of its topics has. */
  position = 0;
  /** The time since which every check has found it full. */
  fullSinceMs: number | null = null;

  constructor(request: LiveRequest, sink: Sink) {
    this.request = request;
    this.sink = sink;
    this.topics = new Set(request.topics);
  }
}

interface Frame {
  readonly number: number;
  readonly topic: string;
  /** JSON, encoded once for all connections. */
  readonly text: string;
}

/** A message of a WebSocket costs its reader more than a short frame does, above all if it is compressed. */
function joined(frames: readonly Frame[]): Frame[] {
  const messages: Frame[] = [];
  for (const frame of frames) {
    const last = messages.at(-1);
    if (last === undefined || last.text.length + frame.text.length >= maxJoinedChars) messages.push(frame);
    else messages[messages.length - 1] = { ...frame, text: `${last.text}\n${frame.text}` };
  }
  return messages;
}

function frameOf({ number, topic, event, body }: SentMessage): Frame {
  const message = event === "joined" ? publicJoined(body) : body;
  const text = `{"type":"${event}","number":${number},"topic":${JSON.stringify(topic)},"message":${message}}`;
  return { number, topic, text };
}
