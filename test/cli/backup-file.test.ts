/** `raftctl backup` replaces a file only with an export that matches its checksum. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { expect, onTestFinished, test, vi } from "vitest";
import { createProgram } from "../../src/cli/program.ts";
import { Output } from "../../src/cli/terminal/output.ts";

const lines = Array.from({ length: 500 }, (_, at) => `{"key":"k${at}","value":"grün"}\n`);
const body = `{"export":{"format":1}}\n${lines.join("")}`;
const end = { keys: lines.length, content: "0", checksum: crc32(body).toString(16).padStart(8, "0") };
const whole = `${body}${JSON.stringify({ end })}\n`;

/** Saves a response over an earlier file. Returns the content of the file, and the error if there is one. */
async function save(text: string, chunkBytes: number): Promise<{ readonly file: string; readonly error: unknown }> {
  const folder = mkdtempSync(join(tmpdir(), "raftctl-"));
  onTestFinished(() => {
    rmSync(folder, { recursive: true });
    vi.unstubAllGlobals();
    vi.restoreAllMocks();
  });
  const [path, bytes] = [join(folder, "backup"), new TextEncoder().encode(text)];
  writeFileSync(path, "earlier");
  const stream = new ReadableStream({
    start(controller) {
      for (let at = 0; at < bytes.length; at += chunkBytes) controller.enqueue(bytes.subarray(at, at + chunkBytes));
      controller.close();
    },
  });
  vi.stubGlobal("fetch", async () => new Response(stream, { headers: { "content-type": "application/x-ndjson" } }));
  vi.spyOn(Output.prototype, "line").mockResolvedValue();
  const error: unknown = await createProgram()
    .parseAsync(["backup", path, "--url", "http://localhost", "--token", "t"], { from: "user" })
    .then(
      () => null,
      (error_: unknown) => error_,
    );
  return { file: readFileSync(path, "utf8"), error };
}

test.each([37, 4096, 100_000])("an export in chunks of %i bytes is saved", async (chunkBytes) => {
  expect(await save(whole, chunkBytes)).toEqual({ file: whole, error: null });
});

test.each([
  ["without a line", whole.replace(lines[3] ?? "", "")],
  ["with another key near its end", whole.replace("k499", "k500")],
])("an export %s leaves the earlier file", async (_, text) => {
  const error = { message: expect.stringContaining("checksum") as unknown };
  expect(await save(text, 1000)).toMatchObject({ file: "earlier", error });
});
