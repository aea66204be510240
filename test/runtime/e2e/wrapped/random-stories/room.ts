/** An ordinary Durable Object that keeps a journal of its events, with the sockets that it saw in each. */

import { DurableObject } from "cloudflare:workers";
import type { Code } from "./race.ts";
import { Racer } from "./racer.ts";
import type { Action, Exchange } from "./story.ts";

export interface Stored {
  readonly journal: readonly string[];
  readonly values: readonly (readonly [string, number | object])[];
  /** The rows of the tables that races use. */
  readonly tables: Readonly<Record<string, readonly (number | null)[]>>;
  readonly alarm: number | null;
}

export interface RoomState extends Stored {
  readonly sockets: readonly { readonly name: string; readonly sent: number }[];
}

/** The outcome of each alarm's latest run, by its label. A call that asked the object would construct it before the alarm does. */
export const alarmRuns = new Map<string, "failed" | "done">();

/** How far each piece of waiting code is, by its label. The test sets `released`. */
export const waits = new Map<string, "waiting" | "released" | "resumed">();

const pollMs = 20;

export class Room extends DurableObject {
  /** A signal that nothing keeps may never fire. */
  private readonly signals = new Map<string, AbortSignal>();
  private abandonedLabel: string | undefined;
  private pages = 0;

