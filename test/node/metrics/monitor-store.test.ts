/** Tests the storage of the monitor. */

import { expect, onTestFinished, test, vi } from "vitest";
import { MonitorStore } from "../../../src/node/metrics/monitor-store.ts";
import { NodeSql } from "../../harness/node-sql.ts";

test("the notes of all groups are listed without parsing any", () => {
  const store = new MonitorStore(new NodeSql());
  const notes = [{ group: "a", report: { text: '"é' }, announced: "", backup: null }];
  store.answer({ kind: "write", notes });
  store.answer({ kind: "woke", group: "b" });
  const parse = vi.spyOn(JSON, "parse");
  onTestFinished(() => parse.mockRestore());
  const listed = store.answer({ kind: "list", limit: 10 });
  expect(parse).toHaveBeenCalledTimes(0);
  expect(JSON.parse(listed!)).toEqual([
    { ...notes[0], wakes: 0 },
    { group: "b", wakes: 1 },
  ]);
});
