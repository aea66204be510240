/** Tests that a client with `stream` keeps the order of its calls where it has no WebSocket. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { connect, type Fetch, type RaftClient } from "../../../src/client/index.ts";
import { TestWorker } from "../../group/test-worker.ts";
import { isLong } from "../../harness/extent.ts";

const worker = new TestWorker();
const send: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);

const calls = {
  text: (raft, key, value) => raft.put(key, value),
  blob: (raft, key, value) => raft.put(key, new Blob([value])),
  stream: (raft, key, value) => raft.put(key, new Blob([value]).stream()),
  keyed: (raft, key, value) => raft.put(key, value, { idempotencyKey: key + value }),
  batch: (raft, key, value) => raft.batch([{ put: { key, value } }]),
  "keyed batch": (raft, key, value) => raft.batch([{ put: { key, value } }], { idempotencyKey: key + value }),
  get: (raft, key) => raft.getText(key),
} satisfies Record<string, (raft: RaftClient, key: string, value: string) => Promise<unknown>>;

const call = fc.record({
  kind: fc.constantFrom(...(Object.keys(calls) as (keyof typeof calls)[])),
  /** The turns of the event loop for which its request is under way. */
  turns: fc.constantFrom(0, 3, 20),
});

test("calls that are made together take effect in their order, however long each request takes", async () => {
  let runs = 0;
  const law = fc.property(fc.array(call, { minLength: 2, maxLength: 6 }), async (made) => {
    const [key, delays] = [`${(runs += 1)}/`, made.map(({ turns }) => turns)];
    const fetch: Fetch = async (input, init) => {
      for (let left = delays.shift() ?? 0; left > 0; left -= 1) await new Promise((resolve) => setImmediate(resolve));
      return await send(input, init);
    };
    const raft = connect("http://localhost:8787", { fetch, stream: true });
    const kinds = [...made.map(({ kind }) => kind), "get" as const];
    const results = await Promise.all(kinds.map((kind, at) => calls[kind](raft, key, String(at))));
    const reads = [...kinds.keys()].filter((at) => kinds[at] === "get");
    const writesBefore = reads.map((at) => kinds.slice(0, at).findLastIndex((kind) => kind !== "get"));
    expect(reads.map((at) => results[at])).toEqual(writesBefore.map((at) => (at < 0 ? null : String(at))));
  });
  await expect(fc.assert(law, { seed: 1, numRuns: isLong ? 500 : 40 })).resolves.toBeUndefined();
});

test("a stream that never ends holds later calls back only until its timeout", async () => {
  const raft = connect("http://localhost:8787", { fetch: send, stream: true });
  const stuck = raft.put("stuck", new ReadableStream(), { timeoutMs: 20 });
  expect(await Promise.allSettled([stuck, raft.put("stuck", "later")])).toMatchObject([
    { reason: { code: "timeout", ambiguous: false, message: expect.stringContaining("before the put") as string } },
    { status: "fulfilled" },
  ]);
});
