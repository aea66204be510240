/** `raftctl restore` does not silently write the backup of one group to another. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { expect, onTestFinished, test, vi } from "vitest";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";
import { TestWorker } from "../../group/test-worker.ts";

const backupOf = (group: string): string => `${JSON.stringify({ export: { format: 1, group } })}\n`;

/** Returns the number of requests that write, and all notes and errors. */
async function restore(
  file: string | Uint8Array,
  options: readonly string[] = [],
  worker?: TestWorker,
): Promise<[writes: number, said: string]> {
  const folder = mkdtempSync(join(tmpdir(), "raftctl-"));
  onTestFinished(() => {
    rmSync(folder, { recursive: true });
    vi.unstubAllGlobals();
    vi.restoreAllMocks();
  });
  const path = join(folder, "backup");
  writeFileSync(path, file);
  let [writes, said] = [0, ""];
  vi.stubGlobal("fetch", async (url: string, { body, method = "GET" }: RequestInit) => {
    const bytes = await new Response(body).arrayBuffer();
    writes += Number(method !== "GET" && !/dry_run|compare/.test(url));
    if (worker !== undefined) return await worker.send(method, url, method === "GET" ? {} : { body: bytes });
    return Response.json({ created: 0, replaced: 1, skipped: 0, expired: 0 });
  });
  vi.spyOn(Output.prototype, "line").mockResolvedValue();
  vi.spyOn(Output.prototype, "note").mockImplementation((text) => void (said += text));
  await createProgram()
    .parseAsync(["restore", path, "--url", "http://localhost", "--token", "t", ...options], { from: "user" })
    .catch((error: unknown) => (said += String(error)));
  return [writes, said];
}

test("a backup of the system group needs the name of its target", async () => {
  expect(await restore(gzipSync(backupOf("_system")))).toEqual([0, expect.stringContaining("backup of _system")]);
});

test("a script must name the target for the backup of another group", async () => {
  expect(await restore(backupOf("shop"))).toEqual([0, expect.stringContaining("--into shop")]);
});

test.each([
  [backupOf("default"), []],
  [backupOf("shop"), ["--group", "default"]],
  ['{"key":"a","value":"1"}', []],
])("%j with %j is restored without a warning", async (file, options) => {
  expect(await restore(file, options)).toEqual([1, ""]);
});

const line = (key: number): string => `{"key":"${key}","value":"1"}\n`;

test.each([
  ["a sound file", line(1), [], 2, /Created the group new\.$/],
  ["a dry run", line(1), ["--dry-run"], 0, /would create the group new\.$/],
  [
    "a damaged end",
    `${Array.from({ length: 20_000 }, (_, key) => line(key)).join("")}{"key`,
    [],
    0,
    /^RaftError: invalid_body/,
  ],
])("a new group is created only to be written: %s", async (_, file, options, writes, said) => {
  const worker = new TestWorker(undefined, { RAFT_ACCESS: { createGroupsByUse: false } });
  expect(await restore(file, ["--into", "new", ...options], worker)).toEqual([writes, expect.stringMatching(said)]);
});
