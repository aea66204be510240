/** `raftctl cost` forecasts a month only from enough counts, and sums all kinds of group. */

import { expect, onTestFinished, test, vi } from "vitest";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";
import { RaftAdmin, RaftError } from "../../../src/client/index.ts";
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
  vi.spyOn(RaftAdmin.prototype, "health").mockResolvedValue({
    groups: [{ group: "a", cost }],
    findings: [],
    bindings: [],
  } as never);
  vi.spyOn(Output.prototype, "note").mockReturnValue();
  const table = vi.spyOn(Output.prototype, "table").mockResolvedValue();
  await createProgram().parseAsync(["cost", "--url", "http://localhost", "--token", "t", ...flags], { from: "user" });
  expect(JSON.stringify(table.mock.lastCall?.[0].at(-1)).match(/\$/g)).toHaveLength(totals);
});

test("cost --all adds each object to the sum, and says how many it leaves out", async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(globalThis, "fetch").mockRejectedValue(new Error("unexpected request"));
  const sinceMs = Date.UTC(2030, 0, 2);
  const usage = { sinceMs, firstMs: sinceMs, requests: 0, rows: 2e6, awakeMs: 0, reads: 0, writes: 0, bytes: 0 };
  const cost = costOf([usage], sinceMs + 5000);
  const objects = Array.from({ length: 70 }, (_, at) => ({ group: `SHOP/${at}`, cost: null }));
  const groups = [{ group: "default", cost }, ...objects.slice(0, 50)];
  vi.spyOn(RaftAdmin.prototype, "health").mockResolvedValue({ groups, findings: [], bindings: [{}] } as never);
  vi.spyOn(RaftAdmin.prototype, "listClasses").mockResolvedValue({ classes: [] } as never);
  const page = { groups: objects, next: null, missing: [] };
  vi.spyOn(RaftAdmin.prototype, "listRegisteredGroups").mockResolvedValue(page as never);
  const failure = new RaftError("unavailable", "No node responds.");
  vi.spyOn(RaftAdmin.prototype, "status")
    .mockRejectedValueOnce(failure)
    .mockResolvedValue({ cost } as never);
  const note = vi.spyOn(Output.prototype, "note").mockReturnValue();
  const table = vi.spyOn(Output.prototype, "table").mockResolvedValue();
  await createProgram().parseAsync(["cost", "--url", "http://localhost", "--token", "t", "--all"], { from: "user" });
  expect(table.mock.lastCall?.[0]).toHaveLength(73);
  expect(table.mock.lastCall?.[0].at(-1)?.slice(0, 2)).toEqual(["all groups", "$140"]);
  expect(note.mock.calls.join()).toContain("leaves out 1 group ");
});
