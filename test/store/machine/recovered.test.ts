/** A store after a forced recovery, without the commands that only lost nodes had. */

import { afterEach, describe, expect, test, vi } from "vitest";
import { maxRaisedRevision } from "../../../src/store/model/limits.ts";
import type { LeaseId } from "../../../src/store/model/model.ts";
import { decisionRules, liveRules } from "../../../src/store/model/rules.ts";
import { TestStore, tinyIndex } from "./harness.ts";
import { bytes, put, range, remove, txn, watchOf } from "./requests.ts";
import { Reader } from "./watch/watching.ts";

/** More than any lost majority can have written. */
const many = 10 ** 10;

function recover(store: TestStore): void {
  store.database.transaction(() => store.machine.recovered());
  store.restart();
}

function grant(store: TestStore): LeaseId {
  const result = store.run({ kind: "leaseGrant", id: "0", ttlMs: 60_000 });
  return result.status === "lease" ? result.id : "";
}

afterEach(() => void vi.useRealTimers());

describe("a recovered store", () => {
  test("reuses no revision and no lease id of a lost command", () => {
    const store = new TestStore({ index: tinyIndex });
    const { revision } = store.run(txn([put("a", "1")]));
    const lease = grant(store);
    recover(store);
    expect(store.run(txn([put("a", "2")])).revision).toBeGreaterThan(revision + many);
    expect(Math.abs(Number(grant(store)) - Number(lease))).toBeGreaterThan(many);
  });

  test.each([decisionRules, liveRules])(
    "reuses no number of a group that was recovered from another survivor before, under rules %i",
    (rules) => {
      const recoverAt = (systemMs: number): readonly [number, number] => {
        const store = new TestStore({ index: tinyIndex });
        store.rules = rules;
        store.run(txn([put("a", "1")]));
        vi.setSystemTime(systemMs);
        recover(store);
        return [store.run(txn([put("a", "2")])).revision, Number(grant(store))];
      };
      const [earlier, later] = [recoverAt(Date.UTC(2027, 0)), recoverAt(Date.UTC(2027, 0) + 1)];
      expect(later[0]).toBeGreaterThan(earlier[0] + 900);
      expect(Math.abs(later[1] - earlier[1])).toBeGreaterThan(900);
    },
  );

  test("keeps its keys, and deletes their history", () => {
    const store = new TestStore({ index: tinyIndex });
    for (const value of ["1", "2", "3", "4", "5"]) store.run(txn([put("a", value), put(`b${value}`, value)]));
    const before = store.query(range("", "\0"));
    recover(store);
    const after = store.query(range("", "\0"));
    expect(after).toEqual({ ...before, revision: after.revision });
    expect(store.query(range("a", null, { revision: 3 }))).toMatchObject({ refusal: { reason: "compacted" } });
    store.run({ kind: "timer" });
    expect(store.machine.nextTimerMs()).toBeNull();
    expect(store.query(range("", "\0"))).toEqual(after);
    // The history of the recovered group can be read as usual.
    const { revision } = store.run(txn([put("a", "6")]));
    store.run(txn([put("a", "7")]));
    store.restart();
    const past = store.query(range("a", null, { revision }));
    expect(past).toMatchObject({ range: { items: [{ modRevision: revision, version: 6 }] } });
  });

  test("keeps commands that depend on uncertain ones, and gives their changes new revisions in the same order", () => {
    const store = new TestStore({ index: tinyIndex });
    const known = store.run(txn(["old", "x/1", "x/2", "x/3", "x/4"].map((key) => put(key, "0")))).revision;
    store.machine.recovering();
    let { revision } = store.run(txn([put("balance", "1", { lease: grant(store) }), put("old", "1")]));
    for (const value of ["2", "3"]) {
      const isUnchanged = { key: bytes("balance"), rangeEnd: null, target: "mod", result: "equal" } as const;
      const update = txn([put("balance", value, { ignoreLease: true })], [{ ...isUnchanged, operand: revision }]);
      ({ revision } = store.run(update));
    }
    store.run(txn([remove("x/", "x0")]));
    recover(store);
    const answer = store.query(range("", "\0"));
    const [balance, old, ...others] = answer.status === "range" ? answer.range.items : [];
    expect(others).toEqual([]);
    expect(balance).toMatchObject({ value: bytes("3"), version: 3, createRevision: old!.modRevision });
    expect(balance!.modRevision).toBe(old!.modRevision + 2);
    expect([old!.createRevision, old!.modRevision > many]).toEqual([known, true]);
    expect(answer.revision).toBeGreaterThan(balance!.modRevision);
    while (store.machine.nextTimerMs() === store.nowMs) store.run({ kind: "timer" });
    expect(store.query(range("", "\0"))).toEqual(answer);
    expect(store.rows("kv_revisions")).toBe(2);
  });

  test("cancels every earlier watch as compacted, wherever it stopped", () => {
    const store = new TestStore();
    for (const value of ["1", "2", "3"]) store.run(txn([put("a", value)]));
    recover(store);
    store.run(txn([put("a", "4")]));
    // The store was at revision 4, and some readers have seen lost revisions.
    for (const startRevision of [2, 4, 5, 6, 1000]) {
      const reader = new Reader().begin(store.machine, watchOf("a", null, { startRevision }));
      expect(reader.messages).toEqual([expect.objectContaining({ type: "canceled", reason: "compacted" })]);
    }
  });

  test("finds each revision after the highest raise among the uncertain commands", () => {
    const store = new TestStore();
    store.machine.recovering();
    store.run({ kind: "raise", revision: maxRaisedRevision });
    recover(store);
    const revisions = ["1", "2", "3", "4"].map((value) => store.run(txn([put("a", value), put("b", value)])).revision);
    // A search that does not end would not let the test time out.
    const { sql } = store.database;
    const exec = sql.exec.bind(sql);
    let statements = 0;
    sql.exec = (statement, ...bindings) => {
      if ((statements += 1) > 5000) throw new Error("the search does not end");
      return exec(statement, ...bindings);
    };
    for (const [at, revision] of revisions.entries()) {
      expect(store.run({ kind: "compact", revision })).toMatchObject({ status: "compacted" });
      expect(store.query(range("a", null, { revision }))).toMatchObject({ range: { items: [{ version: at + 1 }] } });
    }
  });

  test("has numbers below 2^53 after thousands of recoveries", () => {
    const store = new TestStore();
    for (let recoveries = 0; recoveries < 5000; recoveries += 1) store.machine.recovered();
    expect(store.run(txn([put("a", "1")])).revision).toBeLessThan(2 ** 52);
    expect(Number(grant(store))).toBeLessThan(2 ** 53);
    expect(store.query(range("a"))).toMatchObject({ range: { items: [{ version: 1 }] } });
  });
});
