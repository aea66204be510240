/** Tests the examples as their pages use them. */

import { env as given } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import type { Env } from "../../../docs/examples/src/env.ts";
import worker from "../../../docs/examples/src/worker.ts";
import { eventually } from "./test-group.ts";
import { TestSocket } from "./test-socket.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const env = given as unknown as Env;

afterEach(() => reset());

interface Frame {
  readonly type: string;
  readonly message?: unknown;
  readonly state?: unknown;
}

async function open(path: string): Promise<TestSocket> {
  const request = new Request(`http://example.com${path}`, { headers: { upgrade: "websocket" } });
  const { webSocket } = await worker.fetch(request, env);
  return new TestSocket(webSocket!);
}

/** Waits for a frame of this kind, and returns its content. */
async function next({ messages }: TestSocket, type: string): Promise<unknown> {
  return await eventually(type, async () => {
    const frames = messages.map((message) => JSON.parse(message) as Frame);
    const found = frames.findIndex((frame) => frame.type === type);
    if (found < 0) return null;
    messages.splice(found, 1);
    return frames[found]?.message ?? frames[found]?.state ?? {};
  });
}

test("the cart is the same in two tabs", async () => {
  const address = "/api/cart?customer=ada";
  const tab = await open(address);
  expect(await next(tab, "state")).toEqual({ items: [], total: 0 });
  const body = JSON.stringify({ sku: "kettle", by: 2 });
  await worker.fetch(new Request(`http://example.com${address}`, { method: "POST", body }), env);
  const content = { items: [{ sku: "kettle", count: 2 }], total: 78 };
  expect(await next(tab, "message")).toEqual(content);
  expect(await next(await open(address), "state")).toEqual(content);
});

test("the chat shows who is there and what they say", async () => {
  const ada = await open("/api/chat?name=Ada");
  expect(await next(ada, "joined")).toMatchObject([{ data: { name: "Ada" } }]);
  const grace = await open("/api/chat?name=Grace");
  expect(await next(ada, "joined")).toMatchObject([{ data: { name: "Grace" } }]);
  grace.send(JSON.stringify({ id: 1, message: "Hello" }));
  expect(await next(ada, "message")).toMatchObject({ name: "Grace", text: "Hello" });
  grace.close(1000);
  await next(ada, "left");
});

test("the counter counts for all players", async () => {
  const [one, other] = [await open("/api/counter"), await open("/api/counter")];
  // A player whose state comes after the click finds the count there, and gets no message.
  expect(await next(other, "state")).toBe(0);
  one.send(JSON.stringify({ id: 1, message: 1 }));
  expect(await next(other, "message")).toBe(1);
});

test("the limit allows ten requests at once", async () => {
  const request = (client: string): Promise<Response> =>
    worker.fetch(new Request(`http://example.com/api/limited?client=${client}`), env);
  const responses = await Promise.all(Array.from({ length: 15 }, () => request("ada")));
  const refused = responses.filter(({ status }) => status === 429);
  expect(refused.length).toBeGreaterThan(0);
  expect(responses.length - refused.length).toBeGreaterThanOrEqual(10);
  expect(refused[0]?.headers.get("retry-after")).toBe("1");
  expect((await request("grace")).status).toBe(200);
});
