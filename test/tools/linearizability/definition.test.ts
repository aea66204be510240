/** Compares the checker with the definition on random small histories, valid and invalid. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { isLinearizable, isLinearizableByCount } from "./brute-force.ts";
import { checkLinearizability } from "../../../src/tools/linearizability/check.ts";
import { historyUntil } from "../../../src/tools/linearizability/history.ts";
import { keyValueModel, modelOfRevisions } from "../../../src/tools/linearizability/key-value-model.ts";
import { histories } from "./random-history.ts";

const runs = { numRuns: 2000 };

test("agrees with the definition for one key", async () => {
  const verdicts = { linearizable: 0, violated: 0 };
  await fc.assert(
    fc.property(histories(["a"], 6), (history) => {
      const expected = isLinearizable(history) ? "linearizable" : "violated";
      expect(checkLinearizability(keyValueModel, history).verdict).toBe(expected);
      verdicts[expected] += 1;
    }),
    runs,
  );
  // The comparison only means something if there are histories of both kinds.
  expect(Math.min(...Object.values(verdicts))).toBeGreaterThan(runs.numRuns / 20);
});

test("agrees with the definition for lists of two keys", async () => {
  const verdicts = { linearizable: 0, violated: 0 };
  await fc.assert(
    fc.property(histories(["a", "b"], 6), (history) => {
      // Without a list the keys are checked separately, and their revisions are not compared.
      fc.pre(history.some(({ call }) => call.kind === "list"));
      const expected = isLinearizable(history) ? "linearizable" : "violated";
      expect(checkLinearizability(keyValueModel, history).verdict).toBe(expected);
      verdicts[expected] += 1;
    }),
    runs,
  );
  expect(Math.min(...Object.values(verdicts))).toBeGreaterThan(runs.numRuns / 20);
});

test("a violated history is linearizable up to some time", async () => {
  await fc.assert(
    fc.property(histories(["a"], 8), fc.nat(30), (history, atMs) => {
      const whole = checkLinearizability(keyValueModel, history).verdict;
      const part = checkLinearizability(keyValueModel, historyUntil(history, atMs)).verdict;
      expect(whole === "linearizable" ? part : "linearizable").toBe("linearizable");
    }),
    runs,
  );
});

test("reports no valid store that counts its writes, and finds most violations", async () => {
  const found = { linearizable: 0, violated: 0, missed: 0 };
  await fc.assert(
    fc.property(histories(["a", "b"], 6, true), (history) => {
      fc.pre(history.some(({ call }) => call.kind === "list"));
      const { verdict } = checkLinearizability(modelOfRevisions([]), history);
      const isRight = isLinearizableByCount(history);
      expect(isRight && verdict !== "linearizable").toBe(false);
      if (isRight) found.linearizable += 1;
      else if (verdict === "violated") found.violated += 1;
      // A revision may always belong to a write that the history does not contain.
      else found.missed += 1;
    }),
    runs,
  );
  expect(Math.min(found.linearizable, found.violated)).toBeGreaterThan(runs.numRuns / 20);
  expect(found.missed).toBeLessThan(found.violated / 2);
});
