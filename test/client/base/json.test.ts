/** Tests that each call that stores JSON refuses a value of which JSON would lose a part, and accepts all others. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { z } from "zod";
import { connect, type RaftClient, remove, skip } from "../../../src/client/index.ts";
import { TestClient } from "../../store/http/client.ts";

function newClient(worker = new TestClient()): RaftClient {
  return connect({ fetch: (url, init) => worker.send(init.method ?? "GET", url.slice(url.indexOf("/v1")), init) });
}

/** Each writes the value, and leaves the key `a` behind if it succeeds. */
const doors: Record<string, (raft: RaftClient, value: never) => Promise<unknown>> = {
  putJson: (raft, value) => raft.putJson("a", value),
  update: (raft, value) => raft.update("a", () => value),
  "putJson of a transaction": (raft, value) => raft.transaction((tx) => tx.putJson("a", value)),
  metadata: (raft, metadata) => raft.put("a", "", { metadata }),
  "metadata in a batch": (raft, metadata) => raft.batch([{ put: { key: "a", value: "", metadata } }]),
  "metadata of an update": (raft, metadata) => raft.update("a", () => 1, { metadata }),
  "a receipt": (raft, value) =>
    raft.transaction((tx) => tx.put("a", "").then(() => value), { idempotencyKey: crypto.randomUUID() }),
};

const lost = [
  NaN,
  -Infinity,
  new Date(NaN),
  new Map([[1, 2]]),
  new Set([1]),
  Promise.resolve(1),
  // The promise of a call over RPC has this shape.
  new Proxy(() => 1, { get: (_, name) => (name === "then" ? () => 1 : undefined) }),
  Symbol("a"),
  Object.assign(new Error("x"), { code: 1 }),
  Uint8Array.of(1),
  new ArrayBuffer(1),
  /a/,
  new Headers({ a: "b" }),
];

test.each(Object.entries(doors))(
  "%s refuses data that JSON loses, at any depth, and names its field",
  async (_, write) => {
    const raft = newClient();
    const steps = fc.array(fc.constantFrom(".b", "[1]"), { maxLength: 4 });
    const law = fc.property(fc.nat(lost.length - 1), steps, async (at, path) => {
      const nested = path.reduceRight<unknown>(
        (inner, step) => (step === ".b" ? { a: { c: [] }, b: inner } : [{}, inner]),
        lost[at],
      );
      await expect(write(raft, { top: nested } as never)).rejects.toMatchObject({
        code: "invalid_parameter",
        facts: { field: `top${path.join("")}` },
      });
    });
    await fc.assert(law, { seed: 1, numRuns: 40, examples: lost.map((__, at) => [at, []]) });
    expect((await raft.list()).entries).toEqual([]);
  },
);

class Price {
  readonly cents = 999;
  readonly [Symbol.toStringTag] = "Price";
}

test.each(Object.entries(doors))(
  "%s accepts dates, toJSON, undefined fields, instances and bigints",
  async (name, write) => {
    const raft = newClient();
    const tags = Object.assign(new Set(["x"]), { toJSON: () => ["x"] });
    const value = {
      at: new Date(0),
      url: new URL("https://a.test/"),
      tags,
      none: undefined,
      price: new Price(),
      sum: 7n,
    };
    const json = { at: new Date(0).toJSON(), url: "https://a.test/", tags: ["x"], price: { cents: 999 }, sum: "7" };
    const result = await write(raft, value as never);
    const entry = await raft.get("a");
    const kept = name.includes("metadata") ? entry?.metadata : name === "a receipt" ? result : entry?.json();
    expect(kept).toEqual(json);
  },
);

test("`once` keeps bytes, and names the field of a result that JSON would lose, without running the work again", async () => {
  const raft = newClient();
  const bytes = { files: [Uint8Array.of(1, 2)] };
  for (const result of [bytes, null]) expect(await raft.once("bytes", () => result)).toEqual(bytes);
  for (const result of [{ roles: new Set() }, null]) {
    await expect(raft.once("set", () => result)).rejects.toThrow("was not stored. It has a Set in `roles`");
  }
});

test.each(["1234567890123456789", "-9007199254740993", "0.12345678901234567890123", "1e999"])(
  "an update refuses to round %s, but can replace it",
  async (digits) => {
    const raft = newClient();
    const text = `{"id":${digits},"likes":1}`;
    await raft.put("a", text);
    await expect(raft.update<object>("a", (post) => ({ ...post, likes: 2 }))).rejects.toThrow(/would round|Infinity/);
    await raft.update("a", () => skip);
    expect(await raft.getText("a")).toBe(text);
    expect(await raft.update<object>("a", (post) => ({ ...post, id: digits }))).toEqual({ id: digits, likes: 1 });
    await raft.put("a", text);
    await raft.update("a", () => remove);
    expect(await raft.get("a")).toBeNull();
  },
);

test.each(["1800000000000000000", "0.10000000000000001", "6.0220000000000003e23", '"1234567890123456789"', "1.10"])(
  "an update accepts %s, which parsing does not round",
  async (token) => {
    const raft = newClient();
    await raft.put("a", `[${token}]`, { metadata: JSON.parse(token) as number });
    expect(await raft.update<unknown[]>("a", (all = []) => [...all, 1])).toEqual([JSON.parse(token), 1]);
  },
);

test("a write that keeps metadata never rounds a number in it", async () => {
  const worker = new TestClient();
  const raft = newClient(worker);
  await raft.put("n/a", "1", { metadata: { id: JSON.rawJSON("1234567890123456789") as never } });
  const writes = [
    () => raft.update("n/a", () => 2),
    () => raft.collection("n/", z.number()).update("a", () => 2),
    () =>
      raft.transaction((tx) =>
        raft
          .collection("n/", z.number())
          .in(tx)
          .update("a", () => 2),
      ),
  ];
  for (const write of writes) {
    // Once raftctl is loaded in this process, the client has its parser, which keeps the digits.
    expect(await write().then(() => "written", String)).toMatch(/^written$|has the number 1234567890123456789/);
    expect(await (await worker.send("GET", "/v1/export")).text()).toContain('"id":1234567890123456789');
  }
  expect(await raft.update("n/a", () => 2, { metadata: { id: "1234567890123456789" } })).toBe(2);
});
