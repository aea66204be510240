/** A plain class with its movable and replicated forms, and the faults that a test can give one object. */

import { DurableObject } from "cloudflare:workers";
import { movable, replicas, replicate, Replicated } from "../../../src/index.ts";

interface Conditions {
  vars?: object;
  isDown?: boolean;
  /** Takes each command or query of the plain object, as text, with the function that sends it. */
  intercept?: (body: string, send: () => Promise<Response>, ctx: DurableObjectState) => Promise<Response>;
}

/** By the id of the plain object. */
export const conditions = new Map<string, Conditions>();

export class Notes extends DurableObject<object> {
  constructor(ctx: DurableObjectState, env: object) {
    super(ctx, env);
    void ctx.blockConcurrencyWhile(async () => {
      await ctx.storage.get("count");
      ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS notes (text TEXT)");
    });
  }

  async add(text: string, afterMs = 0): Promise<void> {
    if (afterMs > 0) await scheduler.wait(afterMs);
    this.ctx.storage.sql.exec("INSERT INTO notes VALUES (?)", text);
  }

  async addTo(name: string, text: string): Promise<void> {
    const { NOTES, OLD_NOTES } = this.env as Record<"NOTES" | "OLD_NOTES", DurableObjectNamespace<WrappedNotes>>;
    await replicas(NOTES, this.env).movingFrom(OLD_NOTES).get(name).add(text);
    await this.add(`sent ${text}`);
  }

  list(): string[] {
    return textsIn(this.ctx);
  }

  put(key: string): string[] {
    this.ctx.storage.kv.put(key, true);
    return Array.from(this.ctx.storage.kv.list(), ([found]) => found);
  }

  get size(): number {
    return this.list().length;
  }

  async describe(): Promise<{ id: string; name: string | undefined; alarmMs: number | null }> {
    return { id: String(this.ctx.id), name: this.ctx.id.name, alarmMs: await this.ctx.storage.getAlarm() };
  }

  ringIn(delayMs: number): Promise<void> {
    return this.ctx.storage.setAlarm(Date.now() + delayMs);
  }

  erase(): Promise<void> {
    return this.ctx.storage.deleteAll();
  }

  override alarm(): Promise<void> {
    return this.add("rang");
  }

  override async fetch(request: Request): Promise<Response> {
    if (request.method === "POST") return Response.json(await this.add(await request.text()).then(() => this.list()));
    if (request.url.endsWith("events")) {
      const body = new ReadableStream({ start: (stream) => stream.enqueue(new Uint8Array(1)) });
      return new Response(body, { headers: { "content-type": "text/event-stream" } });
    }
    const { 0: webSocket, 1: server } = new WebSocketPair();
    if (request.url.endsWith("hibernating")) this.ctx.acceptWebSocket(server);
    else {
      server.accept();
      server.addEventListener("message", ({ data }) => void this.webSocketMessage(server, data as string));
    }
    return new Response(null, { status: 101, webSocket });
  }

  override async webSocketMessage(socket: WebSocket, text: string): Promise<void> {
    await this.add(text);
    if (socket.readyState === WebSocket.OPEN) socket.send(text);
  }
}

export function textsIn({ storage }: DurableObjectState): string[] {
  return Array.from(storage.sql.exec<{ text: string }>("SELECT text FROM notes"), ({ text }) => text);
}

export class WrappedNotes extends replicate(Notes) {}

export class PortedNotes extends Replicated {
  static override readonly reads = ["list"];

  override onCreate(): void {
    this.ctx.storage.sql.exec("CREATE TABLE notes (text TEXT)");
    this.add("seed");
  }

  add(text: string): void {
    this.ctx.storage.sql.exec("INSERT INTO notes VALUES (?)", text);
  }

  identity(): unknown {
    return [String(this.ctx.id), this.ctx.id.name];
  }

  addTomorrow(): void {
    this.schedule(86_400_000, "add", "late");
  }

  list(): string[] {
    return textsIn(this.ctx);
  }

  alarmMs(): Promise<number | null> {
    return this.ctx.storage.getAlarm();
  }

  override alarm(): Promise<void> {
    return Promise.resolve(this.add("rang"));
  }

  override onRequest(): Response {
    return Response.json(this.list());
  }
}

export class OldNotes extends movable(Notes, { to: "NOTES" }) {
  constructor(ctx: DurableObjectState, env: { NOTES: DurableObjectNamespace }) {
    const { vars, isDown, intercept } = conditions.get(String(ctx.id)) ?? {};
    if (isDown === true) throw new Error("The region is down.");
    const getByName = (name: string): object => ({
      fetch: async (url: string, init: RequestInit) => {
        const body = await new Request(url, init).text();
        // A test can send it again later, when the signal of this object has ended.
        return await intercept?.(body, () => env.NOTES.getByName(name).fetch(url, { ...init, signal: null }), ctx);
      },
    });
    const members = { getByName, idFromName: (name: string) => env.NOTES.idFromName(name) };
    const faulty = intercept && {
      NOTES: new Proxy(env.NOTES, { get: (_, key): unknown => Reflect.get(members, key) }),
    };
    super(ctx, { ...env, ...faulty, ...vars });
  }
}
