/**
 * Turns what clients send over their WebSockets into calls of `onMessage`, in the order of each client.
 *
 * A client of `durable-raft/live` is connected to the nearest node, which need not lead. That node's `ClientCalls`
 * queues the messages of each client in an inbox, and sends those of all clients to the leader in batches. `Live`
 * returns each result once this node has applied the call.
 *
 * A client numbers its messages, and after a lost connection sends all unanswered ones again. The id of a call follows
 * from that number, so each takes effect once. So whenever a message can't be accepted, we simply close the connection,
 * and take no later one that could overtake it.
 */

import { sha256 } from "../../support/bytes/digest.ts";
import { isolate, smallBytes } from "../../support/memory/memory.ts";
import { jsonUpTo, maxJsonLength } from "../codec/bounded-json.ts";
import { callIdBytes, type CallResult, decodeResult, nameOfCall, type WriteCall } from "../codec/call-codec.ts";
import type { Live, Viewer } from "./live.ts";
import type { Connection } from "./presence.ts";
import { thrownText } from "../base/thrown-text.ts";

export interface ClientCallsHost {
  /** Makes the calls in their order. Returns false for each that may not have taken effect. Never throws. */
  callAll(calls: readonly WriteCall[]): Promise<readonly boolean[]>;
}

/**
 * How long the object keeps the result of a message, to recognize a repetition. A client repeats one for a minute at
 * most.
 */
const keptMs = 5 * 60_000;
/**
 * A message that has waited here for longer is dropped. Its client may have sent it through another node meanwhile, and
 * once the object has deleted that result, this copy would take effect a second time.
 */
const maxWaitMs = 2 * 60_000;
const maxMessageLength = 65_536;
/** The most messages of one client that may wait for an answer. */
const maxOpenMessages = 1000;
/** The most messages, and the most characters, in one request to the leader. */
const batchMessages = 100;
const batchLength = 4 * maxMessageLength;
/** The most requests to the leader at once. An object has only six connections, and Raft needs some (`CallBudget`). */
const maxRequests = 2;
/** How many copies of a waiting message are in memory: its text, and later its call. */
const messageCopies = 2;
/**
 * Waiting messages count towards a memory budget of the isolate, and at a load of 1 a client with many waiting bytes is
 * disconnected. A client's first long message is still accepted up to this load, so that one fast client cannot stop
 * the others.
 */
const firstMessageLoad = 1.5;
/** The same limit for a client whose waiting messages are short even when taken together. */
const shortMessagesLoad = 1.75;
/** The memory that the event and the call of one message take beside its text, expressed in characters. */
const overheadLength = 1024;

interface ClientMessage {
  readonly id: number;
  /**
   * The id of the previous message on this connection, if the client had no answer to that message yet. Older versions
   * of the client omit it.
   */
  readonly after: number | undefined;
  /** JSON. Parsed, it can take twenty times the memory. */
  readonly text: string;
  readonly sinceMs: number;
}

interface Inbox {
  readonly waiting: ClientMessage[];
  /** The characters of the messages whose calls have not ended, each with `overheadLength`. */
  length: number;
  /** Resolves when all messages have answers. */
  done: Promise<void> | null;
  /**
   * Whether a call has failed, or a message was refused for lack of memory. Later messages are then ignored, so that
   * they can't overtake it. The client sends all of them again.
   */
  hasFailed: boolean;
  /** The id of the last accepted message. */
  lastId?: number;
  /**
   * The error with which the connection ends. It is sent only after the answers to the accepted messages, because
   * without those the client would send as many again.
   */
  refusal?: string;
}

interface WaitingCalls {
  /**
   * The calls by their names. If an earlier connection has sent the same message, its answer can come while the call
   * waits here, and the call is then removed.
   */
  readonly calls: ReadonlyMap<string, WriteCall>;
  readonly length: number;
  readonly sinceMs: number;
  readonly settle: (areMade: boolean) => void;
}

export class ClientCalls {
  private readonly host: ClientCallsHost;
  private readonly waiting: WaitingCalls[] = [];
  private requests = 0;
  private readonly inboxes = new WeakMap<Viewer, Inbox>();
  /** For each client with unanswered messages, by its key: the `Live` in which they wait for their answers. */
  private readonly busy = new Map<string, Live>();
  private readonly share = isolate.memory().share("arguments").withinObject();
  /** The sum of `length` over all inboxes. */
  private length = 0;

  constructor(host: ClientCallsHost) {
    this.host = host;
  }

  /** Resolves when the message has an answer: until then the object must not hibernate. */
  receive(live: Live, viewer: Viewer, message: string | ArrayBuffer): Promise<void> {
    const read = typeof message === "string" && message.length <= maxMessageLength ? readMessage(message) : undefined;
    if (read === undefined) {
      live.refuse(viewer, `A message must be JSON of at most ${maxMessageLength} characters.`);
      return Promise.resolve();
    }
    const inbox = this.inboxes.getOrInsert(viewer, { waiting: [], length: 0, done: null, hasFailed: false });
    if (inbox.hasFailed) return Promise.resolve();
    // A snapshot has replaced the state, and the answers to earlier messages are lost. The client sends all of them again.
    if ((this.busy.get(viewer.request.key) ?? live) !== live) {
      inbox.hasFailed = true;
      live.end(viewer);
      return Promise.resolve();
    }
    // A message can be lost while its connection stays open, if the object fails to start for it. `after` shows that
    // gap.
    const hasGap = read.after !== undefined && read.after !== inbox.lastId;
    // The results of a client that does not read stay awaited.
    const isFull = viewer.awaited.size > maxOpenMessages;
    if (hasGap || isFull || isolate.memory().load("arguments") >= maxLoadFor(inbox, read)) {
      inbox.hasFailed = true;
      if (inbox.done === null) live.end(viewer);
      return Promise.resolve();
    }
    if (inbox.waiting.length >= maxOpenMessages) {
      inbox.hasFailed = true;
      inbox.refusal = `More than ${maxOpenMessages} messages are waiting for a response.`;
      return Promise.resolve();
    }
    inbox.waiting.push(read);
    inbox.lastId = read.id;
    this.count(inbox, read.text.length + overheadLength);
    this.busy.set(viewer.request.key, live);
    inbox.done ??= this.serve(inbox, live, viewer);
    return inbox.done;
  }

