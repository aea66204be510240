/** Tests what stands between the client and the store: sign-in pages, other servers, and runtimes that cache. */

import { describe, expect, test } from "vitest";
import { connect, type Fetch, key, type RaftClient } from "../../../src/client/index.ts";

const place = { token: 1 };
const work = async (): Promise<void> => {};
const calls: Readonly<Record<string, (raft: RaftClient) => Promise<unknown>>> = {
  get: (raft) => raft.get("a"),
  list: (raft) => raft.list(),
  history: (raft) => raft.history("a"),
  put: (raft) => raft.put("a", "1"),
  revert: (raft) => raft.revert("a", 1),
  txn: (raft) => raft.txn({ success: [key("a").get()] }),
  batch: (raft) => raft.batch([key("a").put("1")]),
  watch: (raft) => raft.watch({ all: true }),
  openSession: (raft) => raft.openSession(),
  grantLease: (raft) => raft.grantLease(1000),
  keepAlive: (raft) => raft.keepAlive("1"),
  timeToLive: (raft) => raft.timeToLive("1"),
  revokeLease: (raft) => raft.revokeLease("1"),
  lock: (raft) => raft.lock("l"),
  "lock with a wait": (raft) => raft.lock("l", { waitMs: 1000 }),
  renewLock: (raft) => raft.renewLock("l", place),
  unlock: (raft) => raft.unlock("l", place),
  lockHolder: (raft) => raft.lockHolder("l"),
  withLock: (raft) => raft.withLock("l", work),
  proclaim: (raft) => raft.proclaim("l", place, "v"),
  observe: async (raft) => await (await raft.observe("l")).next(),
};

describe.each([
  ["a sign-in page", 200, "<!doctype html>\n\n<h1>Sign in</h1>"],
  ["an empty object", 200, "{}"],
  ["null", 200, "null"],
  ["the JSON of another API", 200, '{"items":[{"name":"a"}],"cursor":null,"revision":1,"error":{}}'],
  ["the events of another API", 200, 'event: hello\ndata: {"a":1}\n\n'],
  ["the error of another API", 403, '{"error":{"code":"precondition_failed"}}'],
])("%s is an unexpected response", (_, status, body) => {
  const raft = connect({ fetch: async () => new Response(body, { status }) });
  test.each(Object.entries(calls))("for %s", async (_name, call) => {
    await expect(call(raft)).rejects.toMatchObject({ name: "RaftError", code: "unexpected_response" });
  });
});

test("only a write is ambiguous then", async () => {
  const raft = connect({ fetch: async () => new Response("") });
  await expect(raft.put("a", "1")).rejects.toMatchObject({ code: "unexpected_response", ambiguous: true });
  await expect(raft.get("a")).rejects.toMatchObject({ code: "unexpected_response", ambiguous: false });
});

test.each([
  ["stays silent", () => new ReadableStream()],
  ["ends at once", () => ""],
])("a watch whose stream %s fails after its time", async (_, body) => {
  const fetch: Fetch = async () => new Response(body(), { headers: { "content-type": "text/event-stream" } });
  const raft = connect({ fetch, timeoutMs: 50 });
  await expect(raft.watch({ all: true })).rejects.toMatchObject({ code: "timeout" });
  await expect(calls["observe"]?.(raft)).rejects.toMatchObject({ code: "timeout" });
});

test("no request may be cached, except reads of keys for a client that asks for it", async () => {
  const cachedCalls = async (options: { readonly cache?: "force-cache" }): Promise<string[]> => {
    const cached: string[] = [];
    for (const [name, call] of Object.entries(calls)) {
      const fetch: Fetch = async (_, { cache }) => {
        if (cache !== "no-store") cached.push(name);
        return new Response("", { status: 400 });
      };
      await expect(call(connect({ fetch, ...options }))).rejects.toThrow("status 400");
    }
    return cached;
  };
  expect(await cachedCalls({})).toEqual([]);
  expect(await cachedCalls({ cache: "force-cache" })).toEqual(["get", "list", "history"]);
});

test("the error with which Next.js ends a prerendering reaches it", async () => {
  const error = Object.assign(new Error("Dynamic server usage"), { digest: "DYNAMIC_SERVER_USAGE" });
  await expect(connect({ fetch: () => Promise.reject(error) }).get("a")).rejects.toBe(error);
});
