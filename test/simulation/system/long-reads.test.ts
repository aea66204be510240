/** Tests the whole product with reads that pause after each key. */

import { afterAll, beforeAll, expect, test } from "vitest";
import { KeyValueNode } from "../../../src/store/node.ts";
import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { patchMethod } from "../core/patch.ts";
import { parsePlot } from "./plot.ts";
import { run } from "./run.ts";

let undo = (): void => undefined;
let pauses = 0;

beforeAll(() => {
  const undoMachine = patchMethod(KeyValueNode.prototype, "createStateMachine", (_, [sql]) => {
    return new KeyValueMachine(sql as Sql, { stepWork: 1 });
  });
  const undoSteps = patchMethod(KeyValueMachine.prototype, "queryInSteps", (_, inputs, original) => {
    return counted(original(...inputs) as Iterator<unknown, Uint8Array | null, void>);
  });
  undo = () => {
    undoMachine();
    undoSteps();
  };
});

afterAll(() => undo());

function* counted(steps: Iterator<unknown, Uint8Array | null, void>): Generator<undefined, Uint8Array | null, void> {
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
    pauses += 1;
    yield;
  }
}

test("reads in steps are linearizable through faults", async () => {
  const failures = [];
  for (const seed of [2, 3, 4]) {
    const plot = parsePlot("first-acquire put ambush acquire release heal acquire get", seed);
    failures.push((await run(seed, { plot })).failure);
  }
  expect(failures).toEqual([null, null, null]);
  expect(pauses).toBeGreaterThan(0);
});
