/** Tests `group --partitions` against a server that has only a list of groups. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";

const groups = new Set<string>();
let failing = "";

function respond(url: string, { method }: RequestInit): Response {
  const group = new URL(url).pathname.slice("/v1/groups/".length);
  if (group === failing || (method === "GET" && !groups.has(group))) {
    const code = group === failing ? "unavailable" : "not_found";
    return Response.json({ error: { code, message: "Refused.", ambiguous: false } }, { status: 409 });
  }
  if (method === "PUT" && url.includes("partitioned=true")) groups.add(group);
  if (method === "DELETE") groups.delete(group);
  return Response.json({ group, remaining: [] });
}

function run(line: string): Promise<unknown> {
  return createProgram().parseAsync(`group ${line} --url http://localhost --token t`.split(" "), { from: "user" });
}

beforeEach(() => {
  groups.clear();
  vi.stubGlobal("fetch", async (url: string, init: RequestInit) => respond(url, init));
  vi.spyOn(Output.prototype, "line").mockResolvedValue();
  vi.spyOn(Output.prototype, "note").mockReturnValue();
});

afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

test("a second run completes the partitions, and only their number deletes them", async () => {
  failing = "shop._p10.3";
  await expect(run("put shop --partitions 10")).rejects.toThrow(failing);
  failing = "";
  await run("put shop --partitions 10");
  await expect(run("delete shop --partitions 9 --yes")).rejects.toThrow("number of partitions");
  expect([...groups].toSorted()).toEqual(Array.from({ length: 10 }, (_, at) => `shop._p10.${at}`));
  await run("delete shop --partitions 10 --yes");
  expect(groups.size).toBe(0);
});

test.each([
  ["shop --partitions 0", "from 1 to 1024"],
  ["shop --partitions 1025", "from 1 to 1024"],
  [`${"a".repeat(57)} --partitions 64`, "56 characters"],
])("put %s creates nothing", async (line, message) => {
  await expect(run(`put ${line}`)).rejects.toThrow(message);
  expect(groups.size).toBe(0);
});
