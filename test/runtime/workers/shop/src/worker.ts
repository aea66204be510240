/** A ticket shop that combines the calls of the client over a binding. */

import { withMount } from "durable-raft";
import { connect, watchResponse } from "durable-raft/client";
import { rateLimit } from "durable-raft/hono";
import { Hono } from "hono";
import * as z from "zod/mini";

export { KeyValueNode, Raft } from "durable-raft";

const raft = connect();
const owners = raft.collection("seats/", z.string());
const orders = raft.collection("orders/", z.array(z.string()));
const flags = raft.collection("flags/", z.boolean());
const app = new Hono();

app.get("/seats", (c) => watchResponse(c.req.raw, owners));

// A real shop takes the buyer from its session.
app.use(
  "/buyers/:buyer/*",
  rateLimit({
    raft,
    name: (c) => `buyers/${c.req.param("buyer")}`,
    max: 10,
    windowMs: 60_000,
    sliding: true,
    onRefused: (c) => c.json({ error: "Too many attempts. Try again in a minute." }, 429),
  }),
);

// A buyer may repeat this request after any failure, and gets the same ticket.
app.put("/buyers/:buyer/seats/:seat", async (c) => {
  const { buyer, seat } = c.req.param();
  if (!/^[A-D][1-6]$/.test(seat)) return c.json({ error: "There is no such seat." }, 404);
  const isPaused = await flags.get("paused", { maxStalenessMs: 2000 });
  if (isPaused === true) return c.json({ error: "Sales are paused." }, 503);
  const error = await raft.transaction(async (tx) => {
    const owner = await owners.in(tx).get(seat);
    if (owner !== null) return owner === buyer ? null : "This seat is taken.";
    const bought = (await orders.in(tx).get(buyer)) ?? [];
    if (bought.length >= 2) return "You can buy at most two seats.";
    await owners.in(tx).put(seat, buyer);
    await orders.in(tx).put(buyer, [...bought, seat]);
    return null;
  });
  if (error !== null) return c.json({ error }, 409);
  const ticket = await raft.once(`tickets/${seat}`, () =>
    raft.withPermit("printer", { slots: 3, waitMs: 30_000 }, printTicket),
  );
  return c.json({ seat, ticket });
});

app.put("/buyers/:buyer/waitlist", async (c) => {
  const { buyer } = c.req.param();
  const waiting = await raft.update<string[]>("waitlist", (list = []) => [...new Set([...list, buyer])]);
  return c.json({ place: waiting.indexOf(buyer) + 1 });
});

/** Stands in for a slow service that accepts three calls at a time. */
async function printTicket(): Promise<string> {
  await scheduler.wait(100);
  return crypto.randomUUID().slice(0, 8).toUpperCase();
}

export default withMount(app, "/store");
