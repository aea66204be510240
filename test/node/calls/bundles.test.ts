/** Tests how a node answers calls that travel together. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { PartsReader } from "../../../src/support/bytes/parts.ts";
import { answerBundle } from "../../../src/node/calls/client-calls.ts";
import type { Node } from "../../../src/node/node.ts";
import { GatedStreams } from "../../../src/node/streams/gated-streams.ts";
import { type BundledAnswer, decodeBundledAnswer, encodeBundle } from "../../../src/node/protocol/bundle.ts";
import type { CallOutcome } from "../../../src/node/protocol/calls.ts";

beforeEach(() => void vi.stubGlobal("IdentityTransformStream", TransformStream));
afterEach(() => void vi.unstubAllGlobals());

const node = {
  object: "g/n1",
  answeredBy: () => ({ node: "n1", term: 3, index: 9, generation: 0, leader: "n1" }),
} as unknown as Node;

/** Sends a bundle with these texts. */
async function answers(
  texts: readonly string[],
  answerCall: (text: string) => Promise<CallOutcome>,
): Promise<{ readonly arrived: readonly BundledAnswer[]; readonly isWhole: boolean }> {
  const calls = texts.map((text) => {
    const body = new TextEncoder().encode(text);
    return { kind: "propose", body, timeoutMs: 1, attempt: null, minIndex: 0, rate: "" } as const;
  });
  const response = answerBundle(encodeBundle(calls), node, new GatedStreams({ sync: async () => {} }), ({ body }) =>
    answerCall(new TextDecoder().decode(body)),
  );
  const reader = new PartsReader(1000);
  const arrived = reader.take(new Uint8Array(await response.arrayBuffer())).map(decodeBundledAnswer);
  return { arrived, isWhole: reader.ended };
}

test("answers arrive in the order in which they are known, with their indexes", async () => {
  const { arrived, isWhole } = await answers(["30", "10", "20"], async (text) => {
    for (let event = 0; event < Number(text); event += 1) await new Promise((resolve) => setImmediate(resolve));
    return { done: true, result: new TextEncoder().encode(text), index: Number(text) };
  });
  expect([arrived.map(({ callIndex, index }) => [callIndex, index]), isWhole]).toEqual([
    [
      [1, 10],
      [2, 20],
      [0, 30],
    ],
    true,
  ]);
});

test("a call that fails with an error costs the others nothing", async () => {
  const { arrived, isWhole } = await answers(["a", "broken", "b"], async (text) => {
    if (text === "broken") throw new Error("a state machine's mistake");
    return { done: true, result: new Uint8Array(0), index: 1 };
  });
  expect([arrived.map(({ callIndex }) => callIndex), isWhole]).toEqual([[0, 2], true]);
});
