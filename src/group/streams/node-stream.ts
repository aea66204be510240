/**
 * One stream of messages from one node, as HTTP or as a WebSocket.
 *
 * For HTTP, `NodeStream` splits the body into messages and detects a dead node: a healthy one sends an empty part at
 * regular intervals, so a longer silence ends the stream as broken. `ResumingStream` then continues at another node. A
 * WebSocket is only opened here, and is passed on to the client.
 */

import { internalHeader, type MemberSpecification } from "../../node/protocol/calls.ts";
import { earlyMessage, storagesHeader } from "../../node/protocol/stream.ts";
import { encodeBase64Url } from "../../support/bytes/base64.ts";
import { smallBytes } from "../../support/memory/memory.ts";
import { pause } from "../../support/time/time.ts";
import { fetchNode, type NodeRequest } from "../routing/transport/node-fetch.ts";
import { type ChunkReader, chunkReader } from "../routing/transport/chunk-reader.ts";
import {
  maxMessageBytes,
  type NodeCall,
  type Opening,
  readAnswer,
  readError,
  readPosition,
  unreachable,
} from "../routing/transport/node-call.ts";
import { PartsReader } from "../../support/bytes/parts.ts";

/** The interval of checks for silence. A node sends at least an empty part in about this time. */
const checkIntervalMs = 10_000;
/** After this many checks without data the node counts as failed. */
const maxSilentChecks = 3;
/** The interval for a lively stream, whose node has promised a part every second (`internalHeader.lively`). */
const livelyIntervalMs = 650;
/**
 * In the middle of a message, a lively stream may be silent for this number of checks, because one chunk of a message
 * can take seconds.
 */
const maxChecksInMessage = 7;

/** Asks a node for a stream of messages. The call's time limits how long the stream takes to begin. */
export async function openNodeStream(
  member: MemberSpecification,
  call: NodeCall,
  more: Readonly<Record<string, string>>,
): Promise<Opening<NodeStream>> {
  const request = { headers: { ...more, [internalHeader.terms]: "1", [storagesHeader]: "1" }, body: call.body };
  return await open(member, call, request, ({ status, headers, body }, controller) => {
    if (status !== 200 || body === null) return null;
    return new NodeStream(body as ReadableStream<Uint8Array>, controller, headers.has(internalHeader.lively));
  });
}

/**
 * How long a new WebSocket waits before it goes to the client. If the client has reset its connection by then, the
 * runtime ends the request, and the node notices that. If the reset is noticed only later, the node keeps the socket
 * forever (workerd 1.20261023).
 */
const departureMs = 5;

/** Asks a node for a WebSocket of messages. The Worker passes the connection on, and takes no part in it after that. */
export async function openNodeSocket(
  member: MemberSpecification,
  call: NodeCall,
  more: Readonly<Record<string, string>>,
): Promise<Opening<Response>> {
  const subscription = encodeBase64Url(call.body ?? new Uint8Array(0));
  const headers = { upgrade: "websocket", [internalHeader.subscription]: subscription, ...more };
  const opening = await open(member, call, { method: "GET", headers }, (response) =>
    response.webSocket === null ? null : response,
  );
  if (opening.kind === "open") await pause(departureMs);
  return opening;
}

/**
 * Sends the request that opens a stream. `take` returns the stream in the response, or null if the response has no
 * stream.
 */
async function open<Stream>(
  member: MemberSpecification,
  call: NodeCall,
  request: Omit<NodeRequest, "signal">,
  take: (response: Response, controller: AbortController) => Stream | null,
): Promise<Opening<Stream>> {
  const { controller = new AbortController() } = call;
  const timer = setTimeout(() => controller.abort(new DOMException("no answer", "TimeoutError")), call.timeoutMs);
  try {
    const response = await fetchNode(member, call, { ...request, signal: controller.signal });
    const position = readPosition(response.headers);
    const opened = position.node === "" ? null : take(response, controller);
    if (opened !== null) return { kind: "open", opened, position };
    const body = new Uint8Array(await response.arrayBuffer());
    const attempt = readAnswer(response.status, response.headers, body);
    return attempt.kind === "answer" ? unreachable : attempt;
  } catch (error) {
    return readError(error);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Resolves when more of a message of this size may be read, or the signal has ended the stream. The message stays at
 * the node meanwhile.
 */
export type Admit = (bytes: number, signal: AbortSignal) => Promise<void>;

export class NodeStream {
  private readonly reader: ChunkReader;
  private readonly controller: AbortController;
  private readonly parts = new PartsReader(maxMessageBytes);
  private waiting: Uint8Array[] = [];
  /** Null while no read is pending: then silence says nothing about the node. */
  private silentChecks: number | null = null;
  private timer: ReturnType<typeof setTimeout>;
  private readonly isLively: boolean;

  constructor(body: ReadableStream<Uint8Array>, controller: AbortController, isLively = false) {
    this.isLively = isLively;
    this.reader = chunkReader(body);
    this.controller = controller;
    this.timer = this.scheduleCheck();
  }

  /** The term of the node at its last message. 0 if it has not changed since the stream began. */
  get term(): number {
    return this.parts.note ?? 0;
  }

  /** Whether the node has ended the stream because `apply` wrote to it. */
  get isRefused(): boolean {
    return this.parts.note === earlyMessage.note;
  }

  /** Returns the next message, "ended" after the last one, or "broken" if messages may be missing. */
  async next(admit?: Admit): Promise<Uint8Array | "ended" | "broken"> {
    for (;;) {
      const part = this.takeArrived();
      if (part !== undefined) return part;
      if (this.parts.openBytes > smallBytes) await admit?.(this.parts.openBytes, this.controller.signal);
      const more = this.parts.ended ? "ended" : await this.read();
      if (more === null) continue;
      this.cancel();
      return more;
    }
  }

  /** Returns the next message if it has already arrived. */
  takeArrived(): Uint8Array | undefined {
    // An empty part only shows that the node is alive.
    while (this.waiting[0]?.length === 0) this.waiting.shift();
    return this.waiting.shift();
  }

  /** Closes the stream. This notifies the node, and ends a pending read. */
  cancel(): void {
    clearTimeout(this.timer);
    // One of these is enough, but either may fail. On a failed stream, `cancel` rejects.
    void this.reader.cancel().catch(() => undefined);
    this.controller.abort();
  }

  /** Reads more parts. Returns null if there are any. */
  private async read(): Promise<"broken" | null> {
    this.silentChecks = 0;
    try {
      const chunk = await this.reader.read(this.parts.missingBytes);
      if (chunk === undefined) return "broken";
      this.waiting = this.parts.take(chunk);
      return null;
    } catch {
      // The platform's error has no useful details. Malformed data cannot come from a node.
      return "broken";
    } finally {
      this.silentChecks = null;
    }
  }

  private checkSilence(): void {
    if (this.silentChecks !== null) this.silentChecks += 1;
    const maxChecks = this.isLively && this.parts.openBytes > 0 ? maxChecksInMessage : maxSilentChecks;
    if ((this.silentChecks ?? 0) > maxChecks) this.cancel();
    else this.timer = this.scheduleCheck();
  }

  private scheduleCheck(): ReturnType<typeof setTimeout> {
    return setTimeout(() => this.checkSilence(), this.isLively ? livelyIntervalMs : checkIntervalMs);
  }
}
