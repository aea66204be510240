/** A plain object with a guard for its move, which writes at each start as a migrator may. */

import { DurableObject } from "cloudflare:workers";
import { guardMove, movedTo } from "../../../src/classes/transfer/moved-object.ts";

export const movingTables = "CREATE TABLE IF NOT EXISTS starts (at); CREATE TABLE IF NOT EXISTS notes (text)";

export class Moving extends DurableObject {
  private readonly exec: SqlStorage["exec"];

  constructor(ctx: DurableObjectState, env: Cloudflare.Env) {
    super(ctx, env);
    guardMove(ctx);
    this.exec = ctx.storage.sql.exec.bind(ctx.storage.sql);
    this.exec(movingTables);
    void ctx.blockConcurrencyWhile(async () => {
      await scheduler.wait(5);
      this.exec("INSERT INTO starts VALUES (1)");
    });
  }

  async describe(): Promise<{ starts: number; name: string | undefined; listed: number }> {
    const { storage } = this.ctx;
    const lists = [[...storage.kv.list()], await storage.list(), await storage.transaction((values) => values.list())];
    const listed = lists.flatMap((list) => [...list]).length;
    return { starts: this.exec("SELECT * FROM starts").toArray().length, name: movedTo(this.ctx), listed };
  }

  /** Returns the error of each way, or "written". */
  async writeInEachWay(): Promise<string[]> {
    const { storage } = this.ctx;
    const ways: (() => unknown)[] = [
      () => this.exec("INSERT INTO notes VALUES (1)"),
      () => storage.kv.put("a", 1),
      () => storage.kv.delete("a"),
      () => storage.put("a", 1),
      () => storage.put({ a: 1 }),
      () => storage.delete(["a"]),
      () => storage.transaction((values) => values.put("a", 1)),
    ];
    const outcomes: string[] = [];
    for (const way of ways) {
      try {
        await way();
        outcomes.push("written");
      } catch (error) {
        outcomes.push(String(error));
      }
    }
    return outcomes;
  }
}
