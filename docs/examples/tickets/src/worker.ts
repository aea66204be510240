/** A ticket shop: a replicated object for each event, and the store for flags and rate limits. */

import { replicas, withMount } from "durable-raft";
import { connect } from "durable-raft/client";
import { ipName, rateLimit } from "durable-raft/hono";
import { Hono } from "hono";
import * as z from "zod/mini";
import type { BoxOffice } from "./box-office.ts";
import { charge } from "./provider.ts";

export { KeyValueNode, Raft } from "durable-raft";
export { BoxOffice } from "./box-office.ts";

const events = new Set(["quartet", "trio"]);
const purchase = z.object({
  seat: z.string().check(z.regex(/^[A-D][1-6]$/)),
  // A real shop takes the buyer from its session.
  buyer: z.string().check(z.minLength(1), z.maxLength(40)),
  // The provider's token for the card, never its number.
  card: z.string().check(z.maxLength(100)),
});

const raft = connect();
const closed = raft.collection("closed/", z.boolean());
const app = new Hono<{ Bindings: { readonly BOX_OFFICE: DurableObjectNamespace<BoxOffice> } }>();

// Any other name would create an object.
app.use("/events/:event/*", async (c, next) =>
  events.has(c.req.param("event")) ? await next() : c.json({ error: "There is no such event." }, 404),
);

app.get("/events/:event/live", (c) =>
  replicas(c.env.BOX_OFFICE)
    .get(c.req.param("event"))
    .connect(c.req.raw, { topics: ["orders"], state: "orders" }),
);

app.post(
  "/events/:event/orders",
  rateLimit({
    raft,
    name: (c) => `orders/${ipName(c.req.header("cf-connecting-ip"))}`,
    max: 10,
    windowMs: 60_000,
    onRefused: (c) => c.json({ error: "Too many attempts. Try again in a minute." }, 429),
  }),
  async (c) => {
    const event = c.req.param("event");
    const { data } = purchase.safeParse(await c.req.json().catch(() => null));
    if (data === undefined) return c.json({ error: "An order needs a seat, a name and a card." }, 400);
    const isClosed = await closed.get(event, { maxStalenessMs: 2000 });
    if (isClosed === true) return c.json({ error: "Sales are closed." }, 403);
    const result = await replicas(c.env.BOX_OFFICE).get(event).buy(data.seat, data.buyer, data.card);
    return c.json(result, "error" in result ? 409 : 202);
  },
);

app.post("/provider/charges", (c) => charge(c.req.raw));

// A call that has timed out may still take effect. Repeating an order is safe.
app.onError((error, c) => {
  // oxlint-disable-next-line no-console -- The log of the Worker keeps the cause.
  console.error(error);
  return c.json({ error: "The shop is busy. It is safe to try again." }, 503);
});

export default withMount(app, "/store");
