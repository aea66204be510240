/** Concurrent HTTP clients that share a list of work and retry safely. */

import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "undici";
import type { Pair } from "./data-set.ts";

export interface Acknowledgement {
  readonly pair: Pair;
  /** The revision of the write. */
  readonly revision: number;
  /** The time of the response, on `performance`'s clock. */
  readonly atMs: number;
  /** The number of attempts until success. */
  readonly attempts: number;
}

/** The time limit of a request with all its attempts. */
const patienceMs = 30_000;
const pauseMs = 20;

/** Runs `work` on each item with `concurrency` clients, each with one connection. */
export async function withClients<Item>(
  origin: string,
  concurrency: number,
  items: readonly Item[],
  work: (client: Client, item: Item) => Promise<void>,
): Promise<void> {
  const queue = items.values();
  await Promise.all(
    Array.from({ length: concurrency }, async () => {
      const client = new Client(origin);
      for (const item of queue) await work(client, item);
      await client.close();
    }),
  );
}

/** Retries a write until it is acknowledged. Throws if it is refused or the time is over. */
export async function put(client: Client, pair: Pair): Promise<Acknowledgement> {
  const headers = { "content-type": "application/json", "idempotency-key": `smoke ${pair.key}` };
  const deadlineMs = performance.now() + patienceMs;
  for (let attempts = 1; ; attempts += 1) {
    const answer = await attempt(client, pair, headers);
    if (answer.revision !== undefined) {
      return { pair, revision: answer.revision, atMs: performance.now(), attempts };
    }
    if (performance.now() > deadlineMs) throw new Error(`PUT ${pair.key} was not acknowledged: ${answer.reason}`);
    await sleep(pauseMs);
  }
}

/** Makes one attempt. Without a revision in the result, another one may follow. */
async function attempt(
  client: Client,
  { path, value }: Pair,
  headers: Readonly<Record<string, string>>,
): Promise<{ readonly revision?: number; readonly reason: string }> {
  try {
    const { statusCode, headers: answered, body } = await client.request({ method: "PUT", path, headers, body: value });
    const text = await body.text();
    if (statusCode === 200 || statusCode === 201) return { revision: parseEntityTag(answered["etag"]), reason: text };
    if (statusCode === 429 || statusCode === 503) return { reason: text };
    throw new RefusedError(`PUT ${path} returned ${statusCode}: ${text}`);
  } catch (error) {
    if (error instanceof RefusedError) throw error;
    return { reason: String(error) };
  }
}

/** Reads the value and its revision linearizably. */
export async function get(
  client: Client,
  { path }: Pair,
): Promise<{ readonly value: string; readonly revision: number }> {
  const { statusCode, headers, body } = await client.request({ method: "GET", path });
  const value = await body.text();
  if (statusCode !== 200) return { value: `${statusCode} ${value}`, revision: Number.NaN };
  return { value, revision: parseEntityTag(headers["etag"]) };
}

class RefusedError extends Error {}

function parseEntityTag(header: string | string[] | undefined): number {
  return Number(/^"(\d+)"$/.exec(String(header))?.[1]);
}
