/** Wraps plain objects with WebSockets. */

import { DurableObject } from "cloudflare:workers";
import { type Connection, routePartykitRequest, Server } from "partyserver";
import { replicas, replicate } from "../../../src/index.ts";

export class PlainRoom extends DurableObject {
  private readonly entered: string[] = [];

  constructor(ctx: DurableObjectState, env: Cloudflare.Env) {
    super(ctx, env);
    ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair("marco", "polo"));
  }

  verdict(): number {
    return 4003;
  }

  /** The name and the state of each socket. */
  list(tag?: string): string {
    return this.ctx
      .getWebSockets(tag)
      .map((socket) => `${this.ctx.getTags(socket)[0]}:${socket.readyState}`)
      .join();
  }

  lists(): { all: string; tagged: string; inHandler: string | null } {
    return { all: this.list(), tagged: this.list("all"), inHandler: this.ctx.storage.kv.get("inHandler") ?? null };
  }

  override fetch(request: Request): Response {
    const name = new URL(request.url).searchParams.get("name") ?? "";
    const { 0: client, 1: server } = new WebSocketPair();
    this.ctx.acceptWebSocket(server, [name, "all"]);
    server.serializeAttachment(new Map([["count", 0]]));
    this.entered.push(name);
    server.send(`hello ${name}`);
    return new Response(null, { status: 101, webSocket: client, headers: { "sec-websocket-protocol": "chat" } });
  }

  override async webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): Promise<void> {
    if (typeof message !== "string") return socket.send(new Uint8Array(message).subarray(1));
    if (message === "kick") return socket.close(4001, "kicked");
    if (message === "count") return socket.send(`${this.ctx.getWebSockets().length} open`);
    if (message === "entered") return socket.send(`entered ${this.entered.join()}`);
    if (message === "check") {
      const verdict = (this.env as unknown as Env).PLAIN.getByName("judge").verdict();
      return void verdict.then((code) => socket.close(code));
    }
    if (message === "ban") socket.close(4001, "banned");
    if (message === "abort") {
      socket.send("kept");
      await this.ctx.storage.sync();
      socket.send("undone");
      this.ctx.abort();
    }
    if (message === "wait") await scheduler.wait(1000);
    const count = ((socket.deserializeAttachment() as Map<string, number>).get("count") ?? 0) + 1;
    socket.serializeAttachment(new Map([["count", count]]));
    await this.ctx.storage.put("last", message);
    const [text, tag = "all"] = message.split("@");
    for (const each of this.ctx.getWebSockets(tag)) each.send(`${this.ctx.getTags(socket)[0]} ${count} ${text}`);
    if (message === "throw") throw new Error("thrown");
  }

  override webSocketClose(socket: WebSocket, code: number, reason: string): void {
    this.ctx.storage.kv.put("inHandler", this.list());
    if (code !== 1006) socket.close(code, reason);
    for (const each of this.ctx.getWebSockets()) {
      if (each !== socket) each.send(`${this.ctx.getTags(socket)[0]} left ${code}`);
    }
  }
}

class PlainParty extends Server {
  static override options = { hibernate: true };

  override onStart(): void {
    void this.sql`CREATE TABLE IF NOT EXISTS lines (text TEXT)`;
  }

  override onConnect(connection: Connection<string>): void {
    connection.setState(connection.id.toUpperCase());
    connection.send(`hello ${connection.id}`);
  }

  override onMessage(connection: Connection<string>, message: string): void {
    const [line] = this.sql<{ rowid: number }>`INSERT INTO lines VALUES (${message}) RETURNING rowid`;
    this.broadcast(`${this.name} ${line?.rowid} ${connection.state} ${message}`, [connection.id]);
  }

  override onClose(connection: Connection): void {
    this.broadcast(`${connection.id} left`);
  }
}

export class Room extends replicate(PlainRoom) {}
export class Party extends replicate(PlainParty) {}

interface Env {
  readonly ROOM: DurableObjectNamespace<Room>;
  readonly PLAIN: DurableObjectNamespace<PlainRoom>;
  readonly PARTY: DurableObjectNamespace<Party>;
}

export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    const { pathname } = new URL(request.url);
    const [, room = "", action] = pathname.split("/");
    if (room.startsWith("plain")) {
      const plain = env.PLAIN.getByName(room);
      return action === "lists" ? Response.json(await plain.lists()) : await plain.fetch(request);
    }
    if (action === "lists" || action === "restore") {
      const object = replicas(env.ROOM).get(room, { timeoutMs: 30_000 });
      if (action === "restore") await object.$admin.restore(await object.$admin.export());
      return Response.json(await object.lists());
    }
    const routed = await routePartykitRequest(request, { PARTY: replicas(env.PARTY) } as never);
    return routed ?? (await replicas(env.ROOM).getByName(pathname.slice(1)).fetch(request));
  },
};
