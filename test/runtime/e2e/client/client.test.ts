/** Tests the client in each runtime that this machine has, and while nodes crash. */

import { build } from "esbuild";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { findBrowser, launchBrowser } from "../../../harness/browser.ts";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";
import { connect, type RaftClient } from "../../../../src/client/index.ts";
import { transcript, useClient } from "../../../harness/client-scenario.ts";
import { projectPath } from "../../../harness/source-tree.ts";

let cluster: LocalCluster;

beforeAll(async () => {
  const services = { STORE: { worker: "durable-raft" } };
  const entry = "test/runtime/workers/client-consumer.ts";
  cluster = await startTestCluster({
    entry: "test/runtime/workers/worker.ts",
    companions: [{ name: "client", entry, services, compatibilityDate: "2026-10-01" }],
  });
});

afterAll(() => cluster.stop());

/** With `fetch` of its own a client has no WebSocket. */
const plainFetch = (input: string, init: RequestInit): Promise<Response> => fetch(input, init);

describe("the client does the same", () => {
  test.each([
    ["in Node", "node", {}],
    ["in Node, over one WebSocket", "node-stream", { stream: true }],
    ["in Node without WebSockets", "node-plain", { fetch: plainFetch }],
    ["in Node without WebSockets, though asked for one", "node-plain-stream", { fetch: plainFetch, stream: true }],
  ] as const)("%s", async (_, scope, options) => {
    expect(await useClient(connect({ url: cluster.url, ...options }), scope)).toEqual(transcript);
  });

  test.each(["worker", "worker-stream"])("in a Worker, over a service binding (%s)", async (scope) => {
    const query = new URLSearchParams({ scope, ...(scope.endsWith("stream") && { stream: "true" }) });
    const response = await fetch(new URL(`/scenario?${query.toString()}`, await cluster.addressOf("client")));
    expect(await response.json()).toEqual(transcript);
  });

  test.skipIf(findBrowser() === undefined)("in a browser", async () => {
    const { outputFiles } = await build({
      absWorkingDir: projectPath,
      stdin: {
        contents: `
          import { connect } from "./src/client/index.ts";
          import { useClient } from "./test/harness/client-scenario.ts";
          export const run = async () => [
            await useClient(connect({ url: location.origin }), "browser"),
            await useClient(connect({ url: location.origin, stream: true }), "browser-stream"),
          ];`,
        resolveDir: projectPath,
      },
      bundle: true,
      format: "iife",
      globalName: "scenario",
      write: false,
    });
    const script = `${outputFiles[0]?.text ?? ""};scenario.run()`;
    const browser = await launchBrowser();
    try {
      const page = await browser.newPage();
      await page.goto(new URL("/healthz", cluster.url).href);
      expect(await page.evaluate(script)).toEqual([transcript, transcript]);
    } finally {
      await browser.close();
    }
  });
});

async function crash(node: string): Promise<void> {
  const object = await cluster.object(node);
  await object.fetch("https://node.internal/test/crash").catch(() => {});
}

/** Crashes the leader again and again until the work is done. */
async function whileLeadersCrash<Result>(raft: RaftClient, work: Promise<Result>): Promise<Result> {
  const end = new AbortController();
  const done = work.finally(() => end.abort());
  const crashes = async (): Promise<void> => {
    for (let round = 0; round < 4 && !end.signal.aborted; round += 1) {
      await new Promise((resolve) => setTimeout(resolve, 300));
      const response = await fetch(new URL("/v1/cluster", cluster.url));
      const { leader } = await response.json<{ readonly leader: string | null }>();
      await crash(leader ?? "n1");
      // A client sees the crash before the next one.
      await raft.get("any");
    }
  };
  const [result] = await Promise.all([done, crashes()]);
  return result;
}

describe("while leaders crash", () => {
  test.each([
    ["requests", false],
    ["one WebSocket", true],
  ])("each write takes effect once, and a watch reports it once, with %s", async (_, stream) => {
    const raft = connect({ url: cluster.url, stream, timeoutMs: 30_000 });
    const key = `crashes/${String(stream)}`;
    const watch = await raft.watch({ key });
    const writers = Array.from({ length: 8 }, async () => {
      const values: bigint[] = [];
      for (let write = 0; write < 60; write += 1) {
        values.push((await raft.increment(key)).value);
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
      return values;
    });
    const values = (await whileLeadersCrash(raft, Promise.all(writers))).flat();
    const sorted = values.toSorted((one, other) => Number(one - other));
    const expected = Array.from({ length: 480 }, (_one, at) => BigInt(at + 1));
    expect(sorted).toEqual(expected);
    const seen: bigint[] = [];
    while (seen.length < expected.length) {
      const message = await watch.next();
      if (message?.type !== "changes") throw new Error("the watch has ended");
      seen.push(...message.changes.map(({ entry }) => BigInt(new TextDecoder().decode(entry.value ?? undefined))));
    }
    expect(seen).toEqual(expected);
    watch.close();
    raft.close();
  });

  test("a lock has one holder, with a greater token each time", async () => {
    const raft = connect({ url: cluster.url, timeoutMs: 30_000 });
    const log: string[] = [];
    let last = 0;
    const holders = Array.from({ length: 6 }, (_, name) =>
      raft.withLock("crashes", async ({ token }) => {
        log.push(`${name} in`);
        expect(token).toBeGreaterThan(last);
        last = token;
        await new Promise((resolve) => setTimeout(resolve, 200));
        log.push(`${name} out`);
      }),
    );
    await whileLeadersCrash(raft, Promise.all(holders));
    expect(log.length).toBe(12);
    for (let at = 0; at < log.length; at += 2) expect(log[at + 1]).toBe(log[at]?.replace("in", "out"));
  });
});
