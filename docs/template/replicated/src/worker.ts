/** Notes that everybody sees at once: a class whose objects have a copy in three regions. */

import { type Connection, Replicated, replicas, scheduled, withMount } from "durable-raft";
import { consoleFiles } from "durable-raft/console";

interface Note extends Record<string, string | number> {
  readonly id: number;
  readonly text: string;
}

export class Notes extends Replicated {
  /** Methods that only read. */
  static override readonly reads = ["all"];

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL)");
  }

  add(text: string): void {
    if (text.trim() === "") throw new TypeError("Write something first.");
    this.sql.exec("INSERT INTO notes (text) VALUES (?)", text);
    this.send("notes", this.all());
  }

  remove(id: number): void {
    this.sql.exec("DELETE FROM notes WHERE id = ?", id);
    this.send("notes", this.all());
  }

  all(): Note[] {
    return this.sql.exec<Note>("SELECT id, text FROM notes ORDER BY id DESC").toArray();
  }

  /** What pages send. */
  protected override onMessage(_page: Connection, message: { add: string } | { remove: number }): void {
    if ("add" in message) this.add(message.add);
    else this.remove(message.remove);
  }
}

interface Env {
  readonly NOTES: DurableObjectNamespace<Notes>;
}

const worker = {
  async fetch(request: Request, env: Env): Promise<Response> {
    const notes = replicas(env.NOTES).get("everybody");
    const { pathname } = new URL(request.url);
    if (pathname === "/live") return await notes.connect(request, { topics: ["notes"], state: "all" });
    if (pathname === "/notes") return Response.json(await notes.all());
    return new Response("Not found", { status: 404 });
  },
  /** Backs up the objects that have changed. */
  scheduled,
};

/** The console and raftctl show, back up and restore the objects at this path. A deployment requires API_TOKEN there. */
export default withMount(worker, "/raft", { console: consoleFiles });
