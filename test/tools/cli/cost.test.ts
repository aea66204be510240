/** `raftctl cost` forecasts a month only from enough counts. */

import { expect, onTestFinished, test, vi } from "vitest";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";
import { RaftAdmin } from "../../../src/client/index.ts";
import { costOf } from "../../../src/deployment/health/cost.ts";

test.each([
  [5000, [], 1],
  [5000, ["--all"], 1],
  [3_600_000, [], 3],
  [3_600_000, ["--all"], 4],
])("after %d ms, cost %j has %d totals", async (countedMs, flags, totals) => {
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(globalThis, "fetch").mockRejectedValue(new Error("unexpected request"));
  const sinceMs = Date.UTC(2030, 0, 2);
  const cost = costOf(
    [{ sinceMs, firstMs: sinceMs, requests: 9, rows: 9, awakeMs: 9, reads: 9, writes: 9, bytes: 9 }],
    sinceMs + countedMs,
  );
  vi.spyOn(RaftAdmin.prototype, "status").mockResolvedValue({ cost, nodes: [] } as never);
  vi.spyOn(RaftAdmin.prototype, "health").mockResolvedValue({ groups: [{ group: "a", cost }], findings: [] } as never);
  vi.spyOn(Output.prototype, "note").mockReturnValue();
  const table = vi.spyOn(Output.prototype, "table").mockResolvedValue();
  await createProgram().parseAsync(["cost", "--url", "http://localhost", "--token", "t", ...flags], { from: "user" });
  expect(JSON.stringify(table.mock.lastCall?.[0].at(-1)).match(/\$/g)).toHaveLength(totals);
});
