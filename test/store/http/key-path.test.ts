/** Tests keys in paths that a client has not resolved, as `fetch` does it. */

import { keyOf } from "../../../src/store/http/group-request.ts";

import { expect, test } from "vitest";

test.each(["kv/a/../b", "kv/a/./b", "kv/a/%2E%2e/b", "kv/a/..", "kv/..", "kv/."])(
  "%s is refused, because it is another key when deployed",
  (path) => {
    expect(() => keyOf(path)).toThrow("Write %2F for the slashes");
  },
);

test.each([
  ["kv/a%2F..%2Fb", "a/../b"],
  ["kv/a/...", "a/..."],
  ["kv/.a/b.", ".a/b."],
])("%s is the key %s", (path, key) => {
  expect(new TextDecoder().decode(keyOf(path))).toBe(key);
});
