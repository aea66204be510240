/** `raftctl backup` replaces a file only with an export that matches its checksum, and refuses a mistaken name. */

import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { expect, onTestFinished, test, vi } from "vitest";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";
import { TestWorker } from "../../group/test-worker.ts";

const lines = Array.from({ length: 500 }, (_, at) => `{"key":"k${at}","value":"grün"}\n`);
const body = `{"export":{"format":1,"revision":1}}\n${lines.join("")}`;
const end = { keys: lines.length, content: "0", checksum: crc32(body).toString(16).padStart(8, "0") };
const whole = `${body}${JSON.stringify({ end })}\n`;

/** An empty store that responds with this export. */
function serve(content: BodyInit): void {
  const worker = new TestWorker();
  vi.stubGlobal("fetch", async (url: string, init: RequestInit) =>
    url.includes("/export")
      ? new Response(content, { headers: { "content-type": "application/x-ndjson" } })
      : await worker.send(init.method ?? "GET", url, init),
  );
}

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
  serve(stream);
  vi.spyOn(Output.prototype, "line").mockResolvedValue();
  const error: unknown = await createProgram()
    .parseAsync(["backup", path, "--yes", "--url", "http://localhost", "--token", "t"], { from: "user" })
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

/** Runs `backup` in a folder that has a backup of the group shop in `shop.ndjson`. Returns its refusal. */
async function refusalOf(name: string, ...options: string[]): Promise<string | null> {
  const [before, folder] = [process.cwd(), mkdtempSync(join(tmpdir(), "raftctl-"))];
  onTestFinished(() => {
    process.chdir(before);
    rmSync(folder, { recursive: true });
    vi.unstubAllGlobals();
    vi.restoreAllMocks();
  });
  process.chdir(folder);
  writeFileSync("shop.ndjson", '{"export":{"format":1,"group":"shop"}}\n');
  writeFileSync("all.ndjson", '{"export":{"format":1,"group":"default","prefix":""}}\n');
  writeFileSync("part.ndjson", '{"export":{"format":1,"group":"default","prefix":"a/"}}\n');
  serve(whole);
  vi.spyOn(Output.prototype, "line").mockResolvedValue();
  const words = ["backup", name, "--url", "http://localhost", "--token", "t", ...options];
  const run = (...more: string[]) => createProgram().parseAsync([...words, ...more], { from: "user" });
  const refusal = await run().then(() => null, String);
  expect(existsSync(name) && readFileSync(name, "utf8") === whole).toBe(refusal === null);
  await run("--yes");
  expect(readFileSync(name, "utf8")).toBe(whole);
  return refusal;
}

test.each(["list", "now", "tenant-1"])("the word %s is a file only with --yes", async (word) => {
  expect(await refusalOf(word)).toMatch(new RegExp(`group default .* file named ${word}.*--list`));
});

test("the backup of another group is replaced only with --yes", async () => {
  expect(await refusalOf("shop.ndjson")).toMatch(/backup of shop.*group default/);
});

test.each(["./list", "shop.ndjson"])("the path %s needs no flag", async (path) => {
  expect(await refusalOf(path, "--group", "shop")).toBeNull();
});

test.each([
  ["all.ndjson", "a/", true],
  ["part.ndjson", "b/", true],
  ["part.ndjson", "a/b", true],
  ["part.ndjson", "a/", false],
  ["part.ndjson", "a", false],
])("replacing %s by a backup of %s is refused: %s", async (path, prefix, isRefused) => {
  expect((await refusalOf(path, "--prefix", prefix)) !== null).toBe(isRefused);
});
