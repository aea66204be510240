/** Reads in steps: they answer from the state at their beginning, whatever is applied meanwhile. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { Query, QueryAnswer } from "../../../../src/store/model/query-model.ts";
import { decodeAnswer, encodeQuery } from "../../../../src/store/model/query-codec.ts";
import { log, query } from "../arbitraries.ts";
import { Expectations } from "../expectations.ts";
import { TestStore, tinyIndex } from "../harness.ts";
import { put, range, txn } from "../requests.ts";

/** A read that pauses as often as it can. */
class SteppedRead {
  private readonly steps: Iterator<unknown, Uint8Array | null, void>;

  constructor({ machine }: TestStore, asked: Query) {
    this.steps = machine.queryInSteps(encodeQuery(asked));
  }

  /** Undefined while there are further steps. Null if the state of the read is deleted. */
  next(): QueryAnswer | null | undefined {
    const { done, value } = this.steps.next();
    if (done !== true) return undefined;
    return value === null ? null : decodeAnswer(value)!;
  }
}

function ended(read: SteppedRead): QueryAnswer | null {
  for (;;) {
    const answer = read.next();
    if (answer !== undefined) return answer;
  }
}

describe("a read in steps", () => {
  test("returns what the same read returns at once, while commands are applied in between", async () => {
    await fc.assert(
      fc.property(log, query, fc.nat({ max: 40 }), (steps, asked, start) => {
        const expectations = new Expectations();
        const store = new TestStore({ ...expectations.limits, index: tinyIndex, stepWork: 1 });
        let read: SteppedRead | null = null;
        let [expected, compactRevision]: [QueryAnswer | null, number] = [null, 0];
        const answers: (QueryAnswer | null)[] = [];
        for (const [position, step] of steps.entries()) {
          const { reference } = expectations;
          if (position === start) {
            read = new SteppedRead(store, asked);
            [expected, compactRevision] = [reference.answer(asked), reference.compactRevision];
          }
          const answer = read?.next();
          if (answer !== undefined) {
            const isCompacted = reference.compactRevision > compactRevision;
            answers.push(answer === null && isCompacted ? expected : answer);
            read = null;
          }
          store.apply([expectations.next(step)]);
        }
        expect(answers).toEqual(answers.map(() => expected));
      }),
      { numRuns: 150 },
    );
  }, 60_000);

  test("begins again if a compaction overtakes any part of it, and does not report the compaction", () => {
    const store = new TestStore({ index: tinyIndex, stepWork: 1 });
    for (let key = 0; key < 20; key += 1) store.run(txn([put(`k${key}`, "")]));
    const reads = [txn([range("k", "l")]), txn([range("k", "l", { revision: 3 })])];
    const all = {
      kind: "reads",
      reads: reads.map((one) => ({ txn: one, revision: 0 })),
      maxAnswerBytes: 2 ** 20,
    } as const;
    const hash = { kind: "hash", revision: 0 } as const;
    const [read, hashed] = [new SteppedRead(store, all), new SteppedRead(store, hash)];
    expect([read.next(), hashed.next()]).toEqual([undefined, undefined]);
    store.run({ kind: "compact", revision: 10 });
    expect(ended(read)).toBeNull();
    expect(ended(hashed)).toMatchObject({ status: "hash", compactRevision: 0 });
  });

  test.each([
    ["a range", txn([range("k", "l")])],
    ["many short ranges", txn(Array.from({ length: 100 }, () => range("k", "l", { limit: 30 })))],
    ["a sort by value", txn([range("k", "l", { sortTarget: "value", keysOnly: true })])],
  ])("of %s counts the heap of its short items, and packs them", (_name, asked) => {
    const store = new TestStore({ stepWork: 256 });
    for (let from = 0; from < 3000; from += 100) {
      store.run(txn(Array.from({ length: 100 }, (_, at) => put(`k${from + at}`, ""))));
    }
    const reads = { kind: "reads", reads: [{ txn: asked, revision: 0 }], maxAnswerBytes: 2 ** 20 } as const;
    const bytesPerItem = Math.max(...store.machine.queryInSteps(encodeQuery(reads))) / 3000;
    expect(bytesPerItem).toBeGreaterThan(50);
    expect(bytesPerItem).toBeLessThan(300);
  });

  test("of few keys has one step", () => {
    const store = new TestStore();
    for (let key = 0; key < 100; key += 1) store.run(txn([put(`k${key}`, "")]));
    expect(new SteppedRead(store, range("k", "l")).next()).toMatchObject({ status: "range" });
  });
});
