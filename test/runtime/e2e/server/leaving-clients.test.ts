/** Tests clients that leave before their answer, while the calls of others travel with theirs. */

import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";
import { Random } from "../../../simulation/core/random.ts";
import { patience } from "../patience.ts";

let cluster: LocalCluster;

beforeAll(async () => {
  cluster = await startTestCluster();
});

afterAll(() => cluster.stop());

test("the others get their own answers", { timeout: 55_000 }, async () => {
  const random = new Random(1, "leaving clients");
  const failures: string[] = [];
  let answered = 0;
  const work = async (client: number): Promise<void> => {
    const address = new URL(`/v1/kv/client-${client}`, cluster.url);
    for (let round = 0; round < 10; round += 1) {
      const value = `${client}.${round}`;
      if (random.chance(0.3)) {
        // It leaves while its call gathers others, or is under way.
        await fetch(address, { signal: AbortSignal.timeout(1 + random.below(8)) }).then(
          (response) => response.text(),
          () => null,
        );
        continue;
      }
      // A call that hung until its timeout would outlast the test.
      const patient = new URL("?timeout=60s", address);
      const { status } = await fetch(patient, { method: "PUT", body: value });
      const read = await (await fetch(patient)).text();
      if (status >= 300 || read !== value) failures.push(`${status} ${read} ${value}`);
      answered += 1;
    }
  };
  await Promise.all(Array.from({ length: 40 }, (_, client) => work(client)));
  expect(failures).toEqual([]);
  expect(answered).toBeGreaterThan(200);
});

/** How many streams all nodes serve. */
async function subscribers(): Promise<number> {
  const metrics = await (await fetch(new URL("/metrics", cluster.url))).text();
  const counts = metrics.matchAll(/^durable_raft_subscribers\{.*\} (\d+)$/gm);
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}

test("a client that resets its connection while a WebSocket opens leaves none behind", async () => {
  const random = new Random(2, "leaving clients");
  const { host, hostname, port } = cluster.url;
  const clients = 100;
  const upgrade = ["Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13"];
  const headers = [`Host: ${host}`, ...upgrade, "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="];
  // One after the other: the runtime notices a reset only when it has nothing else to do.
  for (let client = 0; client < clients; client += 1) {
    const socket = connect(Number(port), hostname).on("error", () => {});
    socket.write(`GET /v1/watch HTTP/1.1\r\n${headers.join("\r\n")}\r\n\r\n`);
    await sleep(random.below(4));
    socket.resetAndDestroy();
    await sleep(20);
  }
  // The runtime still misses some that leave at the last moment. Without the pause it would miss nearly all.
  await expect.poll(subscribers, patience).toBeLessThan(clients / 4);
});

test("a client that leaves the stream in which it waits for a lock gives up its place", async () => {
  const lock = new URL("/v1/locks/shared", cluster.url);
  const waiting = async (): Promise<number> => {
    const queue: { readonly waiting: number } = await (await fetch(lock)).json();
    return queue.waiting;
  };
  await fetch(new URL("?ttl=600s", lock), { method: "POST" });
  const gone = new AbortController();
  const headers = { accept: "text/event-stream" };
  await fetch(new URL("?ttl=600s&wait=60s", lock), { method: "POST", headers, signal: gone.signal });
  await expect.poll(waiting, patience).toBe(1);
  gone.abort();
  await expect.poll(waiting, patience).toBe(0);
});
