/** After a leak, the operator has the secret of a token, and neither its name nor its id. */

import { afterEach, expect, test, vi } from "vitest";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";

const id = "b804676a8919399f";

afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

test.each([40, 12])("a secret of %i digits names its token, and is not sent", async (digits) => {
  const requests: string[] = [];
  vi.stubGlobal("fetch", async (url: string, { method }: RequestInit) => {
    requests.push(`${method} ${new URL(url).pathname}`);
    return Response.json(method === "DELETE" ? { id, deleted: true } : { tokens: [], cursor: null });
  });
  vi.spyOn(Output.prototype, "line").mockResolvedValue();
  const words = ["token", "revoke", `dr_${id}_${"a".repeat(digits)}`, "--url", "http://localhost", "--token", "t"];
  await createProgram().parseAsync(words, { from: "user" });
  expect(requests).toEqual([`DELETE /v1/tokens/${id}`]);
});

test.each([" ", "Bearer ", "RAFT_TOKEN="])("the error for a secret behind %j does not repeat it", async (before) => {
  vi.stubGlobal("fetch", async () => Response.json({ tokens: [], cursor: null }));
  const words = ["token", "revoke", `${before}dr_${id}_abcdef`, "--url", "http://localhost", "--token", "t"];
  await expect(createProgram().parseAsync(words, { from: "user" })).rejects.toThrow(`"${before}dr_${id}_…"`);
});
