/** The load generator: each connection sends its next request after the last response. */

import { setTimeout as sleep } from "node:timers/promises";
import { Client, type Dispatcher } from "undici";
import { serverSeconds } from "./processor-time.ts";
import type { LoadRequest } from "./requests.ts";

export interface Load {
  readonly origin: string;
  /** The name of the server's processes. Default: workerd. */
  readonly program?: string;
  readonly connections: number;
  /** Builds a request. The numbers of a load are successive. */
  readonly request: (number: number) => LoadRequest;
  /** Called with the number of each successful request. */
  readonly onSuccess?: (number: number, tookMs: number) => void;
}

export interface Sample {
  /** The latency of each successful request. */
  readonly latenciesMs: readonly number[];
  /** The latency of each refusal with the status 429. */
  readonly refusedMs: readonly number[];
  /** Other responses, and broken connections. */
  readonly failures: number;
  /**
   * The rate of successful requests. The last hundredth does not count: with many connections, workerd lets a few of them
   * wait for long, while the others have already ended.
   */
  readonly perSecond: number;
  readonly durationMs: number;
  /** The CPU time of the load generator, from 0 to 1 core. */
  readonly generatorLoad: number;
  /** The CPU time of the server; `NaN` where it is unknown. */
  readonly serverMs: number;
}

interface Answer {
  /** 0 for a broken connection. */
  readonly status: number;
  /** How long the server asks to wait. */
  readonly retryAfterMs: number;
}

/** How often a request is sent until it must have succeeded. */
const mostAttempts = 50;

export async function runLoad(load: Load, durationMs: number): Promise<Sample> {
  const { origin, connections, request, onSuccess } = load;
  // With thousands of connections, workerd takes seconds to accept them all.
  const options = { pipelining: 1, connect: { timeout: 60_000 } };
  const clients = Array.from({ length: connections }, () => new Client(origin, options));
  const times = { taken: [] as number[], refused: [] as number[] };
  const successesMs: number[] = [];
  let [failures, next] = [0, 0];
  const before = process.cpuUsage();
  const serverBeforeMs = serverSeconds(load.program) * 1000;
  const startMs = performance.now();
  const work = async (client: Client): Promise<void> => {
    while (performance.now() - startMs < durationMs) {
      const sentMs = performance.now();
      const number = next++;
      const { status, retryAfterMs } = await send(client, request(number));
      const tookMs = performance.now() - sentMs;
      // A missing key is a served read, too.
      if (isSuccess(status) || status === 404) {
        times.taken.push(tookMs);
        successesMs.push(sentMs + tookMs - startMs);
        onSuccess?.(number, tookMs);
      } else if (status === 429) times.refused.push(tookMs);
      else failures += 1;
      // Clients that were refused together must not return together.
      if (retryAfterMs > 0) await sleep(retryAfterMs * (0.5 + Math.random()));
    }
  };
  await Promise.all(clients.map(work));
  const elapsedMs = performance.now() - startMs;
  const { user, system } = process.cpuUsage(before);
  const serverMs = serverSeconds(load.program) * 1000 - serverBeforeMs;
  await Promise.all(clients.map((client) => client.destroy()));
  const generatorLoad = (user + system) / 1000 / elapsedMs;
  return {
    latenciesMs: times.taken,
    refusedMs: times.refused,
    failures,
    perSecond: rateOf(successesMs),
    durationMs: elapsedMs,
    generatorLoad,
    serverMs,
  };
}

/** @param timesMs when each request ended, in their order */
function rateOf(timesMs: readonly number[]): number {
  const count = Math.ceil(timesMs.length * 0.99);
  return count === 0 ? 0 : (count / (timesMs[count - 1] ?? 0)) * 1000;
}

export function isSuccess(status: number): boolean {
  return status >= 200 && status < 300;
}

/** Sends a request and reads the whole response. Undici's lowest level costs the least. */
export function send(client: Client, request: LoadRequest): Promise<Answer> {
  return new Promise((resolve) => {
    let answer: Answer = { status: 0, retryAfterMs: 0 };
    const handler: Dispatcher.DispatchHandler = {
      onRequestStart: () => {},
      onResponseStart: (_, status, headers) => {
        answer = { status, retryAfterMs: Number(headers["retry-after"] ?? 0) * 1000 };
      },
      onResponseData: () => {},
      onResponseEnd: () => resolve(answer),
      onResponseError: () => resolve({ status: 0, retryAfterMs: 0 }),
    };
    client.dispatch(request, handler);
  });
}

/** Sends the requests `0` to `count - 1`, each until it succeeds. */
export async function sendAll({ origin, connections, request }: Load, count: number): Promise<void> {
  let next = 0;
  const work = async (client: Client): Promise<void> => {
    while (next < count) await sendUntilServed(client, request(next++));
  };
  const clients = Array.from({ length: connections }, () => new Client(origin, { pipelining: 1 }));
  try {
    await Promise.all(clients.map(work));
  } finally {
    await Promise.all(clients.map((client) => client.destroy()));
  }
}

async function sendUntilServed(client: Client, request: LoadRequest): Promise<void> {
  let status = 0;
  for (let attempt = 0; attempt < mostAttempts; attempt += 1) {
    ({ status } = await send(client, request));
    if (isSuccess(status)) return;
    await sleep(100);
  }
  throw new Error(`${request.method} ${request.path} ${status === 0 ? "gets no response" : `gets status ${status}`}`);
}
