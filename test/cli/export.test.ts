/** `raftctl export` writes keys as they are stored. */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { readRecords } from "../../src/cli/files/read-file.ts";
import { createProgram } from "../../src/cli/program.ts";
import { RaftStore } from "../../src/cli/raft-store.ts";
import { Output } from "../../src/cli/terminal/output.ts";

const types = [undefined, "application/octet-stream", "text/plain"];
const lines = [...types.map((type, at) => ({ key: `k${at}`, value: "1", content_type: type })), { end: {} }];

test.each(["csv", "json", "ndjson"] as const)("%s keeps each content type, and adds none", async (format) => {
  const folder = mkdtempSync(join(tmpdir(), "raftctl-"));
  onTestFinished(() => {
    rmSync(folder, { recursive: true });
    vi.unstubAllGlobals();
    vi.restoreAllMocks();
  });
  const text = lines.map((line) => `${JSON.stringify(line)}\n`).join("");
  vi.stubGlobal("fetch", async () => new Response(text, { headers: { "content-type": "application/x-ndjson" } }));
  vi.spyOn(RaftStore.prototype, "count").mockResolvedValue(types.length);
  vi.spyOn(Output.prototype, "note").mockReturnValue();
  const path = join(folder, `keys.${format}`);
  await createProgram().parseAsync(["export", path, "--url", "http://localhost", "--token", "t"], { from: "user" });
  expect(readRecords(readFileSync(path), format, {}).map(({ contentType }) => contentType)).toEqual(types);
});
