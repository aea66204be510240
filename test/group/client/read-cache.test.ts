/** Tests the limits of the isolate's cache of reads. */

import { expect, test } from "vitest";
import { maxCacheBytes, maxCachedAnswerBytes, ReadCache } from "../../../src/group/client/read-cache.ts";

const position = { node: "n1", term: "1", index: "1", leader: "n1", generation: 0 };
const answerWith = (body: Uint8Array) => ({ body, position, ambiguous: false });

test.each([0, maxCachedAnswerBytes])("a flood of answers of %i bytes stays bounded, and spares one in use", (bytes) => {
  const [cache, answer] = [new ReadCache(), answerWith(new Uint8Array(bytes))];
  const leastBytes = bytes + 500;
  const names = Array.from({ length: (2 * maxCacheBytes) / leastBytes }, (_, at) => `key${at}`);
  cache.set("flag", answer, 0);
  for (const name of names) {
    cache.set(name, answer, 0);
    cache.get("flag");
  }
  expect(cache.get("flag")).toBeDefined();
  expect(names.filter((name) => cache.get(name) !== undefined).length * leastBytes).toBeLessThan(maxCacheBytes);
});

test("the cache keeps neither a large answer nor the buffer around a small one", () => {
  const [cache, large] = [new ReadCache(), new Uint8Array(maxCachedAnswerBytes + 1)];
  cache.set("flag", answerWith(large.subarray(0, 3)), 0);
  expect(cache.get("flag")?.answer.body.buffer.byteLength).toBe(3);
  cache.set("flag", answerWith(large), 1);
  expect(cache.get("flag")).toBeUndefined();
});