  constructor(ctx: DurableObjectState, env: Cloudflare.Env) {
    super(ctx, env);
    ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair("ping", "pong"));
    void ctx.blockConcurrencyWhile(() => this.checkAlarm("the constructor"));
  }

  override fetch(request: Request): Response | Promise<Response> {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/upload") return this.upload(request, searchParams.get("body") as Exchange["body"]);
    if (pathname === "/slow") return this.readLater(searchParams.get("label") ?? "").then(() => new Response("late"));
    const { 0: client, 1: server } = new WebSocketPair();
    this.ctx.acceptWebSocket(server, searchParams.getAll("tag"));
    this.note(`${this.nameOf(server)} joined`);
    this.send(server, "welcome");
    return new Response(null, { status: 101, webSocket: client });
  }

  override async webSocketMessage(socket: WebSocket, message: string): Promise<void> {
    await this.act(JSON.parse(message) as Action);
    this.send(socket, "done");
  }

  override webSocketClose(socket: WebSocket, code: number, reason: string, wasClean: boolean): void {
    this.note(`${this.nameOf(socket)} left with ${code} "${reason}", ${wasClean ? "clean" : "unclean"}`);
    if (code !== 1006) socket.close(code, reason);
    this.broadcast(`${this.nameOf(socket)} left`);
  }

  override webSocketError(socket: WebSocket): void {
    this.note(`${this.nameOf(socket)} failed`);
  }

  override async alarm(): Promise<void> {
    const { storage } = this.ctx;
    if (storage.kv.get("abandoned") === true) return await this.giveUpAlarm();
    const due = storage.kv.get<{ label: string; failsOnce: boolean }>("due");
    // An alarm runs at least once, so a restart can repeat it.
    if (due === undefined) return;
    alarmRuns.set(due.label, due.failsOnce ? "failed" : "done");
    if (due.failsOnce) {
      storage.kv.put("due", { ...due, failsOnce: false });
      throw new Error("The alarm fails once.");
    }
    storage.kv.delete("due");
    this.write(`the alarm ran, and getAlarm() was ${await storage.getAlarm()}`);
  }

  async ringIn(delayMs: number, label: string, failsOnce: boolean): Promise<void> {
    this.ctx.storage.kv.delete("abandoned");
    this.ctx.storage.kv.put("due", { label, failsOnce });
    await this.ctx.storage.setAlarm(Date.now() + delayMs);
  }

  async abandonAlarm(label: string): Promise<void> {
    this.ctx.storage.kv.put("abandoned", true);
    this.abandonedLabel = label;
    await this.ctx.storage.setAlarm(Date.now() + 1);
  }

  race(code: Code): Promise<string[]> {
    return new Racer(this.ctx).race(code);
  }

  hasPinged(name: string): boolean[] {
    return this.ctx.getWebSockets(name).map((socket) => this.ctx.getWebSocketAutoResponseTimestamp(socket) !== null);
  }

  /** Changes only a field, so no entry of the log records the call. */
  nextPage(length: number): { page: number; text: string } {
    return { page: (this.pages += 1), text: "x".repeat(length) };
  }

  identity(): string {
    return this.ctx.id.toString();
  }

  /** Writes nothing while all is well, so it does not matter when or how often an instance starts. */
  async checkAlarm(place: string): Promise<void> {
    const { storage } = this.ctx;
    if (storage.kv.get("due") !== undefined && (await storage.getAlarm()) === null) this.write(`${place} saw no alarm`);
  }

  /** Writes in a listener, which the runtime calls without an async context. It does so at the first poll after its release. */
  listen(label: string, polls = 1): void {
    const signal = AbortSignal.timeout(polls * pollMs);
    this.signals.set(label, signal);
    signal.addEventListener("abort", () => {
      if (waits.get(label) !== "released") return this.listen(label);
      waits.set(label, "resumed");
      this.write(`the listener ${label.split("/").at(-1)} ran`);
    });
  }

  async readLater(label: string): Promise<unknown> {
    waits.set(label, "waiting");
    while (waits.get(label) !== "released") await scheduler.wait(pollMs);
    waits.set(label, "resumed");
    return this.ctx.storage.kv.get("board");
  }

  async act(action: Action): Promise<void> {
    const { storage } = this.ctx;
    this.note(action.kind);
    switch (action.kind) {
      case "put":
        return await storage.put(action.key, action.value);
      case "broadcast":
        return this.broadcast(action.text, action.tag);
      case "setAlarm":
        return await storage.setAlarm(action.timeMs);
      case "deleteAlarm":
        return await storage.deleteAlarm();
      case "deleteAll":
        return await storage.deleteAll();
      case "throw":
        await this.act(action.after);
        throw new Error("thrown");
      case "abort":
        await this.act(action.after);
        await storage.sync();
        this.write("a write that the abort undoes");
        return this.ctx.abort("aborted");
    }
  }

  kick(name: string): void {
    this.ctx.getWebSockets(name)[0]?.close(4001, "kicked");
    this.note(`${name} was kicked`);
  }

  async state(): Promise<RoomState> {
    const { storage } = this.ctx;
    const alarm = await storage.getAlarm();
    return {
      alarm,
      tables: { teams: this.column("teams"), players: this.column("players") },
      journal: Array.from(this.sql().exec<{ line: string }>("SELECT line FROM journal"), ({ line }) => line),
      values: [...storage.kv.list<number | object>()],
      sockets: this.ctx.getWebSockets().map((socket) => ({ name: this.nameOf(socket), sent: sentTo(socket) })),
    };
  }

  protected write(line: string): void {
    this.sql().exec("INSERT INTO journal VALUES (?)", line);
  }

  /** Every other time it aborts in its first turn. */
  private async giveUpAlarm(): Promise<void> {
    const label = this.abandonedLabel;
    if (label === undefined) return this.write("an abandoned alarm was retried");
    if (/[02468]$/.test(label)) await this.ctx.storage.sync();
    alarmRuns.set(label, "failed");
    this.ctx.abort("abandoned", { retryAlarm: false });
  }

  private column(table: string): (number | null)[] {
    const { sql } = this.ctx.storage;
    if (sql.exec("SELECT 1 FROM sqlite_schema WHERE name = ?", table).toArray().length === 0) return [];
    return Array.from(sql.exec(`SELECT * FROM ${table}`).raw<[number | null]>(), ([value]) => value);
  }

  /** R2 takes only a body whose length is known. */
  private async upload(request: Request, body: Exchange["body"]): Promise<Response> {
    const { FILES } = this.env as unknown as { readonly FILES: R2Bucket };
    const stored = await FILES.put(crypto.randomUUID(), request.body);
    this.note(`an upload of ${request.headers.get("content-length")} bytes has stored ${stored?.size}`);
    const text = new Blob([`${stored?.size} bytes`]);
    if (body === "bytes") return new Response(await text.arrayBuffer());
    if (body === "buffers") return new Response(streamWith(await text.arrayBuffer()));
    const zipped = await new Response(text.stream().pipeThrough(new CompressionStream("gzip"))).arrayBuffer();
    return new Response(zipped, { headers: { "content-encoding": "gzip" }, encodeBody: "manual" });
  }

  private note(event: string): void {
    const list = (tag?: string): string[] =>
      this.ctx.getWebSockets(tag).map((socket) => `${this.nameOf(socket)}:${socket.readyState}`);
    this.write(`${event}; all [${list().join()}]; red [${list("red").join()}]`);
  }

  /** `deleteAll` drops the table. */
  private sql(): SqlStorage {
    this.ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS journal (line TEXT)");
    return this.ctx.storage.sql;
  }

  private broadcast(text: string, tag?: string): void {
    for (const socket of this.ctx.getWebSockets(tag)) if (socket.readyState === WebSocket.OPEN) this.send(socket, text);
  }

  /** The count shows the test whether messages are still on their way. */
  private send(socket: WebSocket, text: string): void {
    socket.serializeAttachment(sentTo(socket) + 1);
    socket.send(text);
  }

  private nameOf(socket: WebSocket): string {
    return this.ctx.getTags(socket)[0] ?? "";
  }
}

function streamWith(chunk: ArrayBuffer): ReadableStream {
  const start = (controller: ReadableStreamDefaultController): void => {
    controller.enqueue(chunk);
    controller.close();
  };
  return new ReadableStream({ start });
}

function sentTo(socket: WebSocket): number {
  return (socket.deserializeAttachment() as number | null) ?? 0;
}
