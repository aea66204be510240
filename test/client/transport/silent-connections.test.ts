/** Tests the client on Node over TLS, when its connections go silent and new ones work. */

import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createSecureServer, type Http2ServerRequest, type Http2ServerResponse } from "node:http2";
import { type AddressInfo, connect as dial, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { setTimeout as reallyLater } from "node:timers/promises";
import * as fc from "fast-check";
import { Agent, getGlobalDispatcher, MockAgent, setGlobalDispatcher } from "undici";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { connect, type RaftClient } from "../../../src/client/index.ts";
import { fetchWithServiceToken } from "../../../src/tools/cli/service-token.ts";
import { TestWorker } from "../../group/test-worker.ts";
import { createKeyPair, hasOpenssl } from "../../tools/cli/grpc/certificates.ts";

const [worker, realFetch] = [new TestWorker(), fetch];
let former = getGlobalDispatcher();
/** The store must not see the fake clock go back. */
let reachedMs = 0;

beforeEach(() => void (former = getGlobalDispatcher()));
afterEach(() => {
  setGlobalDispatcher(former);
  reachedMs = Math.max(reachedMs, Date.now());
  vi.useRealTimers().unstubAllGlobals();
});

/** Starts a TLS server in front of the store, behind a relay that can drop its connections as a NAT does. It has no watches. */
async function startFront() {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-silent-"));
  const authority = createKeyPair(folder, "ca");
  const own = createKeyPair(folder, "own", authority);
  const [ca, cert, key] = [authority.cert, own.cert, own.key].map((path) => readFileSync(path, "utf8"));
  rmSync(folder, { recursive: true });
  const serve = async (request: Http2ServerRequest, response: Http2ServerResponse): Promise<void> => {
    const headers = Object.entries(request.headers).filter(([name]) => /^(?:idem|x-|accept$)/.test(name));
    const body = request.method === "GET" ? null : await buffer(request);
    const init = { headers: Object.fromEntries(headers) as Record<string, string>, body };
    const got = request.url.includes("/watch")
      ? new Response("", { status: 404 })
      : await worker.send(request.method, request.url, init);
    // With this hint, the client keeps its idle connections for ten minutes.
    const hint = request.httpVersion === "1.1" ? { "keep-alive": "timeout=600" } : {};
    response.writeHead(got.status, { ...Object.fromEntries(got.headers), ...hint }).end(await got.text());
  };
  const server = createSecureServer(
    { cert, key, allowHTTP1: true },
    (request, response) => void serve(request, response),
  );
  const [pairs, swallowing] = [new Set<readonly [Socket, Socket]>(), new Set<Socket>()];
  const relay = createServer((outer) => {
    const inner = dial((server.address() as AddressInfo).port, "127.0.0.1");
    pairs.add([outer.on("error", () => {}), inner.on("error", () => {})]);
    outer.pipe(inner).pipe(outer);
  });
  await Promise.all([server, relay].map((one) => once(one.listen(0, "127.0.0.1"), "listening")));
  const agent = new Agent({ connect: { ca } });
  setGlobalDispatcher(agent);
  onTestFinished(async () => {
    await agent.destroy();
    for (const socket of [...pairs].flat()) socket.destroy();
    for (const one of [server, relay]) one.close();
  });
  let open = 0;
  vi.stubGlobal("WebSocket", undefined).stubGlobal("fetch", async (input: string, init: RequestInit) => {
    open += 1;
    try {
      const response = await realFetch(input, init);
      return new Response(await response.text(), response);
    } finally {
      open -= 1;
    }
  });
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"], now: Math.max(reachedMs, Date.now()) });
  return {
    url: `https://127.0.0.1:${(relay.address() as AddressInfo).port}`,
    freeze(): void {
      for (const [outer, inner] of pairs) {
        inner.unpipe();
        outer
          .unpipe()
          .on("data", () => swallowing.add(outer))
          .on("end", () => swallowing.delete(outer))
          .on("close", () => swallowing.delete(outer))
          .resume();
      }
    },
    /** Returns how long the work takes, by a clock that stands still while a request is on a working connection. */
    async timeOf(work: Promise<unknown>): Promise<number> {
      const [startMs, hasEnded] = [Date.now(), Promise.allSettled([work]).then(() => true)];
      while ((await Promise.race([hasEnded, reallyLater(1)])) !== true) {
        if (open === swallowing.size) vi.advanceTimersByTime(100);
      }
      await work;
      return Date.now() - startMs;
    },
  };
}

const writes = {
  increment: (raft, key) => raft.increment(key),
  patient: (raft, key) => raft.increment(key, 1, { timeoutMs: 120_000 }),
  hurried: (raft, key) => raft.increment(key, 1, { timeoutMs: 3000 }),
  update: (raft, key) => raft.update<number>(key, (count = 0) => count + 1),
  transaction: (raft, key) => raft.transaction((tx) => tx.increment(key)),
} satisfies Record<string, (raft: RaftClient, key: string) => Promise<unknown>>;

describe.skipIf(!hasOpenssl)("after its connections have gone silent", () => {
  test("the next write of the client or of raftctl succeeds within 6 s, and takes effect once", async () => {
    const front = await startFront();
    let scenes = 0;
    const write = fc.constantFrom(...(Object.keys(writes) as (keyof typeof writes)[]));
    const law = fc.property(write, fc.integer({ min: 1, max: 6 }), fc.boolean(), async (name, idle, isRaftctl) => {
      const raft = connect(front.url, isRaftctl ? { fetch: fetchWithServiceToken } : {});
      const key = `silent/${(scenes += 1)}`;
      await front.timeOf(Promise.all(Array.from({ length: idle }, () => raft.get(key))));
      front.freeze();
      expect(await front.timeOf(writes[name](raft, key))).toBeLessThan(6000);
      const count = raft.getJson(key);
      await front.timeOf(count);
      expect(await count).toBe(1);
    });
    await fc.assert(law, { seed: 1, numRuns: 12 });
  });

  test("a lock of 30 s is kept", async () => {
    const front = await startFront();
    const raft = connect(front.url);
    const work = async (): Promise<void> => {
      await Promise.all(Array.from({ length: 8 }, () => raft.get("a")));
      front.freeze();
      await new Promise((resolve) => setTimeout(resolve, 45_000));
    };
    expect(await front.timeOf(raft.withLock("job", { ttlMs: 30_000 }, work))).toBeGreaterThanOrEqual(45_000);
  });
});

test("a mock agent of the program gets the requests, with their bodies", async () => {
  const agent = new MockAgent();
  agent.disableNetConnect();
  setGlobalDispatcher(agent);
  agent
    .get("https://store.test")
    .intercept({ method: "POST", path: /\/v1\/get/, body: '{"keys":["a"]}' })
    .reply(200, { revision: 1, items: [null] });
  expect(await connect("https://store.test", { attempts: 1 }).get("a")).toBeNull();
});
