/** Tests which attempts of writes a leader accepts. */

import { expect, test } from "vitest";
import { LateAttempts } from "../../../src/node/calls/late-attempts.ts";

const attempt = (write: string, request: string, number: number, seenIndex = 0) => {
  return { term: 1, write, request, number, seenIndex };
};
const at = (lastIndex: number, appliedIndex = lastIndex) => ({ lastIndex, appliedIndex });

test("an attempt is accepted once, and none that is older than another one of its request", () => {
  const attempts = new LateAttempts();
  for (const number of [1, 3]) expect(attempts.take(attempt("a", "r", number), at(7))).toBeNull();
  for (const number of [1, 2]) {
    expect(attempts.take(attempt("a", "r", number), at(9))).toMatchObject({ code: "superseded", ambiguous: false });
  }
  // The accepted attempt itself, delivered again: it may have taken effect.
  expect(attempts.take(attempt("a", "r", 3), at(9))).toMatchObject({ code: "superseded", ambiguous: true });
  expect(attempts.take(attempt("a", "r", 4), at(9))).toBeNull();
});

test("an attempt of another request is taken if it was sent after the last one", () => {
  const attempts = new LateAttempts();
  expect(attempts.take(attempt("a", "second", 1), at(7))).toBeNull();
  expect(attempts.take(attempt("a", "first", 1, 7), at(8, 7))).toMatchObject({ code: "timeout", ambiguous: true });
  expect(attempts.take(attempt("a", "first", 1, 7), at(8))).toMatchObject({ code: "superseded", ambiguous: false });
  expect(attempts.take(attempt("b", "other", 1), at(8))).toBeNull();
  expect(attempts.take(attempt("a", "third", 1, 8), at(8))).toBeNull();
});

test("where the last attempt is forgotten, one must have been sent after that", () => {
  const attempts = new LateAttempts(2);
  for (const [index, write] of ["a", "b", "c"].entries()) {
    expect(attempts.take(attempt(write, write, 2, index), at(10 + index))).toBeNull();
  }
  expect(attempts.take(attempt("a", "a", 1, 10), at(13))).toMatchObject({ code: "superseded" });
  expect(attempts.take(attempt("new", "new", 1, 10), at(13))).toMatchObject({ code: "superseded" });
  expect(attempts.take(attempt("new", "new", 2, 13), at(13))).toBeNull();
});
