/** Tests how requests take the memory of the Worker, wait for it and give it back. */

import { gzipSync } from "node:zlib";
import { afterEach, expect, test, vi } from "vitest";
import { decompress } from "../../../../src/store/http/body/decompress.ts";
import { gather, readBody } from "../../../../src/store/http/body/body.ts";
import { memoryOf, RequestMemory } from "../../../../src/store/http/body/request-memory.ts";
import { maxOpenRequests } from "../../../../src/support/memory/memory.ts";
import { useBudget } from "../../../harness/use-budget.ts";
import { failure, TestClient } from "../client.ts";
import { patience } from "../../../harness/patience.ts";

afterEach(() => void vi.useRealTimers());

const large = "x".repeat(100_000);

test("a large body gets 429 if no memory becomes free, and a short one never waits", async () => {
  const budget = useBudget(1_000_000);
  const client = new TestClient();
  const other = budget.share("bodies");
  other.hold(500_000, Number.POSITIVE_INFINITY);
  const refused = await client.put("/v1/kv/a?timeout=20ms", large);
  expect(await failure(refused)).toEqual({ status: 429, code: "overloaded", ambiguous: false });
  expect((await client.put("/v1/kv/b", "short")).status).toBe(201);
  const waiting = client.put("/v1/kv/a", large);
  await vi.waitFor(() => expect(other.isWanted).toBe(true), patience);
  other.release();
  expect([(await waiting).status, budget.usedBytes("bodies")]).toEqual([201, 0]);
});

const getLine = '{"get":{"key":"a"}}\n';
const nestedTxn = `{"txn":{"then":[${Array.from({ length: 100 }, () => '{"txn":{}}').join(",")}]}}`;

test.each([
  ["batch", getLine.repeat(100), getLine.repeat(10)],
  ["txn", `{"then":[${Array.from({ length: 5 }, () => nestedTxn).join(",")}]}`, `{"then":[${getLine}]}`],
])("a short body of %s with many operations needs memory, too", async (path, many, few) => {
  const budget = useBudget(1_000_000);
  const client = new TestClient();
  budget.share("bodies").hold(500_000, Number.POSITIVE_INFINITY);
  const refused = await client.send("POST", `/v1/${path}?timeout=20ms`, { body: many });
  expect(await failure(refused)).toEqual({ status: 429, code: "overloaded", ambiguous: false });
  expect((await client.send("POST", `/v1/${path}`, { body: few })).status).toBe(200);
});

test.each([
  ["PUT", "kv/a", "x".repeat(2000), "x"],
  ["POST", "txn", `{"then":[${Array.from({ length: 40 }, () => getLine).join()}]}`, `{"then":[${getLine}]}`],
])("short bodies of %s %s share a limit of their own, which tiny ones pass", async (method, path, body, tiny) => {
  const budget = useBudget(1_000_000);
  const client = new TestClient();
  const others = budget.share("shortBodies");
  others.hold(200_000, Number.POSITIVE_INFINITY);
  const refused = await client.send(method, `/v1/${path}?timeout=20ms`, { body });
  expect(await failure(refused)).toEqual({ status: 429, code: "overloaded", ambiguous: false });
  expect((await client.send(method, `/v1/${path}`, { body: tiny })).ok).toBe(true);
  others.release();
  budget.share("bodies").hold(500_000, Number.POSITIVE_INFINITY);
  expect([(await client.send(method, `/v1/${path}`, { body })).ok, budget.usedBytes("shortBodies")]).toEqual([true, 0]);
});

test.each([
  ["GET", "/v1/kv", {}],
  ["POST", "/v3/kv/range", { body: '{"key":"YQ=="}', headers: { "content-length": "14" } }],
])("%s %s gets 429 while too many requests are open, until these lapse", async (method, path, sent) => {
  const [{ requests }, client] = [useBudget(), new TestClient()];
  const status = async (): Promise<number> => (await client.send(method, path, sent)).status;
  for (let count = 1; count < maxOpenRequests; count += 1) requests.enter();
  expect([await status(), await status()]).toEqual([200, 200]);
  requests.enter();
  expect(await status()).toBe(429);
  vi.setSystemTime(Date.now() + 60_000);
  expect(requests.enter()).not.toBeNull();
});

test.each(["copy", "move"])("a %s of a prefix takes the memory of a page before it reads", async (path) => {
  const [budget, client] = [useBudget(), new TestClient()];
  await client.put("/v1/kv/a1", "x");
  const others = budget.share("bodies");
  others.hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  const body = '{"prefix":"a","to":"b"}';
  const refused = await client.send("POST", `/v1/${path}?timeout=20ms`, { body });
  expect(await failure(refused)).toEqual({ status: 429, code: "overloaded", ambiguous: false });
  others.release();
  expect([(await client.send("POST", `/v1/${path}`, { body })).status, budget.usedBytes("bodies")]).toEqual([200, 0]);
});

test.each(["txn", "batch", "import", "v3/kv/put", "v3/lease/keepalive"])(
  "a refused body of %s gives its memory back",
  async (path) => {
    const budget = useBudget();
    const response = await new TestClient().send("POST", `/v1/groups/default/${path}`, { body: `{"key":"${large}` });
    await response.text();
    expect([response.ok, budget.usedBytes("bodies"), budget.usedBytes("imports")]).toEqual([false, 0, 0]);
  },
);

