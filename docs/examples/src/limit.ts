/** A rate limit that all regions share: one object for each client. */

import { Replicated, replicas } from "durable-raft";
import type { Env } from "./env.ts";

/** Ten requests at once, and then one a second. */
const burst = 10;
const refillMs = 1000;

type Bucket = { tokens: number; at: number };

export class Limit extends Replicated {
  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE bucket (id INTEGER PRIMARY KEY, tokens REAL NOT NULL, at INTEGER NOT NULL)");
  }

  /** Returns 0 if the request is allowed, or the milliseconds until the next one is. */
  take(): number {
    const now = Date.now();
    const [bucket = { tokens: burst, at: now }] = this.sql.exec<Bucket>("SELECT tokens, at FROM bucket").toArray();
    const tokens = Math.min(burst, bucket.tokens + (now - bucket.at) / refillMs);
    if (tokens < 1) return Math.ceil((1 - tokens) * refillMs);
    this.sql.exec("INSERT OR REPLACE INTO bucket VALUES (1, ?, ?)", tokens - 1, now);
    return 0;
  }
}

export async function serveLimited(request: Request, env: Env): Promise<Response> {
  // In an API, this is the client's key.
  const client = new URL(request.url).searchParams.get("client") ?? "guest";
  const waitMs = await replicas(env.LIMITS).get(client).take();
  if (waitMs === 0) return new Response("Hello!");
  return new Response("Too many requests", {
    status: 429,
    headers: { "retry-after": String(Math.ceil(waitMs / 1000)) },
  });
}
