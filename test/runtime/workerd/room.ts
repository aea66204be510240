/** A replicated class with connections: a chat room. */

import type { Connection } from "../../../src/classes/sockets/presence.ts";
import { Replicated } from "../../../src/classes/replicated.ts";
import type { Replica } from "../../../src/classes/caller/replicas.ts";

interface User {
  readonly name: string;
}

export class Room extends Replicated {
  static override readonly reads = ["lines", "names"];

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE lines (id INTEGER PRIMARY KEY, text TEXT NOT NULL)");
  }

  protected override onMessage({ data }: Connection<User>, text: string): number {
    return this.say(`${data.name}: ${text}`);
  }

  protected override async onRequest(request: Request, self: Replica<Room>): Promise<Response> {
    if (request.url.endsWith("/again")) {
      return await self.fetch(request.url.slice(0, -"/again".length), request);
    }
    if (request.url.endsWith("/missing")) throw new Error(`No page for visit ${await self.say("visit")}.`);
    return Response.json({ path: new URL(request.url).pathname, said: await self.say(await request.text()) });
  }

  say(text: string): number {
    if (text.endsWith("!")) throw new RangeError("Do not shout.");
    this.sql.exec("INSERT INTO lines (text) VALUES (?)", text);
    this.send("lines", text);
    return this.lines().length;
  }

  /** The node below has methods of these names, too. */
  join(name: string): string {
    return this.start(name);
  }

  start(name: string): string {
    return `Welcome, ${name}`;
  }

  /** Sends, and then throws. */
  fail(): void {
    this.send("lines", "never");
    throw new Error("failed");
  }

  lines(): string[] {
    return this.sql
      .exec<{ text: string }>("SELECT text FROM lines ORDER BY id")
      .toArray()
      .map(({ text }) => text);
  }

  names(): string[] {
    return (this.connected("lines") as Connection<User>[]).map(({ data }) => data.name).toSorted();
  }
}
