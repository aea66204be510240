/** What the keys of a prefix use of a quota. */

import { expect, test, vi } from "vitest";
import { Usages } from "../../../../src/store/machine/space/usage.ts";
import { TestStore, tinyIndex } from "../harness.ts";
import { bytes, put, range, remove, txn } from "../requests.ts";

const metadata = JSON.stringify("x".repeat(98));

function usedBytes(store: TestStore): number {
  const answer = store.query({ kind: "usage", prefixes: [bytes("a/")] });
  if (answer.status !== "usage") throw new Error(answer.status);
  return answer.bytes;
}

test("metadata counts in a store of an earlier release, and as it changes", () => {
  const store = new TestStore({ index: tinyIndex });
  for (const key of ["a/1", "a/2", "a/3", "b/1"]) store.run(txn([put(key, "12", { metadata })]));
  store.run(txn([put("a/3", "12", { contentType: "text/plain" })]));
  // The first release has no such index.
  store.sql.exec("DROP INDEX kv_large_details");
  store.restart();
  expect(usedBytes(store)).toBe(3 * 5 + 2 * 100);
  store.run(txn([put("a/1", "12")]));
  expect(usedBytes(store)).toBe(3 * 5 + 100);
  store.run(txn([remove("a/2")]));
  expect(usedBytes(store)).toBe(2 * 5);
});

test("a transaction leaves no long prefix in memory", () => {
  const store = new TestStore();
  const ofPrefix = vi.spyOn(Usages.prototype, "ofPrefix");
  const prefixes = ["a", "b".repeat(2000)];
  for (const prefix of prefixes) {
    const result = store.run(txn([put(`${prefix}/1`, ""), range(`${prefix}/`, `${prefix}0`, { countOnly: true })]));
    expect(result).toMatchObject({ txn: { results: [{}, { count: 1 }] } });
  }
  expect(ofPrefix.mock.calls).toEqual([["a/"]]);
  ofPrefix.mockRestore();
});

test("the usages of prefixes count as a cache, and are right after it was trimmed", () => {
  const store = new TestStore();
  store.run(txn([put("a/1", "12")]));
  usedBytes(store);
  for (let at = 0; at < 500; at += 1) store.query({ kind: "usage", prefixes: [bytes(`${at}`.padEnd(250))] });
  expect(store.machine.cachedBytes()).toBeGreaterThan(500 * 250);
  store.machine.trimCache(10_000);
  expect(store.machine.cachedBytes()).toBeLessThan(10_000);
  store.run(txn([put("a/2", "12")]));
  expect(usedBytes(store)).toBe(2 * 5);
});
