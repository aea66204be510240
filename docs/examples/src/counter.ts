/** A counter for all who are there, which counts in each browser before the server has answered. */

import { type Connection, Replicated, replicas } from "durable-raft";
import type { Env } from "./env.ts";

export class Counter extends Replicated {
  static override readonly reads = ["value"];

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE counter (id INTEGER PRIMARY KEY, value INTEGER NOT NULL)");
    this.sql.exec("INSERT INTO counter VALUES (1, 0)");
  }

  protected override onMessage(_player: Connection, by: number): void {
    if (by !== 1 && by !== -1) throw new RangeError("One at a time.");
    this.sql.exec("UPDATE counter SET value = value + ?", by);
    this.send("value", this.value());
  }

  value(): number {
    return this.sql.exec<{ value: number }>("SELECT value FROM counter").toArray()[0]?.value ?? 0;
  }
}

export async function serveCounter(request: Request, env: Env): Promise<Response> {
  const counter = replicas(env.COUNTERS).get("all");
  return await counter.connect(request, { topics: ["value"], state: "value", present: true });
}
