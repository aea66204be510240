/** Compares the store with the reference on generated logs. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { CommandResult } from "../../../../src/store/model/model.ts";
import type { Query } from "../../../../src/store/model/query-model.ts";
import { newestRules, writtenRules } from "../../../../src/store/model/rules.ts";
import { indexLimits, log, type LogStep, query } from "../arbitraries.ts";
import { type Applied, Expectations } from "../expectations.ts";
import { TestStore } from "../harness.ts";
import { range } from "../requests.ts";

function check(applied: readonly Applied[], results: readonly CommandResult[]): void {
  for (const [position, { expected, reasons }] of applied.entries()) {
    const result = results[position]!;
    if (expected.status === "refused" && result.status === "refused" && reasons.has(result.refusal.reason)) continue;
    expect(result).toEqual(expected);
  }
}

/** Cuts a log into batches, which are applied one a turn. */
function batchesOf(steps: readonly LogStep[], applied: readonly Applied[], oneByOne: boolean): Applied[][] {
  const batches: Applied[][] = [];
  for (const [position, one] of applied.entries()) {
    if (oneByOne || position === 0 || steps[position]!.newBatch) batches.push([]);
    batches.at(-1)!.push(one);
  }
  return batches;
}

/** The rules of the first release, those that this one writes, or the next ones. */
const rules = fc.constantFrom(0, writtenRules, newestRules);

const everything = range("", "\0");

describe("the store and the reference", () => {
  test("return equal results and answers, for the present state and past revisions", async () => {
    await fc.assert(
      fc.property(
        log,
        fc.array(query, { minLength: 1, maxLength: 8 }),
        rules,
        indexLimits,
        (steps, queries, writtenBy, index) => {
          const expectations = new Expectations(writtenBy);
          const store = new TestStore({ ...expectations.limits, index });
          store.rules = writtenBy;
          const { reference } = expectations;
          const applied = steps.map((step) => expectations.next(step));
          for (const batch of batchesOf(steps, applied, false)) {
            check(batch, store.apply(batch));
            if (steps[applied.indexOf(batch[0]!)]!.restart) store.restart();
          }
          for (const asked of queries) expect(store.query(asked)).toEqual(reference.answer(asked));
          for (let revision = reference.compactRevision - 1; revision <= reference.revision + 1; revision += 1) {
            const asked = { ...everything, revision };
            expect(store.query(asked)).toEqual(reference.answer(asked));
          }
          expect(store.query({ kind: "status" })).toMatchObject({
            ...reference.status,
            revision: reference.revision,
            compactRevision: reference.compactRevision,
          });
        },
      ),
      { numRuns: 120 },
    );
  }, 60_000);

  test("return equal answers between any two commands", async () => {
    await fc.assert(
      fc.property(log, query, indexLimits, (steps, asked, index) => {
        const expectations = new Expectations();
        const store = new TestStore({ ...expectations.limits, index });
        for (const step of steps) {
          store.apply([expectations.next(step)]);
          expect(store.query(asked)).toEqual(expectations.reference.answer(asked));
        }
      }),
      { numRuns: 50 },
    );
  }, 60_000);
});

describe("two nodes", () => {
  test("have the same state after the same log, regardless of batches, restarts and merges", async () => {
    await fc.assert(
      fc.property(log, indexLimits, indexLimits, (steps, index, merges) => {
        const expectations = new Expectations();
        const { eraRows, deletedRows } = index;
        const one = new TestStore({ ...expectations.limits, index });
        const other = new TestStore({ ...expectations.limits, index: { ...merges, eraRows, deletedRows } });
        const applied = steps.map((step) => expectations.next(step));
        for (const batch of batchesOf(steps, applied, true)) one.apply(batch);
        for (const batch of batchesOf(steps, applied, false)) {
          other.apply(batch);
          if (steps[applied.indexOf(batch[0]!)]!.restart) other.restart();
        }
        expect(other.state()).toEqual(one.state());
        const hash: Query = { kind: "hash", revision: 0 };
        expect(other.query(hash)).toEqual(one.query(hash));
      }),
      { numRuns: 80 },
    );
  }, 60_000);
});
