/** A caller may change its options, lists and buffers as soon as a call has returned its promise. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { raftDriver } from "../../src/client/adapters/unstorage.ts";
import { connect, type Fetch, key as keyOf } from "../../src/client/index.ts";
import { TestWorker } from "../group/test-worker.ts";

let worker: TestWorker;
const send: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);
const raft = connect({ fetch: send });
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

beforeEach(() => void (worker = new TestWorker()));
afterEach(() => void vi.unstubAllGlobals());

test("a write that waits for its turn keeps its idempotency key", async () => {
  vi.stubGlobal("WebSocket", EventTarget);
  vi.stubGlobal("fetch", send);
  const streaming = connect({ stream: true });
  const options = { idempotencyKey: "" };
  await Promise.all(
    ["1", "2"].map((key) => {
      options.idempotencyKey = key;
      return streaming.txn({ success: [{ increment: { key: "n" } }] }, options);
    }),
  );
  expect(await raft.getText("n")).toBe("2");
});

test("a batch and a read of several keys return the results of the lists that they were given", async () => {
  const operations = [{ put: { key: "a", value: "1" } }];
  const written = raft.batch(operations);
  operations.length = 0;
  expect(await written).toMatchObject([{ created: true }]);
  const [keys, items] = [["a"], [{ key: "a" }]];
  const read = Promise.all([raft.getMany(keys), raftDriver({ fetch: send }).getItems(items)]);
  keys.length = 0;
  items[0] = { key: "b" };
  expect(await read).toMatchObject([[{ key: "a" }], [{ key: "a", value: "1" }]]);
});

test("the conditions and operations of key() have the bytes that they were given", async () => {
  await raft.put("0", "0");
  const [buffer, builder] = [bytes("0"), raft.txn()];
  builder.if(keyOf(buffer).value.is(buffer));
  for (const text of ["1", "2"]) {
    buffer.set(bytes(text));
    void builder.then(keyOf(buffer).put(buffer));
  }
  buffer.set(bytes("3"));
  await builder.commit();
  expect(await Promise.all(["1", "2", "3"].map((one) => raft.getText(one)))).toEqual(["1", "2", null]);
});

test("the later pages of a list have the span of the first", async () => {
  for (const key of ["a1", "a2", "b1"]) await raft.put(key, "1");
  const options = { prefix: bytes("a"), pageSize: 1, reverse: false };
  const listing = raft.list(options);
  options.prefix.set(bytes("b"));
  options.reverse = true;
  const keys: string[] = [];
  for await (const { key } of listing) keys.push(key);
  expect(keys).toEqual(["a1", "a2"]);
});

test("a put of a stream keeps its key and its conditions", async () => {
  await raft.put("a", "1");
  const [key, options] = [bytes("a"), { ifAbsent: true }];
  const written = raft.put(key, new Blob(["2"]).stream(), options);
  key.set(bytes("b"));
  options.ifAbsent = false;
  await expect(written).rejects.toMatchObject({ code: "precondition_failed" });
});

test("a leader has the value that it has given, also after a retry", async () => {
  let fails = false;
  const fetch: Fetch = (input, init) => {
    if (!fails) return send(input, init);
    fails = false;
    return Promise.reject(new TypeError("fetch failed"));
  };
  const [flaky, value] = [connect({ fetch }), bytes("a")];
  const work = async ({ token }: { readonly token: number }): Promise<void> => {
    expect(await raft.leader("e")).toMatchObject({ value: bytes("a") });
    fails = true;
    const proclaimed = flaky.proclaim("e", { token }, value);
    value.set(bytes("c"));
    await proclaimed;
    expect(await raft.leader("e")).toMatchObject({ value: bytes("b") });
  };
  const led = raft.withLeadership("e", work, { value });
  value.set(bytes("b"));
  await led;
});
