/** The results that the store predicts for commands that follow others, which are not applied yet. */

import { expect, test } from "vitest";
import { encodeCommand } from "../../../src/store/model/command-codec.ts";
import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import type { PutOperation } from "../../../src/store/model/model.ts";
import { trimRules } from "../../../src/store/model/rules.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import type { CommittedCommand } from "../../../src/node/state-machine.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { put, txn } from "./requests.ts";

function committed(index: number, operation: PutOperation, maxAnswerBytes = 1000): CommittedCommand {
  const command = encodeCommand({ body: txn([operation]), idempotency: null, maxAnswerBytes });
  return { index, term: 1, timeMs: 1000, command };
}

test("a put that follows one that may be refused for its answer is not predicted", () => {
  const machine = new KeyValueMachine(new NodeSql());
  machine.apply([committed(1, put("long", "x".repeat(2000)))]);
  const refused = committed(2, put("long", "y", { previous: "values" }));
  const next = committed(3, put("a", "1"));
  const predicted = machine.predictAfter([refused], next);
  const [, applied] = machine.apply([refused, next]);
  expect([null, applied]).toContainEqual(predicted);
});

test("a small transaction is also predicted as the line of a batch", () => {
  const machine = new KeyValueMachine(new NodeSql());
  const command = encodeCommand({ body: txn([txn([put("a", "1")])]), idempotency: null });
  const entry = { index: 1, term: 1, timeMs: 1000, command };
  expect([machine.predictResult(entry)]).toEqual(machine.apply([entry]));
});

test("a prediction that fails leaves no trace", () => {
  const database = new NodeSql();
  let fails = false;
  const sql: Sql = {
    exec: (statement, ...bindings) => {
      if (fails) throw new Error("broken");
      return database.exec(statement, ...bindings);
    },
  };
  new KeyValueMachine(database).apply([committed(1, put("b", "1"))]);
  const [machine, other] = [new KeyValueMachine(sql), new KeyValueMachine(new NodeSql())];
  other.apply([committed(1, put("b", "1"))]);
  const [first, second] = [committed(2, put("a", "1")), committed(3, put("b", "2"))];
  fails = true;
  expect(() => machine.predictAfter([first], second)).toThrow("broken");
  fails = false;
  expect(machine.apply([first, second])).toEqual(other.apply([first, second]));
});

test("a command is predicted by the rules of its entry", () => {
  const machine = new KeyValueMachine(new NodeSql());
  machine.apply([committed(1, put("a", "1", { metadata: `"${"日".repeat(330)}"` }))]);
  // The previous item fits only if its metadata counts by characters.
  const earlier = { ...committed(2, put("a", "2", { previous: "values" })), rules: trimRules };
  expect([machine.predictResult(earlier)]).toEqual(machine.apply([earlier]));
});

test("the prediction for an entry that another leader has replaced is not used again", () => {
  const machine = new KeyValueMachine(new NodeSql());
  const [first, lost, kept] = [committed(1, put("a", "1")), committed(2, put("b", "1")), committed(2, put("a", "2"))];
  machine.predictAfter([first], lost);
  expect(machine.predictAfter([first], kept)).toEqual(machine.apply([first, kept])[1]);
});

test("a prediction is not used again after the state has changed", () => {
  const machine = new KeyValueMachine(new NodeSql());
  const [first, second] = [committed(2, put("a", "1")), committed(3, put("b", "1"))];
  machine.predictAfter([first], second);
  machine.apply([committed(1, put("b", "0"))]);
  expect(machine.predictAfter([first], second)).toEqual(machine.apply([first, second])[1]);
});
