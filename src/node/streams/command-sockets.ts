/**
 * Opens WebSockets of commands to a node's object, and continues them after the node has left memory.
 *
 * A client with many writes can send them over one WebSocket to the leader, instead of making a request for each. The
 * sockets hibernate, so they stay open while the object is out of memory. The next instance rebuilds each stream from
 * the state in its socket's attachment.
 */

import { decodeBase64Url } from "../../support/bytes/base64.ts";
import { internalHeader } from "../protocol/calls.ts";
import { parseJson } from "../../support/json/json.ts";
import { callerHeader, limitedMarker, type MessageReader, type StreamEnd, streamEnds } from "../protocol/stream.ts";
import { badRequest, headersOf, refuse } from "../base/answers.ts";
import type { Freshness } from "../calls/client-requests.ts";
import type { Node } from "../node.ts";
import { notLeader, refusal } from "../base/refusals.ts";
import { CommandStream, isLedElsewhere, type KeptStream } from "./command-stream.ts";
import { closeForGood, requestKept } from "./socket-connection.ts";
import { callerTags, commandTag, type Subscribers } from "./subscribers.ts";

/** The most streams of commands to a node. */
const maxStreams = 10_000;

const decoder = new TextDecoder();

export interface CommandSocketsHost {
  readonly ctx: DurableObjectState;
  /** Provides the connections, with the limits of what clients may leave unread. */
  readonly subscribers: Subscribers;
  running(): Node | null;
  /** Null if this object takes no streams of commands. */
  createReader(name: string): MessageReader | null;
}

export class CommandSockets {
  private readonly host: CommandSocketsHost;
  private readonly streams = new Map<WebSocket, CommandStream>();
  /** The node whose leadership is followed. */
  private followed: Node | null = null;

  constructor(host: CommandSocketsHost) {
    this.host = host;
  }

  /** Opens a stream if this node leads. */
  async open(request: Request, node: Node, freshness: Freshness): Promise<Response> {
    const name = nameIn(request);
    if (name === undefined) return badRequest("This call opens a WebSocket.", node.answeredBy());
    const reader = this.host.createReader(name);
    if (reader === null) return badRequest("This object takes no streams of commands.", node.answeredBy());
    const { driver } = node;
    if (driver.raft.role !== "leader") driver.wakeGroup(null, node.nowMs());
    // A linearizable read waits until the leader has committed an entry of its term.
    const refused = driver.raft.role === "leader" ? await node.requests.catchUpWith(freshness) : notLeader;
    if (refused !== null || driver.raft.role !== "leader") return refuse(refused ?? notLeader, node.answeredBy());
    const { heldBytes = 0 } = reader;
    const isFull = heldBytes > 0 && !this.host.subscribers.memory.fitsBytes(heldBytes);
    if (isFull || this.streams.size >= maxStreams) return refuse(tooManyStreams, node.answeredBy());
    // A client opens a second stream with the same name only if it has lost the first connection, or has given it up.
    const own = reader.name ?? name;
    if (own !== "") for (const stream of this.streams.values()) if (stream.name === own) stream.finish("replaced");
    const { 0: client, 1: server } = new WebSocketPair();
    this.host.ctx.acceptWebSocket(server, [commandTag, ...callerTags(request.headers.get(callerHeader))]);
    this.host.subscribers.answerPings();
    this.serve(server, { name, term: driver.raft.term, answered: 0 }, reader).keep();
    this.follow(node);
    return new Response(null, { status: 101, webSocket: client, headers: headersOf(node.answeredBy()) });
  }

  /** Continues the streams of the previous instance. */
  resume(node: Node, isShutOut: (socket: WebSocket) => boolean): void {
    for (const socket of this.host.ctx.getWebSockets(commandTag)) {
      const request = this.streams.has(socket) ? null : requestKept(socket);
      if (request === null) continue;
      const kept = parseJson(request) as KeptStream;
      const reader = this.host.createReader(kept.name);
      if (kept.answered !== 0) reader?.resumed?.();
      if (kept.answered === null || reader === null) endRestarted(socket);
      else if (isShutOut(socket)) endExpired(socket, kept.answered);
      else this.serve(socket, kept, reader);
    }
    this.follow(node);
  }

  /** Takes a message if it belongs to a stream of commands. */
  message(socket: WebSocket, message: string | ArrayBuffer): Promise<void> | undefined {
    return this.streams.get(socket)?.receive(message);
  }

  /**
   * Called when no node could start for a message. The socket is closed, because the client would take the next answer
   * for the answer to this message.
   */
  messageLost(socket: WebSocket): void {
    if (!this.host.ctx.getTags(socket).includes(commandTag)) return;
    // Further messages can be under way behind the lost one, so no later instance of the node may resume this stream.
    socket.serializeAttachment(null);
    endRestarted(socket);
    this.streams.get(socket)?.leave();
  }

  /** Called when a client has closed its end, which must be answered, or the connection has failed. */
  closed(socket: WebSocket): void {
    this.streams.get(socket)?.leave();
  }

  /** Lets the streams of a caller take no more commands. Each closes when its open commands are answered. */
  disconnect(caller: string): void {
    for (const socket of this.host.ctx.getWebSockets(callerTags(caller)[0])) {
      this.streams.get(socket)?.finish("expired");
    }
  }

  private serve(socket: WebSocket, kept: KeptStream, reader: MessageReader): CommandStream {
    const [{ memory }, { heldBytes = 0 }] = [this.host.subscribers, reader];
    memory.addBytes(heldBytes);
    const onClosed = (): void => {
      if (this.streams.delete(socket)) memory.addBytes(-heldBytes);
    };
    const connection = this.host.subscribers.connectionOf(socket, { onGone: () => stream.leave() });
    const stream = new CommandStream(kept, { reader, connection, running: () => this.host.running(), onClosed });
    this.streams.set(socket, stream);
    return stream;
  }

  /** Ends the streams when another node leads. */
  private follow(node: Node): void {
    if (this.followed === node || this.streams.size === 0) return;
    this.followed = node;
    const find = (): true | undefined => (isLedElsewhere(node) ? true : undefined);
    void node.driver.waitUntil(find, Number.POSITIVE_INFINITY, node.nowMs()).then((moved) => {
      this.followed = null;
      if (moved === true) for (const stream of this.streams.values()) stream.finish("moved");
    });
  }
}

function endRestarted(socket: WebSocket): void {
  socket.close(streamEnds.restarted, JSON.stringify({ code: "restarted", ambiguous: true } satisfies StreamEnd));
}

function endExpired(socket: WebSocket, answered: number): void {
  const end: StreamEnd = { code: "expired", ambiguous: false, answered };
  closeForGood(socket, streamEnds.expired, JSON.stringify(end));
}

/** Undefined if the request opens no WebSocket. */
function nameIn({ headers }: Request): string | undefined {
  if (headers.get("upgrade")?.toLowerCase() !== "websocket") return undefined;
  const sent = headers.get(internalHeader.subscription) ?? "";
  const bytes = decodeBase64Url(sent.startsWith(limitedMarker) ? sent.slice(limitedMarker.length) : sent);
  return bytes && decoder.decode(bytes);
}

const tooManyStreams = refusal("overloaded", "this node has too many streams of commands");
