/** A replicated object that notes the messages of its clients, and whose storage a test can fill. */

import { type Connection, Replicated, replicas } from "../../../src/index.ts";

export class Board extends Replicated {
  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE filling (text TEXT)");
  }

  protected override onMessage(_client: Connection, text: string): void {
    this.send("texts", text.trim());
  }

  fill(text: string): void {
    this.sql.exec("INSERT INTO filling VALUES (?)", text.trim());
  }

  clear(): void {
    this.sql.exec("DELETE FROM filling");
  }
}

export default {
  async fetch(request: Request, env: { readonly BOARDS: DurableObjectNamespace<Board> }): Promise<Response> {
    const board = replicas(env.BOARDS).get("board");
    if (request.method === "GET") return await board.connect(request, { topics: ["texts"] });
    const call = request.method === "POST" ? board.fill(await request.text()) : board.clear();
    return new Response(await call.then(() => "", String));
  },
};
