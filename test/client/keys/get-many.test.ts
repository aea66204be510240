/** Tests that `getMany` reads any number of keys of any size at one revision. */

import * as fc from "fast-check";
import { beforeAll, expect, test } from "vitest";
import { type ClientEntry, connect, type Fetch } from "../../../src/client/index.ts";
import { TestWorker } from "../../group/test-worker.ts";
import { isLong } from "../../harness/extent.ts";

const worker = new TestWorker();
const fetch: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);
const raft = connect("http://localhost:8787", { fetch });

const [longKey, binaryKey] = ["\u0001".repeat(2048), Uint8Array.of(255, 0)];
const values = new Map<string | Uint8Array, number>([
  ["largest", 2 ** 20],
  ["medium", 90_000],
  ["empty", 0],
  [longKey, 1],
  [binaryKey, 2],
]);
/** What `get` returns for each key that never changes. */
const alone = new Map<string | Uint8Array, ClientEntry | null>();

beforeAll(async () => {
  for (const [key, bytes] of values) await raft.put(key, "x".repeat(bytes), { metadata: { bytes } });
  for (const key of [...values.keys(), "missing"]) alone.set(key, await raft.get(key));
});

const summary = (entry: ClientEntry | null | undefined) => entry && { ...entry, value: entry.value?.length };
const repeated = (keys: readonly (string | Uint8Array)[], min: number, max: number) =>
  fc
    .tuple(fc.constantFrom(...keys), fc.integer({ min, max }))
    .map(([key, length]) => Array.from({ length }, () => key));
const keyLists = fc
  .array(
    fc.oneof(
      repeated(["empty", "missing", "changing", longKey, binaryKey], 1, 150),
      repeated(["changing", "coming and going"], 1, 2),
      repeated(["largest"], 7, 10),
      repeated(["medium"], 90, 110),
    ),
    { minLength: 1, maxLength: 3 },
  )
  .map((lists) => lists.flat());

test("each entry is the one that `get` returns at one revision, although keys change between the requests", async () => {
  let changes = 0;
  const change = async (): Promise<{ revision: number; entries: typeof alone }> => {
    const key = "coming and going";
    const other = (changes += 1) % 2 === 0 ? { delete: { key } } : { put: { key, value: "" } };
    const { revision } = await raft.txn({ success: [{ put: { key: "changing", value: "" } }, other] });
    return {
      revision,
      entries: new Map([...alone, ["changing", await raft.get("changing")], [key, await raft.get(key)]]),
    };
  };
  const law = fc.property(keyLists, fc.boolean(), async (keys, isPast) => {
    let state = await change();
    const { revision } = state;
    if (isPast) await change();
    let isSelected = isPast;
    const disturbed: Fetch = async (...call) => {
      const response = await fetch(...call);
      isSelected ||= response.ok;
      const next = await change();
      if (!isSelected) state = next;
      return response;
    };
    const client = connect("http://localhost:8787", { fetch: disturbed });
    const entries = await client.getMany(keys, isPast ? { revision } : {});
    expect(entries.map(summary)).toEqual(keys.map((key) => summary(state.entries.get(key))));
  });
  await fc.assert(law, { seed: 1, numRuns: isLong ? 100 : 10, endOnFailure: true });
}, 300_000);

const many = (key: string, length: number): string[] => Array.from({ length }, () => key);

test("the requests grow again after the large values", async () => {
  let requests = 0;
  const counted: Fetch = (...call) => {
    requests += 1;
    return fetch(...call);
  };
  await connect("http://localhost:8787", { fetch: counted }).getMany([...many("largest", 9), ...many("empty", 1000)]);
  expect(requests).toBeLessThan(25);
});

test("an invalid option of a read is refused", async () => {
  await expect(raft.getMany(["empty"], { consistency: "some" as never })).rejects.toThrow("consistency");
});

test("POST /get refuses a revision together with an option of a stale read", async () => {
  const response = await worker.send("POST", "/v1/get?revision=1&consistency=stale", { body: '{"keys":["a"]}' });
  expect(await response.text()).toContain("consistency cannot be combined with revision");
});
