/** Tests the records of commands in the log, also those of an earlier version. */

import { expect, test } from "vitest";
import { MalformedError } from "../../../src/support/bytes/records.ts";
import { decodeLogRecord, encodeLogRecord, type WholeRecord } from "../../../src/classes/machine/log-record.ts";
import { encodeValue } from "../../../src/classes/codec/values.ts";
import { fromHex } from "../../node/hex.ts";

const sale: WholeRecord = {
  kind: "command",
  timeMs: 1234,
  result: new Uint8Array([7]),
  kept: { call: "c1", untilMs: 5678 },
  changes: [
    {
      statement: "INSERT INTO lines VALUES (?, ?)",
      bindings: encodeValue(["tea", 2], "The bindings contain"),
      failure: null,
    },
  ],
};

test("a record is read as it was written", () => {
  const migration: WholeRecord = { kind: "migration", version: 3, changes: sale.changes };
  for (const record of [sale, migration]) expect(encodeLogRecord(record).map(decodeLogRecord)).toEqual([record]);
});

test("a command of format 2 is read, unless a statement of it failed", () => {
  const earlier =
    "020000000000000004d2000000010701000000026331000000000000162e000000010000001f494e5345525420494e544f206c696e65732056414c5545532028" +
    "3f2c203f290000000100000000000000170a0000000206010000000374656104400000000000000000";
  expect(decodeLogRecord(fromHex(earlier))).toEqual(sale);
  expect(() => decodeLogRecord(fromHex(earlier.replace(/00$/, "01")))).toThrow(MalformedError);
  // The leader makes the migration again.
  expect(decodeLogRecord(fromHex("0202"))).toEqual({ kind: "noMigration" });
});
