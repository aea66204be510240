/** A ticket shop that never sells a seat twice. */

import { connect, type Transaction } from "durable-raft/client";
import { rateLimit } from "durable-raft/hono";
import { Hono } from "hono";

export { KeyValueNode, Raft } from "durable-raft";

const seats = ["A", "B", "C", "D"].flatMap((row) => [1, 2, 3, 4, 5, 6].map((number) => `${row}${number}`));
const seatsPerBuyer = 2;

const raft = connect();
const app = new Hono();

app.get("/seats", async (c) => {
  const { entries } = await raft.list({ prefix: "seats/" });
  const buyers = new Map(entries.map((entry) => [entry.key, entry.text()]));
  return c.json(seats.map((seat) => ({ seat, buyer: buyers.get(`seats/${seat}`) ?? null })));
});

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
  if (!seats.includes(seat)) return c.json({ error: "There is no such seat." }, 404);
  const error = await raft.transaction((tx) => book(tx, buyer, seat));
  if (error !== null) return c.json({ error }, 409);
  const ticket = await raft.once(`tickets/${seat}`, {}, () =>
    raft.withPermit("printer", { slots: 3, waitMs: 30_000 }, printTicket),
  );
  return c.json({ seat, ticket });
});

app.put("/buyers/:buyer/waitlist", async (c) => {
  const { buyer } = c.req.param();
  const waiting = await raft.update<string[]>("waitlist", (list = []) => [...new Set([...list, buyer])]);
  return c.json({ place: waiting.indexOf(buyer) + 1 });
});

/** Returns null if the buyer has the seat afterwards, or else the reason. */
async function book(tx: Transaction, buyer: string, seat: string): Promise<string | null> {
  const owner = await tx.getText(`seats/${seat}`);
  if (owner !== null) return owner === buyer ? null : "This seat is taken.";
  const prefix = `orders/${encodeURIComponent(buyer)}/`;
  if ((await tx.list({ prefix })).length >= seatsPerBuyer) return `You can buy at most ${seatsPerBuyer} seats.`;
  await tx.put(`seats/${seat}`, buyer);
  await tx.put(prefix + seat, "");
  return null;
}

/** Stands in for a slow service that accepts three calls at a time. */
async function printTicket(): Promise<string> {
  await scheduler.wait(100);
  return crypto.randomUUID().slice(0, 8).toUpperCase();
}

export default app;