test("a client that stops sending loses its memory, but only when another request needs it", async () => {
  vi.useFakeTimers();
  const budget = useBudget(1_000_000);
  const body = new ReadableStream({ start: (controller) => controller.enqueue(new Uint8Array(60_000)) });
  const request = new Request("http://localhost", { method: "PUT", body, duplex: "half" } as RequestInit);
  const ended = vi.fn(() => memoryOf(request).releaseBody());
  readBody(request).catch(ended);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(ended).not.toHaveBeenCalled();
  const taken = budget.share("bodies").take(400_000, 1000);
  await vi.advanceTimersByTimeAsync(1000);
  expect(await taken).toBe(true);
  expect(ended).toHaveBeenCalledWith(expect.objectContaining({ code: "overloaded" }));
});

test("an answer counts until its client has read it, or has stopped reading while others wait", async () => {
  vi.useFakeTimers();
  const budget = useBudget(1_000_000);
  const respond = (): Response => {
    const [memory, share] = [new RequestMemory(), budget.share("responses")];
    share.hold(3 * large.length);
    memory.holdAnswer(share);
    return memory.respond(new Response(large), false);
  };
  const [read, unread] = [respond(), respond()];
  expect(await read.text()).toBe(large);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(budget.usedBytes("responses")).toBe(large.length);
  const taken = budget.share("responses").take(450_000, 1000);
  await vi.advanceTimersByTimeAsync(1000);
  expect(await taken).toBe(true);
  await expect(unread.text()).rejects.toMatchObject({ code: "overloaded" });
});

test("a stream gives back the memory of its first answer, however often it has an event", async () => {
  vi.useFakeTimers();
  const budget = useBudget(1_000_000);
  const [memory, share] = [new RequestMemory(), budget.share("responses")];
  share.hold(3 * large.length);
  memory.holdAnswer(share);
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    await new Promise((resolve) => setTimeout(resolve, 300));
    controller.enqueue(new Uint8Array(10));
  };
  void memory.respond(new Response(new ReadableStream({ pull })), false).body?.pipeTo(new WritableStream());
  await vi.advanceTimersByTimeAsync(1000);
  expect(budget.usedBytes("responses")).toBe(large.length);
  await vi.advanceTimersByTimeAsync(5000);
  expect(budget.usedBytes("responses")).toBe(0);
});

test.each([
  ["elections/e/campaign?wait=60s", large],
  ["v3/election/campaign", JSON.stringify({ name: btoa("e"), value: btoa(large) })],
])("a candidate that waits in %s keeps no other body waiting", async (path, body) => {
  const budget = useBudget(1_000_000);
  const client = new TestClient();
  const campaign = (): Promise<Response> => client.send("POST", `/v1/groups/default/${path}`, { body });
  expect((await campaign()).ok).toBe(true);
  void campaign();
  await vi.waitFor(() => expect(budget.usedBytes("waiters")).toBeGreaterThan(0), patience);
  expect((await client.put("/v1/kv/a", large + large)).status).toBe(201);
});

test("a compressed body is read no faster than its text is taken", async () => {
  const compressed = gzipSync(new Uint8Array(32_000_000));
  let readBytes = 0;
  function* input(): Generator<Uint8Array> {
    for (; readBytes < compressed.length; readBytes += 1000) yield compressed.subarray(readBytes, readBytes + 1000);
  }
  const text = decompress(input(), "gzip");
  await text.next();
  await new Promise((resolve) => setTimeout(resolve, 20));
  expect(readBytes).toBeLessThan(compressed.length / 2);
  await text.return();
});

test("an observer of a large value counts until it leaves, and one that does not fit gets 429", async () => {
  const budget = useBudget(1_000_000);
  const client = new TestClient();
  await client.send("POST", "/v1/elections/e/campaign", { body: large });
  const first = await client.get("/v1/elections/e/observe");
  // A client that does not read is broken off when another request waits for its memory.
  const reader = first.body!.getReader();
  for (let bytes = 0; bytes < large.length;) bytes += ((await reader.read()).value as Uint8Array).length;
  const second = await client.get("/v1/elections/e/observe");
  expect([first.status, second.status]).toEqual([200, 429]);
  await reader.cancel();
  await vi.waitFor(() => expect(budget.usedBytes("retained")).toBe(0), patience);
});

test("the long request of an etcd stream counts until the stream ends, and one that does not fit gets 429", async () => {
  const budget = useBudget(1_000_000);
  const client = new TestClient();
  const post = (path: string, body: object) => client.send("POST", `/v3/${path}`, { body: JSON.stringify(body) });
  await post("lease/grant", { ID: 7, TTL: 60 });
  await post("election/campaign", { name: "ZQ==", lease: 7 });
  const observe = (padding: string) => post("election/observe", { name: "ZQ==", padding });
  const responses = [await observe(large), await observe(large), await observe("")];
  expect(responses.map(({ status }) => status)).toEqual([200, 429, 200]);
  expect((await post("lease/keepalive", { ID: 7, padding: large })).status).toBe(429);
  for (const { body } of responses) await body!.cancel();
  await vi.waitFor(() => expect(budget.usedBytes("retained")).toBe(0), patience);
});

test("the memory of an export counts until its response has been read", async () => {
  const budget = useBudget();
  const memory = Object.assign(new RequestMemory(), { use: "exports" });
  await memory.reserve(1000);
  const response = memory.respond(new Response(large), false);
  expect(budget.usedBytes("exports")).toBe(1000);
  await response.text();
  expect(budget.usedBytes("exports")).toBe(0);
});

test("a body that arrives byte by byte is not kept as one object for each", async () => {
  const bytes = Uint8Array.from({ length: 1000 }, (_, at) => at % 251);
  async function* drops(): AsyncGenerator<Uint8Array> {
    const first = bytes.slice(0, 1);
    yield first;
    for (let at = 1; at < bytes.length; at += 1) yield bytes.slice(at, at + 1);
    // It shows in the result if the chunk is still held.
    first.fill(255);
  }
  expect(await gather(drops(), { maxBytes: 1000, message: "" })).toEqual(bytes);
});
