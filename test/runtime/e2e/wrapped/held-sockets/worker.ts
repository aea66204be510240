/** Serves a room with both kinds of sockets at `/NAME/METHOD`, wrapped unless its name begins with `plain`. */

import { DurableObject } from "cloudflare:workers";
import { guardMove, moveTables, replicas, replicate } from "../../../../../src/index.ts";

/** The rooms whose nodes take no messages, and those whose `pause` has ended. */
const [hanging, resumed] = [new Set<string>(), new Set<string>()];

export class Room extends DurableObject {
  override fetch(request: Request): Response {
    const { 0: client, 1: server } = new WebSocketPair();
    if (new URL(request.url).searchParams.get("api") === "listeners") {
      server.binaryType = "arraybuffer";
      server.accept();
      server.addEventListener("message", ({ data }) => void this.webSocketMessage(server, data as string));
      server.addEventListener("close", ({ code }) => this.webSocketClose(server, code));
    } else {
      this.ctx.acceptWebSocket(server);
    }
    this.ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair("ping", "pong"));
    server.send(`${this.ctx.getWebSockets().length} listed`);
    return new Response(null, { status: 101, webSocket: client, headers: { "sec-websocket-protocol": "chat" } });
  }

  override async webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): Promise<void> {
    if (typeof message !== "string") {
      socket.send(message);
      return void new Uint8Array(message).fill(0);
    }
    const [verb, name = ""] = message.split(" ");
    if (verb === "kick") return socket.close(4001, "kicked");
    if (verb === "wait") await scheduler.wait(20);
    if (verb === "erase") await this.ctx.storage.deleteAll();
    if (verb === "store" || verb === "wait") this.ctx.storage.kv.put("last", message);
    if (verb === "prototype") return WebSocket.prototype.send.call(socket, message);
    socket.send(message);
    if (verb === "throw") throw new Error("thrown");
    if (verb !== "pause") return;
    await this.ctx.blockConcurrencyWhile(async () => {
      while (!resumed.has(name)) await scheduler.wait(50);
    });
  }

  override webSocketClose(_: WebSocket, code: number): void {
    this.ctx.storage.kv.put("closes", [...this.closes(), code]);
  }

  closes(): number[] {
    return this.ctx.storage.kv.get("closes") ?? [];
  }

  async move(): Promise<string> {
    guardMove(this.ctx);
    await moveTables(this.ctx, (this.env as unknown as Env).WRAPPED, "moved");
    return "moved";
  }

  huge(): string {
    return "x".repeat(33 * 2 ** 20);
  }

  symbol(): object {
    this.ctx.storage.kv.put("last", "symbol");
    return { name: Symbol("unsendable") };
  }
}

export class WrappedRoom extends replicate(Room) {
  override async webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): Promise<void> {
    if (!hanging.has(this.ctx.id.name?.split("/")[0] ?? "")) await super.webSocketMessage(socket, message);
  }
}

interface Env {
  readonly PLAIN: DurableObjectNamespace<Room>;
  readonly WRAPPED: DurableObjectNamespace<WrappedRoom>;
}

// oxlint-disable-next-line import/no-default-export
export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    const [, name = "", method = ""] = new URL(request.url).pathname.split("/");
    const options = { timeoutMs: 40_000, watchesSockets: !name.startsWith("unwatched") };
    const room = name.startsWith("plain") ? env.PLAIN.getByName(name) : replicas(env.WRAPPED).getByName(name, options);
    if (method === "join") return await room.fetch(request);
    if (method === "hang") return Response.json(hanging.add(name));
    if (method === "resume") return Response.json(resumed.add(name));
    return Response.json(await (Reflect.get(room, method) as () => Promise<unknown>)().catch(() => "failed"));
  },
};
