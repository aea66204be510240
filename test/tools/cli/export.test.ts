/** `raftctl export` writes keys as they are stored. */

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, test, vi } from "vitest";
import { readRecords } from "../../../src/tools/cli/files/read-file.ts";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { RaftStore } from "../../../src/tools/cli/raft-store.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";

const types = [undefined, "application/octet-stream", "text/plain"];
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "raftctl-"));
  return () => {
    rmSync(folder, { recursive: true });
    vi.unstubAllGlobals().restoreAllMocks();
  };
});

/** Returns the notes that the command prints. */
async function exportKeys(keys: readonly object[], ...words: string[]): Promise<string> {
  const text = [...keys, { end: {} }].map((line) => `${JSON.stringify(line)}\n`).join("");
  vi.stubGlobal("fetch", async () => new Response(text, { headers: { "content-type": "application/x-ndjson" } }));
  vi.spyOn(RaftStore.prototype, "count").mockResolvedValue(keys.length);
  const note = vi.spyOn(Output.prototype, "note").mockClear().mockReturnValue();
  await createProgram().parseAsync(["export", ...words, "--url", "http://localhost", "--token", "t"], { from: "user" });
  return note.mock.calls.join();
}

test.each(["csv", "json", "ndjson"] as const)("%s keeps each content type, and adds none", async (format) => {
  const path = join(folder, `keys.${format}`);
  const keys = types.map((type, at) => ({ key: `k${at}`, value: "1", content_type: type }));
  await exportKeys(keys, path);
  expect(readRecords(readFileSync(path), format, {}).map(({ contentType }) => contentType)).toEqual(types);
});

test.each(["csv", "json", "ndjson"])("an empty export as %s keeps a copy of each file with keys", async (format) => {
  const path = join(folder, `keys.${format}`);
  const copies = [`${path}.bak`, `${path}.2.bak`];
  for (const copy of copies) {
    writeFileSync(path, `for ${copy}`);
    expect(await exportKeys([], path, "--yes")).toContain(copy);
    await exportKeys([], path);
  }
  for (const copy of copies) expect(readFileSync(copy, "utf8")).toBe(`for ${copy}`);
  expect(readdirSync(folder)).toHaveLength(3);
});

test.each([
  [["--skip-private"], "public/a"],
  [["--prefix", "_raft/"], "_raft/public%2Fmail/result"],
])("an export with %j has only the key %s", async (words, exported) => {
  const keys = ["_raft/public%2Fmail/result", "public/a"].filter((key) => key.startsWith(words[1] ?? ""));
  const path = join(folder, "keys.ndjson");
  await exportKeys(
    keys.map((key) => ({ key, value: "1" })),
    path,
    ...words,
  );
  expect(JSON.parse(readFileSync(path, "utf8"))).toEqual({ key: exported, value: "1" });
});

test("an export that meets a private key without a flag for it leaves the file as it was", async () => {
  const path = join(folder, "keys.csv");
  writeFileSync(path, "a,1");
  const keys = ["A", "_raft/public%2Fmail/result"].map((key) => ({ key, value: "1" }));
  await expect(exportKeys(keys, path)).rejects.toThrow("--with-private");
  expect([readFileSync(path, "utf8"), readdirSync(folder)]).toEqual(["a,1", ["keys.csv"]]);
});

test("an empty export with --allow-empty keeps no copy", async () => {
  writeFileSync(join(folder, "keys.csv"), "a,1");
  await exportKeys([], join(folder, "keys.csv"), "--allow-empty");
  expect(readdirSync(folder)).toEqual(["keys.csv"]);
});
