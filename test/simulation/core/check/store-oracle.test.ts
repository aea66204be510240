/** The timer commands that the simulator accepts from a leader. */

import { expect, test } from "vitest";
import { encodeCommand } from "../../../../src/store/model/command-codec.ts";
import type { CommandBody } from "../../../../src/store/model/model.ts";
import { put, remove, txn } from "../../../store/machine/requests.ts";
import { StoreOracle } from "./store-oracle.ts";

function commit(bodies: readonly CommandBody[]): void {
  const oracle = new StoreOracle();
  for (const [at, body] of bodies.entries()) {
    const data = encodeCommand({ body, idempotency: null });
    oracle.commands.begin(data);
    oracle.committed({ index: at + 1, term: 1, kind: "command", timeMs: 1, data });
  }
}

const fill = txn([put("a1", "1"), put("a2", "1")]);
const timer = { kind: "timer" } as const;

test("a timer may write the rows of a deletion, also if its transaction puts as many keys", () => {
  const exchange = txn([remove("a", "b"), put("c1", "1"), put("c2", "1")]);
  expect(() => commit([fill, exchange, timer, timer])).not.toThrow();
  expect(() => commit([fill, exchange, timer, timer, timer])).toThrow("nothing was due");
});

test("no timer is due after puts alone", () => {
  expect(() => commit([fill, timer])).toThrow("nothing was due");
});
