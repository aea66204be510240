/** A Worker with a replicated class and no key-value store, for the console's tests. */

import { Replicated, replicas, withMount } from "../../../src/index.ts";

export class Room extends Replicated {
  static override readonly reads = ["messages"];

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE messages (id INTEGER PRIMARY KEY, text TEXT NOT NULL)");
  }

  say(text: string): void {
    this.sql.exec("INSERT INTO messages (text) VALUES (?)", text);
  }

  messages(): string[] {
    return Array.from(this.sql.exec<{ text: string }>("SELECT text FROM messages ORDER BY id"), ({ text }) => text);
  }
}

const worker = {
  async fetch(request: Request, env: { readonly ROOM: DurableObjectNamespace<Room> }): Promise<Response> {
    const name = new URL(request.url).searchParams.get("room");
    if (name === null) return new Response("Not found", { status: 404 });
    const room = replicas(env.ROOM).get(name);
    if (request.method === "POST") await room.say(await request.text());
    return Response.json(await room.messages());
  },
};

export default withMount(worker, "/raft");
