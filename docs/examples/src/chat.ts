/** A chat room that knows who is there. */

import { type Connection, Replicated, replicas } from "durable-raft";
import type { Env } from "./env.ts";

interface User {
  readonly name: string;
}

interface Line extends Record<string, string | number> {
  readonly id: number;
  readonly name: string;
  readonly text: string;
  readonly at: number;
}

export class ChatRoom extends Replicated {
  static override readonly reads = ["recent"];

  protected override onCreate(): void {
    this.sql.exec(
      "CREATE TABLE lines (id INTEGER PRIMARY KEY, name TEXT NOT NULL, text TEXT NOT NULL, at INTEGER NOT NULL)",
    );
  }

  protected override onMessage({ data: { name } }: Connection<User>, text: string): void {
    const line = text.trim().slice(0, 1000);
    if (line === "") throw new TypeError("Write something first.");
    this.sql.exec("INSERT INTO lines (name, text, at) VALUES (?, ?, ?)", name, line, Date.now());
    this.send("lines", this.last(1)[0]);
  }

  recent(): Line[] {
    return this.last(50);
  }

  private last(count: number): Line[] {
    return this.sql.exec<Line>("SELECT * FROM lines ORDER BY id DESC LIMIT ?", count).toArray().toReversed();
  }
}

export async function serveChat(request: Request, env: Env): Promise<Response> {
  const parameters = new URL(request.url).searchParams;
  // In a real chat, the name belongs to who has signed in.
  const data: User = { name: parameters.get("name")?.slice(0, 30) ?? "Somebody" };
  const room = replicas(env.ROOMS).get(parameters.get("room") ?? "lobby");
  return await room.connect(request, { topics: ["lines"], state: "recent", data, present: { name: data.name } });
}
