/** Long work of a group, beside which the benchmark of mechanisms measures a single writer and a single reader. */

import { setTimeout as sleep } from "node:timers/promises";
import { sendAll } from "./load.ts";
import { Probe } from "./probe.ts";
import { batch } from "./requests.ts";

export interface Chore {
  /** Returns a function that undoes the preparation and the work. */
  readonly prepare: (origin: string) => Promise<() => unknown>;
  readonly run: (origin: string, probe: Probe) => Promise<unknown>;
}

export interface ChoreFigures {
  readonly tookMs: number;
  /** Of the probe's requests. */
  readonly meanMs: number;
  readonly longestMs: number;
}

export const chores = {
  "500 watches of the written key": {
    prepare: async (origin) => {
      const stop = new AbortController();
      for (let count = 0; count < 500; count += 1) {
        const { body } = await fetch(`${origin}/v1/watch?key=probe`, { signal: stop.signal });
        body?.pipeTo(new WritableStream()).catch(() => undefined);
      }
      return () => stop.abort();
    },
    run: () => sleep(2000),
  },
  "a deletion of 10,000 keys, and its compaction": {
    prepare: async (origin) => {
      await sendAll({ origin, connections: 2, request: batch(1000, 10, 10_000) }, 10);
      return () => undefined;
    },
    run: async (origin, probe) => {
      const { revision } = JSON.parse(await request(`${origin}/v1/kv?prefix=bench/`, "DELETE")) as { revision: number };
      await request(`${origin}/v1/kv/after`, "PUT", "1");
      await request(`${origin}/v1/compact`, "POST", JSON.stringify({ revision: revision + 1 }));
      // The work is over when several writes in a row have met no other entry.
      for (let entries = Number.NaN; entries !== probe.foreignEntries;) {
        entries = probe.foreignEntries;
        const { requests } = await probe.figures();
        while ((await probe.figures()).requests < requests + 20) await sleep(20);
      }
    },
  },
  "a snapshot of 8 MB": {
    prepare: async (origin) => {
      await sendAll({ origin, connections: 2, request: batch(100, 10_000, 800) }, 8);
      return () => request(`${origin}/v1/cluster/members/new`, "DELETE");
    },
    run: async (origin) => {
      await request(`${origin}/v1/cluster/members`, "POST", '{"id":"new","role":"learner"}');
      const hasKeys = async () =>
        (await (await fetch(`${origin}/v1/kv/probe?consistency=stale&node=new`)).text()) === "1";
      while (!(await hasKeys())) await sleep(50);
    },
  },
} as const satisfies Record<string, Chore>;

export async function measureChore({ prepare, run }: Chore, origin: string): Promise<ChoreFigures> {
  const undo = await prepare(origin);
  const probe = new Probe(origin);
  try {
    await sleep(1000);
    probe.restart();
    const startMs = performance.now();
    await run(origin, probe);
    const { requests, longestMs } = await probe.figures();
    const tookMs = performance.now() - startMs;
    return { tookMs, meanMs: (2 * tookMs) / requests, longestMs };
  } finally {
    await probe.stop();
    await undo();
  }
}

async function request(url: string, method: string, body: string | null = null): Promise<string> {
  const response = await fetch(url, { method, body });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${url} returned ${text}`);
  return text;
}