  private async serve(inbox: Inbox, live: Live, viewer: Viewer): Promise<void> {
    try {
      await this.empty(inbox, live, viewer);
    } catch (error) {
      // The platform can refuse even a read, and later allow the next one.
      inbox.hasFailed = true;
      throw error;
    } finally {
      inbox.done = null;
      this.busy.delete(viewer.request.key);
      this.count(inbox, -inbox.length);
      if (inbox.refusal !== undefined) live.refuse(viewer, inbox.refusal);
      else if (inbox.hasFailed) live.end(viewer);
    }
  }

  /** While some calls are made, further messages gather for the next ones. */
  private async empty(inbox: Inbox, live: Live, viewer: Viewer): Promise<void> {
    const { waiting } = inbox;
    while (waiting.length > 0) {
      const batch = waiting.splice(0, sizeOfBatch(waiting));
      const calls = await Promise.all(batch.map((message) => callOf(viewer, message)));
      const open = new Map<string, WriteCall>();
      for (const [position, call] of calls.entries()) {
        const [id, name] = [batch[position]?.id ?? 0, nameOfCall(call.id)];
        open.set(name, call);
        live.await(viewer, name, (result) => {
          open.delete(name);
          return answerText(id, decodeResult(result));
        });
      }
      const length = batch.reduce((sum, { text }) => sum + text.length, 0);
      if (open.size > 0 && !(await this.call({ calls: open, length, sinceMs: batch[0]?.sinceMs ?? 0 }))) {
        inbox.hasFailed = true;
        waiting.length = 0;
      }
      open.clear();
      this.count(inbox, -length - batch.length * overheadLength);
    }
  }

  private count(inbox: Inbox, length: number): void {
    inbox.length += length;
    this.length += length;
    if (this.length <= smallBytes) return this.share.release();
    if (this.share.bytes === 0) this.share.keep();
    this.share.hold(messageCopies * this.length);
  }

  private call(calls: Omit<WaitingCalls, "settle">): Promise<boolean> {
    return new Promise((settle) => {
      this.waiting.push({ ...calls, settle });
      if (this.requests < maxRequests) void this.sendWaiting();
    });
  }

  /** The calls of all clients that have waited travel in one request. */
  private async sendWaiting(): Promise<void> {
    this.requests += 1;
    while (this.waiting.length > 0) {
      let [count, length] = [0, 0];
      const end = this.waiting.findIndex((next, position) => {
        count += next.calls.size;
        length += next.length;
        return position > 0 && (count > batchMessages || length > batchLength);
      });
      const sent = this.waiting.splice(0, end < 0 ? this.waiting.length : end).flatMap(({ calls, sinceMs, settle }) => {
        if (Date.now() - sinceMs < maxWaitMs) return [{ calls: [...calls.values()], settle }];
        settle(false);
        return [];
      });
      const areMade = await this.host.callAll(sent.flatMap(({ calls }) => calls));
      let from = 0;
      for (const { calls, settle } of sent) settle(areMade.slice(from, (from += calls.length)).every(Boolean));
    }
    this.requests -= 1;
  }
}

function maxLoadFor(inbox: Inbox, { text }: ClientMessage): number {
  if (inbox.length > smallBytes) return 1;
  return inbox.length + text.length > smallBytes ? firstMessageLoad : shortMessagesLoad;
}

function sizeOfBatch(waiting: readonly ClientMessage[]): number {
  let length = 0;
  const beyond = waiting.findIndex(({ text }) => (length += text.length) > batchLength);
  return Math.min(beyond < 1 ? waiting.length : beyond, batchMessages);
}

function readMessage(text: string): ClientMessage | undefined {
  try {
    const { id, after } = JSON.parse(text) as { readonly id?: unknown; readonly after?: unknown };
    return typeof id === "number"
      ? { id, after: typeof after === "number" ? after : undefined, text, sinceMs: Date.now() }
      : undefined;
  } catch {
    return undefined;
  }
}

/** A client that repeats a message uses the same id again. No other client knows its key. */
async function callOf({ request }: Viewer, { id, text }: ClientMessage): Promise<WriteCall> {
  const digest = await sha256(`${request.key}:${id}`);
  return {
    method: "onMessage",
    // Parsed only while the call is encoded, and not while it waits.
    get args() {
      const connection: Connection = { id: request.id, data: JSON.parse(request.data) as unknown };
      return [connection, (JSON.parse(text) as { readonly message?: unknown }).message];
    },
    id: digest.slice(0, callIdBytes),
    keptMs,
  };
}

function answerText(id: number, result: CallResult): string {
  try {
    const what = "The message has taken effect, but a result";
    if (result.kind === "returned") {
      return jsonUpTo({ type: "result", id, value: result.value }, maxJsonLength, what) ?? "";
    }
  } catch (error) {
    return answerText(id, { kind: "threw", error });
  }
  const error = result.kind === "threw" ? result.error : new Error("onMessage() can't be one of the class's reads.");
  const { name, message } = error instanceof Error ? error : new Error(thrownText(error));
  return JSON.stringify({ type: "error", id, name, message });
}
