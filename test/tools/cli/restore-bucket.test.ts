/** Tests the report of `raftctl restore` from the bucket. */

import { expect, onTestFinished, test, vi } from "vitest";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";
import { term } from "../../../src/store/model/terms.ts";
import { warningJson } from "../../../src/store/http/advice.ts";

test("the warning of the server is printed in the words of raftctl", async () => {
  onTestFinished(() => {
    vi.unstubAllGlobals();
    vi.restoreAllMocks();
  });
  const warning = warningJson((door) => `Backups of a deleted group need ${term(door, "flag", "former")}.`);
  const result = { from: "shop", created: 1, replaced: 0, skipped: 0, expired: 0, ...warning };
  const headers = { "content-type": "text/event-stream" };
  vi.stubGlobal("fetch", async () => new Response(`event: restored\ndata: ${JSON.stringify(result)}\n\n`, { headers }));
  vi.spyOn(Output.prototype, "line").mockResolvedValue();
  const note = vi.spyOn(Output.prototype, "note").mockReturnValue();
  const words = "restore --group shop --into shop --yes --url http://localhost --token t".split(" ");
  await createProgram().parseAsync(words, { from: "user" });
  expect(note).toHaveBeenCalledWith("Backups of a deleted group need --former.", "yellow");
});
