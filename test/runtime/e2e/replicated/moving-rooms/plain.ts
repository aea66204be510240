/** A Worker with partyserver rooms, which knows nothing of replication. */

import { type Connection, routePartykitRequest, Server } from "partyserver";

export interface RoomState {
  readonly id: string;
  readonly name: string;
  readonly messages: readonly string[];
  readonly count: number | undefined;
  readonly alarmMs: number | null;
}

/** Its rows are keyed by its id, and nothing keeps it from storing a message twice. */
export class Room extends Server {
  static override options = { hibernate: true };

  override onStart(): void {
    this.ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS messages (room TEXT, text TEXT)");
  }

  override async onMessage(_sender: Connection, text: string): Promise<void> {
    await this.add(text);
  }

  override async onRequest(request: Request): Promise<Response> {
    if (request.method === "GET") return Response.json(await this.describe());
    await this.add(await request.text());
    return new Response("stored");
  }

  private async add(text: string): Promise<void> {
    const { id, storage } = this.ctx;
    const count = (storage.kv.get<number>("count") ?? 0) + 1;
    storage.sql.exec("INSERT INTO messages VALUES (?, ?)", id.toString(), text);
    storage.kv.put("count", count);
    if (count === 1) await storage.setAlarm(Date.now() + 86_400_000);
    this.broadcast(text);
  }

  private async describe(): Promise<RoomState> {
    const [id, { storage }] = [this.ctx.id.toString(), this.ctx];
    const rows = this.sql<{ text: string }>`SELECT text FROM messages WHERE room = ${id} ORDER BY rowid`;
    const messages = rows.map(({ text }) => text);
    return { id, name: this.name, messages, count: storage.kv.get("count"), alarmMs: await storage.getAlarm() };
  }
}

// oxlint-disable-next-line import/no-default-export
export default {
  fetch: async (request, env) => (await routePartykitRequest(request, env)) ?? new Response(null, { status: 404 }),
} satisfies ExportedHandler<Cloudflare.Env>;
