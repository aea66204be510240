/** Tests that unsent answers count in the memory of the isolate. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { resultParts } from "../../../src/node/base/answers.ts";
import { internalHeader, largeAnswerBytes } from "../../../src/node/protocol/calls.ts";
import { patience } from "../../harness/patience.ts";
import { useBudget } from "../../harness/use-budget.ts";

beforeEach(() => void vi.stubGlobal("IdentityTransformStream", TransformStream));
afterEach(() => void vi.unstubAllGlobals());

const large = new Uint8Array(largeAnswerBytes);

test("a large answer declares its length, and counts until it is sent", async () => {
  const budget = useBudget();
  const { body, headers } = resultParts(large, "g/n1");
  expect(resultParts(large.subarray(1), "g/n1").body).toBeInstanceOf(Uint8Array);
  expect([budget.usedBytes("answers"), headers[internalHeader.answerBytes]]).toEqual([large.length, `${large.length}`]);
  await new Response(body).arrayBuffer();
  await vi.waitFor(() => expect(budget.usedBytes("answers")).toBe(0), patience);
});

test("the answers of an instance that was ended no longer count, and the others do", () => {
  const budget = useBudget();
  resultParts(large, "g/n1");
  resultParts(large, "g/n2");
  budget.dropAll("g/n1");
  expect(budget.usedBytes("answers")).toBe(large.length);
});
