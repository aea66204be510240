/**
 * The WebSocket hibernation API of a class from `replicate()`, below `RAFT_FORMAT = "0.5"` or without Node.js
 * compatibility.
 *
 * In that mode the leader runs the handlers, but a client's real socket can end at any node. So the sockets and the
 * messages to them are replicated rows (`SocketRows`). The class gets stand-ins for its sockets (`InstanceSockets`).
 * The node with the real socket sends the rows that it has applied, and turns each incoming message into a command
 * (`SocketRelay`). `earlier-engine.ts` creates this class, which joins the three, and supplies the members of `ctx`.
 */

import { nodeCompatAdvice } from "../../base/node-compat.ts";
import type { Target } from "../../../cluster/access/target.ts";
import { requestKept } from "../../../node/streams/socket-connection.ts";
import { clientOf } from "../../calls/object-calls.ts";
import { isSendable } from "../../codec/lifeline.ts";
import type { Access } from "../../instance/access.ts";
import type { Instance } from "../../instance/instances.ts";
import type { Code, Scope } from "../../base/replicated-class.ts";
import { presentState } from "../../sandbox/late-code.ts";
import { InstanceSockets, type SocketCalls } from "./instance-sockets.ts";
import { SocketRelay } from "./socket-relay.ts";
import type { SocketEvent } from "./socket-rows.ts";
import { decodeTicket, type Ticket } from "./ticket.ts";

export interface HibernationHost {
  readonly access: Access;
  /** The context with the real sockets. */
  readonly own: DurableObjectState;
  readonly target: (timeoutMs: number) => Target;
  readonly hasLost: (peer: string) => boolean;
  readonly failed: (error: unknown) => void;
}

/** How long the command for a client's message may take before its socket is closed. It is enough for two elections. */
const eventTimeoutMs = 20_000;

export class Hibernation {
  readonly relay: SocketRelay;
  private readonly host: HibernationHost;
  private target: Target | undefined;
  private readonly instances = new WeakMap<Instance, InstanceSockets>();
  private readonly calls: SocketCalls = {
    require: (what) => void this.host.access.present(what),
    postIfLate: (id, event) => {
      const isLate = this.host.access.scope === null && presentState() === "valid";
      if (isLate) void this.relay.enqueue(id, event);
      return isLate;
    },
  };

  constructor(host: HibernationHost) {
    const { own, target, failed, hasLost } = host;
    this.host = host;
    this.relay = new SocketRelay({
      node: own.id.name?.split("/")[1] ?? "",
      failed,
      hasLost,
      propose: (commands) => {
        this.target ??= target(eventTimeoutMs);
        return clientOf(this.target)
          .proposeInOrder(this.target, commands)
          .catch(() => commands.map(() => false));
      },
      respondAutomatically: (pair) =>
        own.setWebSocketAutoResponse(pair === null ? undefined : new WebSocketRequestResponsePair(...pair)),
    });
  }

  /** The members of the class's `ctx`. */
  readonly context = {
    acceptWebSocket: (socket, tags = []) => {
      const { command } = this.host.access.present("acceptWebSocket()");
      if (command === undefined) this.refuse("acceptWebSocket() can only be used in fetch().");
      this.sockets.accept(socket, tags, command);
    },
    getWebSockets: (tag) => this.sockets.list(tag),
    getTags: (socket) => this.sockets.tagsOf(socket),
    setWebSocketAutoResponse: (pair) => void (this.sockets.autoResponse = pair ? [pair.request, pair.response] : null),
    getWebSocketAutoResponse: () =>
      this.sockets.autoResponse && new WebSocketRequestResponsePair(...this.sockets.autoResponse),
    getWebSocketAutoResponseTimestamp: () =>
      this.refuse(
        "getWebSocketAutoResponseTimestamp() can't be used in a replicated object, because another node can hold the socket. " +
          `Set RAFT_FORMAT = "0.5", or answer in webSocketMessage() and keep the time in the attachment.${nodeCompatAdvice}`,
      ),
    // A handler can't wait, so it needs no timeout.
    setHibernatableWebSocketEventTimeout: () => undefined,
  } satisfies Partial<DurableObjectState>;

  /**
   * Passes an event of a socket to the class's handler, such as `webSocketMessage`. It runs for the internal call
   * `socketMethod`. As in an ordinary Durable Object, an error of the handler is logged, its writes are kept, and the
   * socket stays open.
   */
  readonly handler: Code = {
    isAsync: true,
    run: async (id, event) => {
      const { object } = this.host.access.present().instance;
      try {
        await this.sockets.dispatch(object, id as string, event as SocketEvent);
      } catch (error) {
        this.host.failed(error);
      }
    },
  };

  /**
   * Returns the ticket with which the caller opens the real socket. Call it when the class's `fetch` has returned a
   * WebSocket.
   */
  ticket(): Ticket {
    const id = this.sockets.newest;
    if (id !== undefined) return { id, after: this.host.access.present().parts.messages.last };
    return this.refuse(
      "A replicated object must accept a WebSocket with ctx.acceptWebSocket(), because listeners can't move to another node. " +
        `RAFT_FORMAT = "0.5" allows accept() too. With partyserver, set \`static options = { hibernate: true }\`.${nodeCompatAdvice}`,
    );
  }

  /**
   * Stores what the class's code has done with its sockets, at the end of each run of that code. A constructor can run
   * outside a command, and its changes then wait for the next command.
   */
  store({ instance, command }: Scope): void {
    if (command !== undefined) this.instances.get(instance)?.store(command);
  }

  keepMessages({ instance, command }: Scope): (() => void) | undefined {
    return command && this.instances.get(instance)?.keepMessages(command);
  }

  hasMet(instance: Instance, id: string): boolean {
    return this.instances.get(instance)?.hasMet(id) === true;
  }

  /** Takes the last event of a real socket, before the node forgets it. */
  async ended(socket: WebSocket, event: SocketEvent): Promise<void> {
    const request = requestKept(socket);
    if (request === null) return;
    const sent = this.relay.ended(decodeTicket(request).id, event);
    try {
      socket.serializeAttachment(null);
      const [code, reason] = "close" in event ? event.close : [1011, ""];
      socket.close(isSendable(code) ? code : 1000, reason);
    } catch {
      // It is already closed.
    }
    await sent;
  }

  private get sockets(): InstanceSockets {
    const { access } = this.host;
    const { instance, parts } = access.present("The WebSocket API");
    const sockets = this.instances.get(instance) ?? new InstanceSockets(parts.sockets, this.calls);
    this.instances.set(instance, sockets);
    return sockets;
  }

  private refuse(message: string): never {
    const error = new Error(message);
    this.host.access.scope?.refused(error);
    throw error;
  }
}
