/** Passes values to and from a plain object and its wrapped twin. */

// The stubs are `Loose`.
// oxlint-disable typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access, typescript/no-unsafe-return

import { DurableObject } from "cloudflare:workers";
import { replicas, replicate } from "../../../../../src/index.ts";
import type { Loose } from "../twins/desk.ts";
import { build, type Sample, show } from "./samples.ts";

export class Plain extends DurableObject {
  private readonly events: string[] = [];

  give(sample: Sample): unknown {
    return build(sample);
  }

  take(value: unknown): Promise<unknown> {
    return show(value);
  }

  fail(sample: Sample): never {
    throw build(sample);
  }

  override async fetch(request: Request): Promise<Response> {
    if (!request.headers.has("upgrade")) return this.fail(await request.json());
    const { 0: client, 1: server } = new WebSocketPair();
    if (request.url.endsWith("handlers")) this.ctx.acceptWebSocket(server);
    else {
      server.accept();
      server.addEventListener("message", ({ data }) => this.webSocketMessage(server, data as ArrayBuffer));
      server.addEventListener("close", ({ code }) => this.webSocketClose(server, code));
    }
    return new Response(null, { status: 101, webSocket: client });
  }

  override webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): void {
    this.events.push(message.constructor.name);
    if (typeof message !== "string") return socket.send(new Uint8Array(1));
    try {
      socket.close(4000, "x".repeat(124));
    } catch (error) {
      socket.close(4001, (error as Error).name);
    }
  }

  override webSocketClose(socket: WebSocket, code: number): void {
    if (code !== 4002) return;
    this.events.push(`state ${socket.readyState}`);
    if (socket.readyState !== WebSocket.CLOSED) socket.close(code);
  }

  lease(sample: Sample): object {
    return Object.assign(build(sample) as object, { [Symbol.dispose]: () => this.events.push("released") });
  }

  note(event: string): string[] {
    return event === "" ? this.events : [String(this.events.push(event))];
  }

  size(rowBytes: number): number {
    const { sql } = this.ctx.storage;
    sql.exec("CREATE TABLE notes (name TEXT PRIMARY KEY, body) WITHOUT ROWID");
    for (let at = 0; at < 300; at += 1) sql.exec("INSERT INTO notes VALUES (?, ?)", at, "x".repeat(rowBytes));
    return sql.databaseSize;
  }

  /** Its end waits for another call. */
  tail(): ReadableStream {
    const pull = async (controller: ReadableByteStreamController): Promise<void> => {
      while (this.events.length === 0) await scheduler.wait(5);
      controller.enqueue(new Uint8Array(3_000_000));
      controller.close();
    };
    return new ReadableStream({ type: "bytes", pull });
  }
}
export class Wrapped extends replicate(Plain) {}

async function eventsOf(stub: Loose, count: number): Promise<unknown> {
  for (let left = 500; left > 0 && (await stub.note("")).length < count; left -= 1) await scheduler.wait(10);
  return await stub.note("");
}

const ways: Record<string, (stub: Loose, sample: Sample) => Promise<unknown>> = {
  result: async (stub, sample) => await show(await stub.give(sample)),
  argument: (stub, sample) => stub.take(build(sample)),
  thrown: (stub, sample) => stub.fail(sample).catch(show),
  fetch: (stub, sample) => stub.fetch("http://object/", { method: "POST", body: JSON.stringify(sample) }).catch(show),
  async disposer(stub, sample) {
    const lease = await stub.lease(sample);
    await stub.note("held");
    lease[Symbol.dispose]();
    lease[Symbol.dispose]();
    return [await show(lease), await eventsOf(stub, 2)];
  },
  async socket(stub, [api]) {
    const exchange = async (act: (socket: WebSocket) => void, type: "message" | "close"): Promise<Loose> => {
      const { webSocket } = await stub.fetch(`http://object/${api}`, { headers: { upgrade: "websocket" } });
      webSocket.accept();
      const event = new Promise((resolve) => void webSocket.addEventListener(type, resolve));
      act(webSocket as WebSocket);
      return await Promise.race([event, scheduler.wait(5000).then(() => ({ code: "no reply" }))]);
    };
    const { data } = await exchange((socket) => socket.send(new Uint8Array(1)), "message");
    const { code, reason } = await exchange((socket) => socket.send("close with a long reason"), "close");
    const reply = await exchange((socket) => socket.close(4002), "close");
    return [data.constructor.name, code, reason, reply.code, await eventsOf(stub, 3)];
  },
  size: (stub, [rowBytes]) => stub.size(Number(rowBytes)),
  async tail(stub) {
    const stream = await stub.tail();
    await stub.note("go");
    return (await new Response(stream as ReadableStream).bytes()).length;
  },
};

// oxlint-disable-next-line import/no-default-export
export default {
  async fetch(request: Request, env: Loose): Promise<Response> {
    const { way, sample, name } = await request.json<{ way: string; sample: Sample; name: string }>();
    const tell = (stub: unknown): unknown =>
      ways[way]!(stub, sample).catch((error: unknown) => ({ failed: String(error) }));
    return Response.json([await tell(env.plain.getByName(name)), await tell(replicas(env.wrapped).getByName(name))]);
  },
};
