/** Tests the commands that delete and rename keys against prepared responses. */

import { afterEach, expect, test, vi } from "vitest";
import { PartlyDone } from "../../../src/tools/cli/exit.ts";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";
import { TestWorker } from "../../group/test-worker.ts";

afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

/** Runs a command against these responses, and returns the bodies of its requests and its output. */
async function run(line: string, ...responses: readonly object[]): Promise<{ sent: unknown[]; printed: string[] }> {
  const [sent, printed] = [[] as unknown[], [] as string[]];
  vi.stubGlobal("fetch", async (_: string, { body }: RequestInit) => {
    const json = responses[sent.push(JSON.parse((body ?? "null") as string)) - 1] ?? refusal("not_found");
    return Response.json(json, { status: "error" in json ? 400 : 200 });
  });
  vi.spyOn(Output.prototype, "value").mockImplementation(
    async (bytes) => void printed.push(new TextDecoder().decode(bytes)),
  );
  vi.spyOn(Output.prototype, "line").mockImplementation(async (text) => void printed.push(text));
  vi.spyOn(Output.prototype, "note").mockImplementation((text) => void printed.push(text));
  await createProgram().parseAsync([...line.split(" "), "--url", "http://localhost", "--token", "t"], { from: "user" });
  return { sent, printed };
}

function refusal(code: string): object {
  return { error: { code, message: "Refused.", ambiguous: false } };
}

const deleted = { succeeded: true, revision: 9, results: [{ delete: { deleted: 1 } }] };

test("take reads a value that no write can return, and deletes only the revision that it prints", async () => {
  const tooLarge = refusal("answer_too_large");
  const found = (value: string, revision: number): object => {
    const items = [{ key: "k", value, mod_revision: revision }];
    return { succeeded: true, revision, results: [{ get: { items, count: 1, more: false } }] };
  };
  const changed = { succeeded: false, revision: 8, results: [] };
  const { sent, printed } = await run("take k", tooLarge, found("old", 7), changed, tooLarge, found("new", 8), deleted);
  expect(printed).toEqual(["new"]);
  expect([sent[2], sent[5]]).toMatchObject([7, 8].map((to) => ({ if: [{ target: "mod_revision", to }] })));
});

test.each([
  ["del a b", /from a up to, but not including, b: 3 keys.*--range/],
  ["del --hex 61 00", /all keys from 61 on: 3 keys.*--range/],
])("a script's %s is refused", async (line, refused) => {
  const counted = { succeeded: true, revision: 9, results: [{ get: { items: [], count: 3, more: false } }] };
  await expect(run(line, counted, deleted)).rejects.toThrow(refused);
  for (const flag of ["--yes", "--range"]) {
    expect((await run(`${line} ${flag}`, deleted)).printed).toEqual(["1 key deleted"]);
  }
});

test.each(["cp", "mv"])("%s that stops after a page gives no advice for a single key", async (name) => {
  const page = { keys: 250, skipped: 0, expired: 0, cursor: "next", revision: 2 };
  const error: unknown = await run(`${name} --prefix a/ b`, page, refusal("invalid_key")).catch(
    (error_: unknown) => error_,
  );
  expect(error).toBeInstanceOf(PartlyDone);
  expect(error).toMatchObject({ message: "invalid_key: Refused. Keys done so far: 250.", hint: "" });
});

test("a stale count sends no transaction, which would need a leader", async () => {
  const page = { items: [{ key: "a", mod_revision: 2 }], cursor: null, revision: 2 };
  expect(await run("get a --count-only --stale", page)).toEqual({ sent: [null], printed: ["1"] });
});

test("a deletion names its group only at a terminal", async ({ onTestFinished }) => {
  const { isTTY } = process.stderr;
  onTestFinished(() => void Object.assign(process.stderr, { isTTY }));
  process.stderr.isTTY = false;
  expect((await run("del k", deleted)).printed).toEqual(["1 key deleted"]);
  process.stderr.isTTY = true;
  expect((await run("del k", deleted)).printed).toEqual(["1 key deleted", expect.stringContaining("in group")]);
});

test.each([
  ["mv a a", "TO must differ from FROM."],
  ["cp --prefix a/ a/b/", "TO must not begin with FROM, unless --revision is given."],
  [`take ${"k".repeat(2049)}`, "invalid_body: key must be 1 to 2048 bytes long."],
])("an error names the arguments of the command, and no path of a request (%#)", async (line, message) => {
  const worker = new TestWorker();
  vi.stubGlobal("fetch", (input: string, init: RequestInit) => worker.send(init.method ?? "GET", input, init));
  const words = [...line.split(" "), "--url", "http://localhost"];
  await expect(createProgram().parseAsync(words, { from: "user" })).rejects.toMatchObject({ message });
});
