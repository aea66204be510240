/** Watches that reconnect to a store that has begun anew, or to a node that lags. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { connect, type Fetch } from "../../../src/client/index.ts";
import { TestWorker } from "../../group/test-worker.ts";
import { isLong } from "../../harness/extent.ts";

const address = "http://localhost:8787";
const refusal = (code: string, status: number): Response =>
  Response.json({ error: { code, message: "No.", ambiguous: false } }, { status });

/** A deployment whose watches resume as WebSockets do: with `from`, which the server accepts also from the future. */
class Deployment {
  worker = new TestWorker();
  connections = new AbortController();
  /** How many of the next stale requests reach a node that is still at revision 1. */
  lagging = 0;
  hasQuorum = true;
  readonly writer = connect(address, { fetch: (url, init) => this.worker.send(init.method ?? "GET", url, init) });
  readonly reader = connect(address, { fetch: (url, init) => this.#fetch(url, init) });

  disconnect(): void {
    this.connections.abort();
    this.connections = new AbortController();
  }

  readonly #fetch: Fetch = async (input, init) => {
    const [url, headers, { signal }] = [new URL(input), new Headers(init.headers), this.connections];
    const isStale = url.searchParams.get("consistency") === "stale";
    if (!isStale && !this.hasQuorum) return refusal("unavailable", 503);
    const isWatch = url.pathname.endsWith("/watch");
    if (isStale && this.lagging > 0) {
      this.lagging -= 1;
      return isWatch ? new Response('event: created\ndata: {"revision":1}\n\n') : refusal("future_revision", 400);
    }
    const id = headers.get("last-event-id");
    if (id !== null) url.searchParams.set("from", String(Number(id) + 1));
    headers.delete("last-event-id");
    const response = await this.worker.send(init.method ?? "GET", url.href, { ...init, headers });
    return new Response(response.body?.pipeThrough(new TransformStream(), { signal }), response);
  };
}

const scene = fc.record({
  initial: fc.boolean(),
  consistency: fc.constantFrom("linearizable", "stale"),
  /** The writes before the watch starts. */
  before: fc.nat(3),
  outages: fc.array(fc.constantFrom("cut", "lag", "anew"), { minLength: 1, maxLength: 3 }),
});

test.concurrent.for(await fc.sample(scene, { seed: 1, numRuns: isLong ? 100 : 16 }))(
  "a watch starts over exactly when its store has begun anew: %j",
  async ({ initial, consistency, before, outages }) => {
    const deployment = new Deployment();
    const { writer, reader } = deployment;
    for (let count = 0; count < before; count += 1) await writer.put("other", "");
    const options = { prefix: "k", consistency };
    using watch = await (initial ? reader.watch({ ...options, initial }) : reader.watch(options));
    /** Returns the keys and the restarts that the watch reports, up to this one. */
    const until = async (last: string): Promise<string[]> => {
      const seen: string[] = [];
      while (!seen.includes(last)) {
        const message = await watch.next();
        if (message === null) break;
        if (message.type === "changes") seen.push(...message.changes.map(({ entry }) => entry.key));
        if (message.type === "reset" || message.type === "compacted") seen.push(message.type);
      }
      return seen;
    };
    if (initial) await until("reset");
    for (const [at, outage] of outages.entries()) {
      await writer.put("other", "");
      await writer.put(`k${at}-old`, "");
      expect(await until(`k${at}-old`)).toEqual([`k${at}-old`]);
      if (outage === "anew") deployment.worker = new TestWorker();
      if (outage === "lag") deployment.lagging = 1;
      deployment.disconnect();
      await writer.put(`k${at}`, "");
      const isLast = outage === "anew" && !initial;
      const restart = outage === "anew" ? ["reset"] : [];
      expect(await until(`k${at}`)).toEqual(isLast ? ["compacted"] : [...restart, `k${at}`]);
      if (isLast) return;
    }
  },
);

test("a watch after an id that the store has not reached is refused, but one from a later revision waits", async () => {
  const deployment = new Deployment();
  const { writer, reader } = deployment;
  await expect(reader.watch({ prefix: "k", after: "9" })).rejects.toMatchObject({ code: "compacted" });
  using watch = await reader.watch({ prefix: "k", from: 4 });
  const next = watch.next();
  deployment.disconnect();
  for (const key of ["k2", "k3", "k4"]) await writer.put(key, "");
  expect(await next).toMatchObject({ changes: [{ entry: { key: "k4" } }] });
});

test.each([true, false])("a stale copy resumes at a node that lags without a reset, quorum: %s", async (hasQuorum) => {
  const deployment = new Deployment();
  const { writer, reader } = deployment;
  const options = { prefix: "k", initial: true, consistency: "stale" } as const;
  for (const key of ["k1", "k2"]) await writer.put(key, "");
  using first = await reader.watch(options);
  await first.next();
  const entries = await first.next();
  const after = entries?.type === "changes" ? entries.changes[0]?.id : undefined;
  Object.assign(deployment, { lagging: 2, hasQuorum });
  using second = await reader.watch({ ...options, after });
  expect(await second.next()).toMatchObject({ type: "changes", changes: [{ entry: { key: "k2" } }] });
  expect(deployment.lagging).toBe(0);
});
