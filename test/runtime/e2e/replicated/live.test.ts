/** Tests the browser side of replicated objects while the nodes that serve it crash. */

import type { Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { withCalmTiming } from "../../../../src/tools/local/calm-timing.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { live, type LiveConnection, LiveError } from "../../../../src/classes/live/index.ts";
import { patience } from "../patience.ts";

let miniflare: Miniflare;
let url: URL;

beforeAll(async () => {
  const { compatibilityDate, compatibilityFlags } = readDeployment();
  const worker = {
    name: "examples",
    entry: "test/runtime/workers/crashing-counter.ts",
    compatibilityDate,
    compatibilityFlags,
    objects: { COUNTERS: "CrashingCounter" },
    variables: withCalmTiming({ ...readDeployment().variables, RAFT_PROFILE: "laptop" }),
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

/** Sends the messages without waiting for their answers. Crashes the nodes in turn, each time a further seventh has arrived. */
async function sendWhileNodesCrash(
  sender: LiveConnection,
  messages: readonly unknown[],
  seen: unknown[],
): Promise<void> {
  const share = Math.ceil(messages.length / 7);
  const answers: Promise<unknown>[] = [];
  for (let crashes = 0; answers.length < messages.length; crashes += 1) {
    const sent = answers.length;
    answers.push(...messages.slice(sent, sent + share).map((message) => sender.send(message)));
    await expect.poll(() => seen.length, { ...patience, interval: 1 }).toBeGreaterThan(sent);
    // workerd sometimes closes the connection of the request that causes the crash. Its response has no content.
    if (crashes < 6) await fetch(new URL(`/crash?node=n${(crashes % 3) + 1}`, url)).catch(() => undefined);
  }
  await Promise.all(answers);
  await expect.poll(() => seen.length, patience).toBe(messages.length);
}

test("calls take effect once, and messages arrive once and in order, while nodes crash", async () => {
  const seen: number[] = [];
  const losses: boolean[] = [];
  const watcher = await watch(seen);
  const sender = live(url, { onStatus: (isConnected) => void losses.push(!isConnected) });
  await sendWhileNodesCrash(sender, Array.from({ length: 200 }).fill(1), seen);
  expect(seen).toEqual(Array.from({ length: 200 }, (_, place) => place + 1));
  expect(losses).toContain(true);
  watcher.close();
  sender.close();
});

test("a client's messages keep their order while nodes crash", async () => {
  const seen: string[] = [];
  const watcher = await watch(seen);
  const sender = live(url);
  const texts = Array.from({ length: 400 }, (_, place) => `message ${place}`);
  await sendWhileNodesCrash(sender, texts, seen);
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
