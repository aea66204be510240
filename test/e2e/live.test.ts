/** Tests the browser side of replicated objects while the nodes that serve it crash. */

import type { Miniflare } from "miniflare";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { WebSocket } from "undici";
import { readDeployment } from "../../scripts/lib/deployment.ts";
import { startWorkers } from "../../src/local/local-worker.ts";
import { live, type LiveConnection, LiveError } from "../../src/live/index.ts";

let miniflare: Miniflare;
let url: URL;

beforeAll(async () => {
  // Node 20 has none.
  Object.assign(globalThis, { WebSocket });
  const { compatibilityDate, compatibilityFlags } = readDeployment();
  const worker = {
    name: "examples",
    entry: "test/support/crashing-counter.ts",
    compatibilityDate,
    compatibilityFlags,
    objects: { COUNTERS: "CrashingCounter" },
    variables: { RAFT_PROFILE: "laptop" },
  };
  miniflare = await startWorkers([worker]);
  url = new URL("/api/counter", await miniflare.unsafeGetDirectURL("examples"));
});

afterAll(() => miniflare.dispose());

/** Waits for the state, because a client gets only the messages that follow it. */
function watch(seen: unknown[]): Promise<LiveConnection> {
  return new Promise((resolve) => {
    const watcher = live(url, {
      onState: () => resolve(watcher),
      onMessage: (message) => void seen.push(message),
    });
  });
}

/** Crashes the nodes one after the other. */
async function crashNodes(): Promise<void> {
  for (let count = 0; count < 6; count += 1) {
    await sleep(700);
    await fetch(new URL(`/crash?node=n${(count % 3) + 1}`, url));
  }
}

test("calls take effect once, and messages arrive once and in order, while nodes crash", async () => {
  const seen: number[] = [];
  const losses: boolean[] = [];
  const watcher = await watch(seen);
  const sender = live(url, { onStatus: (isConnected) => void losses.push(!isConnected) });
  const crashes = crashNodes();
  const answers = [];
  for (let count = 0; count < 200; count += 1) {
    answers.push(sender.send(1));
    await sleep(20);
  }
  await Promise.all(answers);
  await crashes;
  await expect.poll(() => seen.length, { timeout: 20_000 }).toBe(200);
  expect(seen).toEqual(Array.from({ length: 200 }, (_, place) => place + 1));
  expect(losses).toContain(true);
  watcher.close();
  sender.close();
});

test("a client's messages keep their order while nodes crash", async () => {
  const seen: string[] = [];
  const watcher = await watch(seen);
  const sender = live(url);
  const crashes = crashNodes();
  const texts = Array.from({ length: 400 }, (_, place) => `message ${place}`);
  const answers = [];
  for (const text of texts) {
    answers.push(sender.send(text));
    await sleep(10);
  }
  await Promise.all(answers);
  await crashes;
  await expect.poll(() => seen.length, { timeout: 20_000 }).toBe(texts.length);
  expect(seen).toEqual(texts);
  watcher.close();
  sender.close();
});

test("an error of the method reaches the sender", async () => {
  const counter = live(url);
  const answer = counter.send(7);
  await expect(answer).rejects.toBeInstanceOf(LiveError);
  await expect(answer).rejects.toMatchObject({ name: "RangeError", message: "One at a time." });
  counter.close();
  await expect(counter.send(1)).rejects.toThrow("closed");
});
