/** Tests how many commands the leader prepares in one turn. */

import { PreparationPace } from "../../../src/node/turn/preparation.ts";

import { expect, test } from "vitest";

/** Nodes that lead by turns: each leads until a batch takes longer than an election timeout, and so is lost. */
function batches(eachMs: number, count: number, timeoutMs = 2500): number[] {
  const nodes = [new PreparationPace(), new PreparationPace(), new PreparationPace()];
  let [term, index] = [0, 0];
  const terms = new Map<number, number>();
  return Array.from({ length: count }, () => {
    const size = nodes[term % nodes.length]?.next(term, (at) => terms.get(at)) ?? 0;
    index += 1;
    nodes[term % nodes.length]?.prepared({ count: size, term, index });
    if (size * eachMs > timeoutMs) term += 1;
    terms.set(index, term);
    return size * eachMs > timeoutMs ? -size : size;
  });
}

test("short commands soon travel together", () => {
  expect(batches(0.1, 9)).toEqual([8, 16, 32, 64, 128, 256, 512, 1024, 1024]);
});

test("commands that take long are seldom lost with their leader", () => {
  for (const eachMs of [30, 200, 2000]) {
    const lost = batches(eachMs, 100).filter((size) => size < 0);
    expect(lost.length).toBeLessThan(20);
  }
});
