/** Tests `rows` against prepared responses. */

import { afterEach, expect, test, vi } from "vitest";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";

afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

const count = 10_000;

test.each([
  { worker: "this release", maxLimit: 5000, requests: 2, writes: 2 },
  { worker: "0.10.0", maxLimit: 1000, requests: 11, writes: 10 },
])("rows --all takes the longest pages of $worker, and prints each at once", async ({ maxLimit, requests, writes }) => {
  const fetch = vi.fn<(url: string) => Promise<Response>>(async (url) => {
    const query = new URL(url).searchParams;
    const [from, limit] = [Number(query.get("after")), Number(query.get("limit"))];
    const error = { code: "invalid_parameter", message: "Refused.", ambiguous: false };
    if (limit > maxLimit) return Response.json({ error }, { status: 400 });
    const rows = Array.from({ length: limit }, (_, at) => [from + at]);
    const next = from + limit < count ? String(from + limit) : null;
    return Response.json({ warning: null, columns: ["id"], rows, examined: limit, next });
  });
  vi.stubGlobal("fetch", fetch);
  const write = vi.spyOn(Output.prototype, "write").mockResolvedValue();
  const line = "rows t --all --json --group BOOK/acme --url http://localhost --token t";
  await createProgram().parseAsync(line.split(" "), { from: "user" });
  expect([fetch.mock.calls.length, write.mock.calls.length]).toEqual([requests, writes]);
  expect(write.mock.calls.join("")).toBe(Array.from({ length: count }, (_, id) => `{"id":${id}}\n`).join(""));
});
