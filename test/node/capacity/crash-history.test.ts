/** Pauses between the instances of a node that fails repeatedly, and the learned limit of a full storage. */

import { expect, test } from "vitest";
import { pauseMsAfter, CrashHistory, startAfter } from "../../../src/node/capacity/crash-history.ts";
import { DefinedSnapshots } from "../../../src/node/snapshot/defined-snapshots.ts";
import { SqlNodeStorage } from "../../../src/node/storage/sql-storage.ts";
import { simpleConfiguration } from "../../../src/raft/configuration.ts";
import type { StoredLog } from "../../../src/raft/log.ts";
import { NodeSql } from "../../harness/node-sql.ts";

test("pauses grow with each failure in a row, up to five minutes, and begin anew after a calm time", () => {
  const crashes = new CrashHistory();
  const pauses: number[] = [];
  let nowMs = 0;
  for (let count = 0; count < 12; count += 1) {
    crashes.record("g/n1", "Error: the state machine failed", nowMs);
    pauses.push(pauseMsAfter(crashes.of("g/n1", nowMs)!));
    nowMs += pauses.at(-1)!;
  }
  expect(pauses.slice(0, 5)).toEqual([0, 1000, 2000, 4000, 8000]);
  expect(pauses.at(-1)).toBe(300_000);
  expect(crashes.of("g/n2", nowMs)).toBeNull();
  expect(crashes.of("g/n1", nowMs + 59_000)).not.toBeNull();
  expect(crashes.of("g/n1", nowMs + 61_000)).toBeNull();
});

test("a clock that is set back does not prolong a pause by that time", () => {
  const crashes = new CrashHistory();
  crashes.record("g/n1", "Error: the state machine failed", 3_600_000);
  expect(crashes.of("g/n1", 1000)?.atMs).toBe(1000);
  expect(crashes.of("g/n1", 2000)?.atMs).toBe(1000);
});

test("a storage that was full has the size at which it was full as its limit, for an hour", () => {
  const crashes = new CrashHistory();
  expect(crashes.limitOf("g/n1", 10_000, 0)).toBe(10_000);
  crashes.record("g/n1", "Error: database or disk is full: SQLITE_FULL", 0);
  crashes.measured("g/n1", 6000);
  crashes.measured("g/n1", 3000);
  expect(crashes.limitOf("g/n1", 10_000, 1)).toBe(6000);
  expect(crashes.limitOf("g/n1", 10_000, 3_600_000)).toBe(10_000);
});

test.each([
  [
    "A statement of the log ended with Error: string or blob too big: SQLITE_TOOBIG, and on the leader with success.",
    false,
  ],
  ["Error: the state machine failed", true],
])("after the crash %j, an outgoing snapshot remains: %s", (reason, remains) => {
  const sql = new NodeSql();
  sql.exec("CREATE TABLE t AS SELECT 1 AS a");
  const snapshot = { index: 1, term: 1, timeMs: 0, configuration: simpleConfiguration(["n1", "n2"]) };
  new DefinedSnapshots(sql).openCut("cut", "n2", snapshot, ["t"]);
  const [snapshots, log] = [new DefinedSnapshots(sql), { appliedIndex: 1 } as StoredLog];
  const storage = new SqlNodeStorage(sql, (work) => work());
  expect(startAfter({ count: 1, atMs: 0, reason, isFull: false }, storage, snapshots, log)).toBe(log);
  expect(snapshots.cut() !== null).toBe(remains);
});

test("limits of the account cause no pause, and blame no entry", () => {
  const crashes = new CrashHistory();
  const reason = "Error: Exceeded allowed rows read in Durable Objects free tier.";
  for (const nowMs of [0, 1, 2]) crashes.record("g/n1", reason, nowMs, { index: 5, term: 1 });
  expect(crashes.of("g/n1", 2)).toEqual({ count: 1, atMs: 2, reason, isFull: false });
});

test("an error of a state machine about a spending cap is no limit of the account", () => {
  const crashes = new CrashHistory();
  for (const nowMs of [0, 1]) {
    crashes.record("g/n1", "Error: Exceeded your spending cap.", nowMs, { index: 5, term: 1 });
  }
  expect(crashes.of("g/n1", 1)).toMatchObject({ count: 2, entry: { index: 5 } });
});
