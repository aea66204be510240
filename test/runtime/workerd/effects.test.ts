/** Tests what replicated objects do outside of themselves and later, in the real runtime. */

import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test, vi } from "vitest";
import { replicas } from "../../../src/classes/caller/replicas.ts";
import type { Cart } from "./cart.ts";
import type { Shop } from "./shop.ts";
import { patience } from "../../harness/patience.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { CART, SHOP } = env as unknown as {
  readonly CART: DurableObjectNamespace<Cart>;
  readonly SHOP: DurableObjectNamespace<Shop>;
};

afterEach(async () => {
  vi.restoreAllMocks();
  await reset();
});

const eventsOf = (name: string): Promise<string[]> => replicas(SHOP).get(name).events();

test("a call of another replicated object takes effect there, and its result comes back", async () => {
  const shop = replicas(SHOP).get("s1");
  await shop.order("c1", "book", 2);
  await shop.order("c1", "brick", 1000);
  const expected = ["ordered book", "ordered brick", "total 2", "RangeError: The cart is full."];
  await expect.poll(async () => (await eventsOf("s1")).toSorted(), patience).toEqual(expected.toSorted());
  expect(await replicas(CART).get("c1").total()).toBe(2);
});

test("a request is made with one key until it works, and other hosts are refused in the call", async () => {
  const keys: (string | null)[] = [];
  vi.spyOn(globalThis, "fetch").mockImplementation(async (input, init) => {
    const request = new Request(input, init);
    keys.push(request.headers.get("idempotency-key"));
    const body = `${request.method} ${request.url} ${await request.text()}`;
    return keys.length < 3 ? new Response("busy", { status: 503 }) : new Response(body, { status: 201 });
  });
  const shop = replicas(SHOP).get("s2");
  await shop.pay("https://pay.example.com/charges");
  await expect.poll(() => eventsOf("s2"), patience).toEqual(["201 POST https://pay.example.com/charges 5 EUR"]);
  expect(keys).toHaveLength(3);
  expect(new Set(keys).size).toBe(1);
  await expect(shop.pay("https://other.example.com/")).rejects.toThrow("add it to RAFT_EFFECT_HOSTS");
  expect(keys).toHaveLength(3);
});

test("a scheduled method and an effect outlive their leader", async () => {
  const answered = Promise.withResolvers<Response>();
  let calls = 0;
  vi.spyOn(globalThis, "fetch").mockImplementation(() => {
    calls += 1;
    return calls === 1 ? answered.promise : Promise.resolve(new Response("thanks"));
  });
  const shop = replicas(SHOP).get("s3");
  await shop.remind(3000, "wake up");
  await shop.pay("https://pay.example.com/charges");
  await vi.waitFor(() => expect(calls).toBe(1), patience);
  await runInDurableObject(SHOP.getByName("s3/n1"), (_, state) => state.abort("lost")).catch(() => undefined);
  await runInDurableObject(SHOP.getByName("s3/n2"), (_, state) => state.abort("lost")).catch(() => undefined);
  await expect.poll(async () => (await eventsOf("s3")).toSorted(), patience).toEqual(["200 thanks", "wake up"]);
  answered.resolve(new Response("late"));
  await shop.note("end");
  expect((await eventsOf("s3")).toSorted()).toEqual(["200 thanks", "end", "wake up"]);
});
