/** Results with many items: they are read after the turn of their command, by the node with the caller. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { encodeCommand } from "../../../../src/store/model/command-codec.ts";
import type { CommandResult, Operation } from "../../../../src/store/model/model.ts";
import { decodeResult } from "../../../../src/store/model/result-codec.ts";
import type { LateSteps } from "../../../../src/node/state-machine.ts";
import { log } from "../arbitraries.ts";
import { countedStore } from "../counted-rows.ts";
import { Expectations } from "../expectations.ts";
import { TestStore, tinyIndex } from "../harness.ts";
import { put, range, remove, txn } from "../requests.ts";
import { extent } from "../../../harness/extent.ts";

type Steps = Iterator<unknown, Uint8Array, void>;

const keys = 4000;
const value = "v".repeat(500);

/** A store with many keys, and a function that counts the rows which the statements of some work return. */
function fullStore(): ReturnType<typeof countedStore> {
  const { store, rowsOf } = countedStore();
  for (let from = 0; from < keys; from += 100) {
    store.run(txn(Array.from({ length: 100 }, (_, at) => put(`k${from + at}`, value))));
  }
  return { store, rowsOf };
}

function completed(steps: Steps): { result: CommandResult; count: number } {
  for (let count = 1; ; count += 1) {
    const { done, value: bytes } = steps.next();
    if (done === true) return { result: decodeResult(bytes)!, count };
  }
}

describe("a result with many items", () => {
  test.each<[string, Operation]>([
    ["a deletion", remove("k", "l", { previous: "values" })],
    ["a read beside a write", range("k", "l")],
    ["a descending read", range("k", "l", { sortOrder: "descend" })],
    ["a sorted read", range("k", "l", { sortTarget: "mod", sortOrder: "descend" })],
    ["a read sorted by values", range("k", "l", { sortTarget: "value" })],
    ["a filtered read", range("k", "l", { minCreateRevision: 1 })],
  ])("of %s is not read in the turn of its command", (_, operation) => {
    const { store, rowsOf } = fullStore();
    const command = txn([put("other", ""), operation]);
    let late: Steps | null = null;
    store.finishLater = (_index, begin) => void (late = begin());
    expect(rowsOf(() => store.run(command))).toBeLessThan(200);
    const { result, count } = completed(late!);
    expect(count).toBeGreaterThan(3);
    const same = fullStore().store.run(command);
    expect(result).toEqual(same);
    const [, second] = result.status === "txn" ? result.txn.results : [];
    expect(second?.kind === "delete" ? second.previous : second?.kind === "range" && second.items).toHaveLength(keys);
  });

  test("is not read at all if no caller waits for it", () => {
    const { store, rowsOf } = fullStore();
    store.finishLater = () => {};
    expect(rowsOf(() => store.run(txn([remove("k", "l", { previous: "values" })])))).toBeLessThan(200);
  });

  test("counts as held with its values, which a compaction may read at any time", () => {
    const { store } = fullStore();
    let heldBytes = 0;
    store.finishLater = (_index, begin) => void (heldBytes = begin().heldBytes ?? 0);
    store.run(txn([put("other", ""), range("k", "l")]));
    expect(heldBytes).toBeGreaterThan(keys * value.length);
  });

  test("is complete at once if the store keeps it under an idempotency key", () => {
    const { store } = fullStore();
    store.finishLater = () => expect.unreachable();
    const idempotency = { key: "once", fingerprint: new Uint8Array(32), session: "" };
    const command = txn([remove("k1", "k2", { previous: "values" })]);
    const result = store.run(command, 0, idempotency);
    expect(result).toMatchObject({ txn: { results: [{ deleted: 1111, previous: { length: 1111 } }] } });
    expect(store.run(command, 0, idempotency)).toEqual(result);
  });

  test("is read before a compaction deletes its rows", () => {
    const store = new TestStore({ index: tinyIndex, stepWork: 10 });
    for (let key = 0; key < 600; key += 1) store.run(txn([put(`k${key}`, `${key}`)]));
    let late: Steps | null = null;
    store.finishLater = (_index, begin) => void (late = begin());
    store.run(txn([remove("k", "l", { previous: "values" })]));
    const { revision } = store.run(txn([put("other", "")]));
    store.run({ kind: "compact", revision });
    while (store.machine.nextTimerMs() !== null) store.run({ kind: "timer" });
    expect(store.rows("kv_revisions")).toBe(1);
    expect(completed(late!).result).toMatchObject({ txn: { results: [{ deleted: 600, previous: { length: 600 } }] } });
  });

  test("is what it was at its command, whatever is written or compacted until it is read", async () => {
    await fc.assert(
      fc.property(log, fc.array(fc.nat({ max: 3 }), { minLength: 1 }), (steps, paces) => {
        const expectations = new Expectations();
        const store = new TestStore({ ...expectations.limits, index: tinyIndex, stepWork: 1 });
        const late: { steps: Steps; expected: CommandResult }[] = [];
        const proceed = (most: number): void => {
          for (let step = 0; step < most && late[0] !== undefined; step += 1) {
            const { steps: rest, expected } = late[0];
            const { done, value: bytes } = rest.next();
            if (done !== true) continue;
            expect(decodeResult(bytes)).toEqual(expected);
            late.shift();
          }
        };
        for (const [at, step] of steps.entries()) {
          const { expected, ...command } = expectations.next(step);
          store.finishLater = (_index, begin) => void late.push({ steps: begin(), expected });
          store.apply([command]);
          proceed(paces[at % paces.length]!);
        }
        proceed(Number.POSITIVE_INFINITY);
        expect(late).toEqual([]);
      }),
      { numRuns: extent({ share: 50, all: 150 }) },
    );
  }, 60_000);
});

test.each([false, true])("a turn keeps many long results only for callers that wait (keys: %s)", (hasKeys) => {
  const store = new TestStore();
  const commands = Array.from({ length: 12 }, (_, index) => {
    const idempotency = hasKeys ? { key: "once", fingerprint: new Uint8Array(32), session: "" } : null;
    const command = encodeCommand({ body: txn([put("other", ""), range("large")]), idempotency });
    return { index, term: 1, timeMs: store.nowMs, command };
  });
  store.run(txn([put("large", "", { value: new Uint8Array(1_000_000) })]));
  let late: Steps | null = null;
  const results = store.machine.apply(commands, (index, begin) => void (index === 10 && (late = begin())));
  expect(results.reduce((sum, { length }) => sum + length, 0)).toBeLessThan(6_000_000);
  const read = { items: [{ valueBytes: 1_000_000 }] };
  expect(completed(late!).result).toMatchObject({ revision: hasKeys ? 3 : 13, txn: { results: [{}, read] } });
});

test("a turn holds few long results even if all callers wait, and applies all commands", () => {
  const store = new TestStore();
  const large = txn([put("large", "", { value: new Uint8Array(1_000_000) })]);
  const bodies = [large, ...Array.from({ length: 40 }, () => txn([put("other", ""), range("large")]))];
  const commands = bodies.map((body, index) => {
    return { index, term: 1, timeMs: store.nowMs, command: encodeCommand({ body, idempotency: null }) };
  });
  const late: LateSteps[] = [];
  store.machine.apply(commands, (_index, begin) => void late.push(begin()));
  expect(late.reduce((sum, { heldBytes = 0 }) => sum + heldBytes, 0)).toBeLessThan(27_000_000);
  expect(completed(late[20]!).result).toMatchObject({ status: "txn" });
  expect(() => late.at(-1)!.next()).toThrow("too much memory");
  expect(store.query({ kind: "status" })).toMatchObject({ revision: 1 + bodies.length });
});
