/** `raftctl status --all` offers only a rollback that the stored data allows. */

import { expect, onTestFinished, test, vi } from "vitest";
import { createProgram } from "../../src/cli/program.ts";
import { Output } from "../../src/cli/terminal/output.ts";
import { RaftAdmin } from "../../src/client/index.ts";

test.each([
  [{ written: "0.3" }, "a rollback to 0.3"],
  [{ written: "0.4", allowed: "0.4" }, "a rollback to 0.4"],
  [{ written: "0.4", unasked: ["ROOM"] }, "The objects of ROOM can't be asked"],
  [{ written: "0.4", allowed: "0.3" }, "Releases before 0.4 can't read it"],
])("with the formats %j, status says %j", async (formats, sentence) => {
  onTestFinished(() => void vi.restoreAllMocks());
  const format = { ...formats, newest: "0.5", can_raise: true };
  vi.spyOn(globalThis, "fetch").mockRejectedValue(new Error("unexpected request"));
  vi.spyOn(RaftAdmin.prototype, "health").mockResolvedValue({ format, groups: [], findings: [] } as never);
  vi.spyOn(Output.prototype, "table").mockResolvedValue();
  const note = vi.spyOn(Output.prototype, "note").mockReturnValue();
  await createProgram().parseAsync(["status", "--all", "--url", "http://localhost", "--token", "t"], { from: "user" });
  expect(note.mock.calls.map(([text]) => text)).toEqual([expect.stringContaining(sentence)]);
});
