/** Tests the limit on unsent answers, which all nodes of an isolate share. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { AnswerMemory, largeAnswerBytes, maxUnsentBytes } from "../../../src/node/calls/answers.ts";
import { patience } from "../../support/patience.ts";

beforeEach(() => void vi.stubGlobal("IdentityTransformStream", TransformStream));
afterEach(() => void vi.unstubAllGlobals());

const half = new Uint8Array(maxUnsentBytes / 2);

test("large answers count until they are sent", async () => {
  const memory = new AnswerMemory();
  const first = memory.bodyOf(half, "g/n1");
  expect(memory.bodyOf(new Uint8Array(largeAnswerBytes - 1), "g/n1")).toBeInstanceOf(Uint8Array);
  expect(memory.isFull).toBe(false);
  memory.bodyOf(half, "g/n2");
  expect(memory.isFull).toBe(true);
  await new Response(first).arrayBuffer();
  await vi.waitFor(() => expect(memory.isFull).toBe(false), patience);
});

test("the answers of an instance that was ended no longer count, and the others do", async () => {
  const memory = new AnswerMemory();
  const lost = memory.bodyOf(half, "g/n1");
  memory.bodyOf(half, "g/n2");
  memory.started("g/n1");
  expect(memory.isFull).toBe(false);
  memory.bodyOf(half, "g/n1");
  await new Response(lost).arrayBuffer();
  expect(memory.isFull).toBe(true);
});
