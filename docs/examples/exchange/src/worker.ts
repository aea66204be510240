/** An exchange with a state machine for each symbol, and with its listings and rate limits in the store. */

import { ApiError, raftGroup, withCron, withMount } from "durable-raft";
import { connect } from "durable-raft/client";
import { consoleFiles } from "durable-raft/console";
import { Hono } from "hono";
import * as z from "zod/mini";
import type { Order } from "./book.ts";

export { KeyValueNode, Raft } from "durable-raft";
export { BookNode } from "./book.ts";

const raft = connect();
const amount = z.int().check(z.positive());
// A real exchange takes the trader from its session.
const orderSchema = z.object({ trader: z.string(), side: z.enum(["buy", "sell"]), price: amount, quantity: amount });
const json = { "Content-Type": "application/json" };
const app = new Hono<{ Bindings: { BOOK: DurableObjectNamespace } }>();

// Each name would otherwise create a group.
app.use("/books/:symbol", async (c, next) => {
  const listing = await raft.get(`listings/${c.req.param("symbol")}`, { maxStalenessMs: 2000 });
  return listing === null ? c.json({ error: "This symbol is not listed." }, 404) : await next();
});

app.get("/books/:symbol", async (c) => {
  const book = raftGroup(c.env.BOOK, c.req.param("symbol"), { ctx: c.executionCtx });
  return c.body(await book.query(), 200, json);
});

app.post("/books/:symbol", async (c) => {
  const parsed = orderSchema.safeParse(await c.req.json().catch(() => undefined));
  if (!parsed.success) return c.json({ error: z.prettifyError(parsed.error) }, 400);
  const order: Order = parsed.data;
  const { allowed } = await raft.limit(`traders/${order.trader}`, { max: 600, windowMs: 60_000 });
  if (!allowed) return c.json({ error: "Too many orders. Try again in a minute." }, 429);
  // With this header, a trader may repeat the request after any failure.
  const given = c.req.header("Idempotency-Key");
  const key = given === undefined ? null : JSON.stringify([order.trader, given]);
  const book = raftGroup(c.env.BOOK, c.req.param("symbol"), { ctx: c.executionCtx });
  return c.body(await book.propose(JSON.stringify(order), { key }), 200, json);
});

app.onError((error, c) => {
  if (!(error instanceof ApiError)) throw error;
  const status = error.code === "idempotency_key_reused" ? 409 : 503;
  return c.json({ error: error.code, ambiguous: error.ambiguous }, status);
});

export default withMount(withCron(app, "0 * * * *"), "/store", { console: consoleFiles });
