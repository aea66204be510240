/** Nodes that refuse requests for lack of time: the simulator's clients rely on a refusal having no effect. */

import { expect, test } from "vitest";
import { RequestGate } from "../../../src/node/turn/admission.ts";
import { Proposals } from "../../../src/node/turn/proposals.ts";
import { runSeeds, seedsFrom, tellFailure } from "./campaign.ts";
import { patchMethod } from "./patch.ts";

/** Refuses every third request that the gate decides on. */
function refuseMany(): { readonly undo: () => void; readonly refused: () => number } {
  let decisions = 0;
  const decide = (): boolean => (decisions += 1) % 3 === 0;
  const undo = (["refusesWrite", "refusesRead"] as const).map((name) =>
    patchMethod(RequestGate.prototype, name, decide),
  );
  return { undo: () => void undo.map((each) => each()), refused: () => Math.floor(decisions / 3) };
}

test("a refused command never takes effect, and clients succeed later", { timeout: 180_000 }, async () => {
  const { undo, refused } = refuseMany();
  try {
    const { failures, committed } = await runSeeds(seedsFrom(1, 5));
    expect(await Promise.all(failures.map((failure) => tellFailure(failure)))).toEqual([]);
    expect(refused()).toBeGreaterThan(100);
    expect(committed).toBeGreaterThan(200);
  } finally {
    undo();
  }
});

test("a refusal after the proposal is found", { timeout: 180_000 }, async () => {
  let proposals = 0;
  const undo = patchMethod(Proposals.prototype, "submit", (_, inputs, propose) => {
    const outcome = propose(...inputs);
    const refusal = { done: false, code: "overloaded", message: "too late", ambiguous: false };
    return (proposals += 1) % 3 === 0 ? Promise.resolve([refusal]) : outcome;
  });
  try {
    expect((await runSeeds(seedsFrom(1, 2))).failures).not.toEqual([]);
  } finally {
    undo();
  }
});
