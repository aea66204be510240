/** Tests that raftctl warns of removing and adding a node under automatic repair. */

import { afterEach, expect, test, vi } from "vitest";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";
import { TestClient } from "../../store/http/client.ts";

const token = "token-of-the-deployment-0123456789abcdef";
const repairing = { RAFT_REPAIR: { spareRegions: ["wnam"] } };
const members = { group: "default", members: ["n1", "n3", "n4"].map((id) => ({ id, role: "voter" })) };

afterEach(() => void vi.restoreAllMocks());

/** A Worker reports the settings unless `report` does. Each change of members succeeds. */
async function run(line: string, settings: object, report?: () => Response) {
  const server = new TestClient(undefined, { API_TOKEN: token, ...settings });
  vi.spyOn(globalThis, "fetch").mockImplementation(async (url, init) => {
    if ((init?.method ?? "GET") !== "GET") return Response.json(members);
    return report?.() ?? (await server.send("GET", url as string, init));
  });
  vi.spyOn(console, "log").mockReturnValue();
  const note = vi.spyOn(Output.prototype, "note").mockReturnValue();
  const json = vi.spyOn(Output.prototype, "json").mockResolvedValue();
  const words = ["members", ...line.split(" "), "--json", "--url", "https://store.test", "--token", token];
  await createProgram().parseAsync(words, { from: "user" });
  return { notes: note.mock.calls.map(([text]) => text), results: json.mock.calls.map(([result]) => result) };
}

test.each(["remove n3 --force", "add n3"])(
  "`members %s` under automatic repair names `members replace`, and makes the change",
  async (line) => {
    expect(await run(line, repairing)).toEqual({
      notes: [expect.stringMatching(/^Automatic repair is on.*`raftctl members replace ID`/)],
      results: [members],
    });
  },
);

test.each(["remove n3 --force", "add n3"])("`members %s` does not warn without automatic repair", async (line) => {
  expect(await run(line, { RAFT_REPAIR: undefined })).toEqual({ notes: [], results: [members] });
});

test("a new learner gets no warning, because it adds no voter", async () => {
  expect(await run("add n4 --learner", repairing)).toEqual({ notes: [], results: [members] });
});

test.each([
  [403, "forbidden"],
  [404, "not_found"],
])("a server that answers %i for its settings does not stop the change", async (status, code) => {
  const refuse = () => Response.json({ error: code, message: "No." }, { status });
  expect(await run("remove n3", repairing, refuse)).toEqual({ notes: [], results: [members] });
});
